/** How adapters open and write SQLite files, and what SQLite's errors mean. */
export { BulkCheckpoints, Checkpoints } from './checkpoints.ts';
export { isBusy, isDiskError, mapError, MaybeStored } from './errors.ts';
export { execInThread } from './exec.ts';
export { prepareFileCheck } from './file-check.ts';
export {
  type Handle,
  migrations,
  openSqlite,
  prepareTransaction,
  type SqliteSchema,
  type Transaction,
} from './open.ts';
export { emptyWriteAheadLog, overwriteFreedSpace } from './overwrite.ts';
