// The JSON responses of the services, as their handlers return them: `bigint` for a 64-bit integer, `number` for any
// other. The OpenAPI documents describe the fields. This entry point has only types, so the console's page can use it.
export type * from '../total-query.ts';
export type * from './fold.ts';
export type * from './paged.ts';
export type * from './projections.ts';
export type * from './relay.ts';
export type * from './service.ts';

/** A response as a reader has parsed it, with `Long` for its 64-bit integers and `Short` for its other numbers. */
export type Parsed<T, Long, Short = number> = T extends bigint
  ? Long
  : T extends number
    ? Short
    : T extends object
      ? { readonly [Key in keyof T]: Parsed<T[Key], Long, Short> }
      : T;
