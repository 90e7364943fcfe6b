/** For each message, this thread moves the write-ahead log of a file to the main file. It blocks nobody. */
import { parentPort, workerData } from 'node:worker_threads';
import Database from 'better-sqlite3';

parentPort!.on('message', () => {
  const handle = new Database(workerData as string, { fileMustExist: true });
  try {
    handle.pragma('synchronous = FULL');
    handle.pragma('fullfsync = ON');
    handle.pragma('wal_checkpoint(PASSIVE)');
  } finally {
    handle.close();
  }
  parentPort!.postMessage(null);
});
