// What tests of a whole system do from outside: load over HTTP, and what must hold afterwards.
export * from './checks.ts';
export { FRONT, frontFetch } from './front.ts';
export { LoadLedger, type LoggedOp, documentKey } from './ledger.ts';
export { type Clients, Load } from './load.ts';
