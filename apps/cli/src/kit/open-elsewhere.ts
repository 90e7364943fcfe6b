import { existsSync } from 'node:fs';
import Sqlite from 'better-sqlite3';

/**
 * Returns true if another process has the database open. Each process holds a shared lock for as long as it has it
 * open.
 */
export function isOpenElsewhere(file: string): boolean {
  if (!existsSync(file) || !existsSync(`${file}-shm`)) return false;
  const db = new Sqlite(file, { timeout: 0 });
  try {
    db.exec('PRAGMA locking_mode = EXCLUSIVE; BEGIN EXCLUSIVE; ROLLBACK');
    return false;
  } catch (error) {
    // A damaged original is the usual reason for a restore.
    return String((error as { code?: unknown }).code).startsWith('SQLITE_BUSY');
  } finally {
    db.close();
  }
}
