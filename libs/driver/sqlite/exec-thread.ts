/** This thread runs the statements of `execInThread` on a connection of its own, and then ends. */
import { workerData } from 'node:worker_threads';
import Database from 'better-sqlite3';
import type { ExecJob } from './exec.ts';
import { overwriteFreedSpace } from './overwrite.ts';

const { file, statements, busyTimeoutMs } = workerData as ExecJob;
const handle = new Database(file, { fileMustExist: true, timeout: busyTimeoutMs });
try {
  handle.pragma('synchronous = FULL');
  handle.pragma('fullfsync = ON');
  overwriteFreedSpace(handle);
  for (const statement of statements) handle.exec(statement);
} finally {
  handle.close();
}
