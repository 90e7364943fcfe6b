import type Database from 'better-sqlite3';
import { mapError } from './errors.ts';

/**
 * From now on this connection writes zeros over the rows and pages that it frees (ERA-4). Every connection that writes
 * needs it all the time, not only for an erasure: updates and splits of pages free copies of rows too.
 * That is almost free for small events, but halves the queue's rate for events of 8 KB.
 */
export function overwriteFreedSpace(handle: Database.Database): void {
  handle.pragma('secure_delete = ON');
}

interface Checkpoint {
  readonly busy: number;
  /** Pages in the write-ahead log, and how many of them the main file has. */
  readonly log: number;
  readonly checkpointed: number;
}

/**
 * Moves the write-ahead log to the main file and truncates it, so that neither has an earlier version of a page.
 * Returns null, or why it could not. To be called outside of a transaction.
 */
export function emptyWriteAheadLog(handle: Database.Database): string | null {
  const checkpoint = (mode: string) => (handle.pragma(`wal_checkpoint(${mode})`) as [Checkpoint])[0];
  try {
    // TRUNCATE keeps all writers out while it waits for a reader. PASSIVE does not, and shows whether there is such a
    // reader.
    const { busy, log, checkpointed } = checkpoint('PASSIVE');
    if (busy === 0 && checkpointed === log && checkpoint('TRUNCATE').busy === 0) return null;
    return `another program, such as a backup, is using ${handle.name}`;
  } catch (thrown) {
    return mapError(thrown, handle.name).message;
  }
}
