// The injection tokens of the controllers. `app.module.ts` provides their values.
export const ADMISSION = Symbol('QueryAdmission');
export const FEED = Symbol('Feed');
export const LOG = Symbol('Logger');
export const OPERATOR = Symbol('FoldOperator');
export const QUERIES = Symbol('Queries');
export const READ_WAIT = Symbol('ReadWait');
export const SUBSCRIPTIONS = Symbol('Subscriptions');
export const TOTALS = Symbol('TotalsNotices');
export const VIEWS = Symbol('Views');
