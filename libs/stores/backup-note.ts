// What `tidemark backup` writes beside its copies. Backups of earlier releases have no such file.
import { existsSync, readFileSync } from 'node:fs';
import path from 'node:path';

export const BACKUP_NOTE = 'backup.json';

export interface BackupNote {
  /** The real path at which the backup was made. A folder with this file at another path is a copy of the backup. */
  readonly folder: string;
  /** The stores in the backup, by their paths in the folder. */
  readonly files: readonly string[];
  /** The log that was copied, and its TIDEMARK_ARCHIVE. */
  readonly log: string | null;
  readonly archive: string | null;
}

/** Returns null if the folder has no note. Throws if the note is damaged. */
export function readBackupNote(folder: string): BackupNote | null {
  const file = path.join(folder, BACKUP_NOTE);
  if (!existsSync(file)) return null;
  const text = readFileSync(file, 'utf8');
  try {
    const note = JSON.parse(text) as BackupNote;
    if (typeof note.folder === 'string' && note.files.every((name) => typeof name === 'string')) return note;
  } catch {
    // This is reported below.
  }
  throw new Error(`${file} is damaged: restore it from a copy, or remove it to continue without its checks`);
}
