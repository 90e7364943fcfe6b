/**
 * A backup stamps its log and its queue, so that a relay notices when only one of them was put back (LIF-27). The first
 * start on both removes the stamps. Two files share no transaction, so that takes three steps, and a relay may die or
 * start between any two:
 *
 *     log     stamped    seen       seen       none
 *     queue   stamped    stamped    none       none
 */
import { existsSync } from 'node:fs';
import { mapError } from '@tidemark/driver/sqlite';
import Database from 'better-sqlite3';

export interface Stamp {
  /** The backup's folder and time. */
  readonly backup: string;
  /** The events in its queue, which its log may lack. */
  readonly queued: number;
}

export interface LogAndQueue {
  readonly log: string;
  readonly queue: string;
}

const BUSY_MS_MAX = 10_000;

export function writeStamp(file: string, { backup, queued }: Stamp): void {
  withFile(file, (db) => {
    db.exec(`CREATE TABLE IF NOT EXISTS backup_stamp (backup TEXT NOT NULL, queued INTEGER NOT NULL, seen INTEGER NOT NULL);
      DELETE FROM backup_stamp`);
    db.prepare('INSERT INTO backup_stamp VALUES (?, ?, 0)').run(backup, queued);
  });
}

/** Returns why the log and the queue do not belong together, or null if nothing shows that. It changes nothing. */
export function stampProblem({ log, queue }: LogAndQueue): string | null {
  // Another relay may take its steps between two reads, so each rule goes by the file that it changes first.
  const [queueBefore, ofLog, queueAfter] = [stampOf(queue), stampOf(log), stampOf(queue)];
  if (ofLog !== null && !ofLog.seen && ofLog.queued > 0 && queueBefore?.backup !== ofLog.backup)
    return `${log} is from the backup ${ofLog.backup}, but ${queue} is not, so the ${ofLog.queued} events that were queued then would be lost`;
  if (ofLog === null && queueAfter !== null)
    return `${queue} is from the backup ${queueAfter.backup}, but ${log} is not, so records would be lost or treated as duplicates`;
  return null;
}

/** Declares that this log and this queue belong together. It is idempotent. */
export function removeStamps({ log, queue }: LogAndQueue): void {
  changeStamp(log, 'UPDATE backup_stamp SET seen = 1');
  changeStamp(queue, 'DELETE FROM backup_stamp');
  changeStamp(log, 'DELETE FROM backup_stamp');
}

function changeStamp(file: string, statement: string): void {
  if (stampOf(file) !== null) withFile(file, (db) => db.exec(statement));
}

function stampOf(file: string): (Stamp & { readonly seen: number }) | null {
  if (!existsSync(file)) return null;
  return withFile(file, (db) => {
    if (db.prepare(`SELECT 1 FROM sqlite_schema WHERE name = 'backup_stamp'`).get() === undefined) return null;
    return db.prepare<[], Stamp & { seen: number }>('SELECT backup, queued, seen FROM backup_stamp').get() ?? null;
  });
}

function withFile<Result>(file: string, work: (db: Database.Database) => Result): Result {
  let db: Database.Database | undefined;
  try {
    db = new Database(file, { fileMustExist: true, timeout: BUSY_MS_MAX });
    db.pragma('synchronous = FULL');
    return work(db);
  } catch (thrown) {
    throw mapError(thrown, file);
  } finally {
    db?.close();
  }
}
