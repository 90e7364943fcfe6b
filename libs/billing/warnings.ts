// What a program needs to warn of an incomplete query as the command does, without the code that saves invoices.
export { findForeignQueue, findForeignViews } from './foreign-stores.ts';
export {
  describeNextStep,
  isEventSelector,
  isRecoverable,
  listAdvice,
  listFollowUps,
  OF_WHOLE_TOTAL,
  type Origin,
} from './next-steps.ts';
export { type Warning, warningsIn } from './result.ts';
export type { Search } from './search.ts';
export { findUnstored } from './unstored.ts';
