// What the package exports as `tidemark/projection`: the types for a module of FOLD_REDUCERS, and a driver for its
// tests.
export type { Op } from '@tidemark/wire';
export { project } from './projections/driver.ts';
export type { Amount, LongNumber } from './projections/exact-json.ts';
export type {
  Change,
  DomainProjection,
  Follower,
  Int64,
  Key,
  ProjectedEvent,
  ProjectedOp,
  Projection,
  TableProjection,
} from './projections/projection.ts';
export type { Declaration } from './reducers/declaration.ts';
export type { UserReduced as Reduced, UserReducer as Reducer } from './reducers/user-reducer.ts';
