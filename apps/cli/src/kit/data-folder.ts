import { accessSync, constants, mkdirSync, rmSync, statSync } from 'node:fs';
import path from 'node:path';
import type { DatabaseSync } from 'node:sqlite';
import { messageOf, Problem } from './terminal.ts';

const SQLITE_BUSY = 5;
/** This database stays open until the folder is removed or the process ends. */
let held: DatabaseSync;

/**
 * Creates the data folder, and locks it against a second start until this process ends. The operating system releases
 * the lock, also after a kill.
 */
export async function holdFolder(folder: string): Promise<void> {
  const { DatabaseSync } = await import('node:sqlite');
  try {
    // Creates one level at a time, because Node's recursive form never returns in some places, such as /proc.
    for (const level of ancestors(path.resolve(folder, 'logs'))) if (!isFolder(level)) mkdirSync(level);
    accessSync(folder, constants.W_OK);
    held = new DatabaseSync(path.join(folder, 'npm-start.lock'));
  } catch (error) {
    throw new Problem(`TIDEMARK_DATA: cannot write to the folder ${folder}: ${messageOf(error)}`);
  }
  try {
    // Others can read the pid while this process holds the write lock.
    held.exec(`BEGIN IMMEDIATE; PRAGMA user_version = ${process.pid}; COMMIT; BEGIN IMMEDIATE`);
  } catch (error) {
    // On a full disk the services report the problem.
    if ((error as { errcode?: number }).errcode !== SQLITE_BUSY) return;
    held.exec('PRAGMA busy_timeout = 2000');
    const pid = held.prepare('PRAGMA user_version').get()?.user_version;
    throw new Problem(
      `Tidemark is already running on ${path.resolve(folder)} (pid ${pid}): stop it, or set TIDEMARK_DATA and the addresses`,
    );
  }
}

/** Removes the folder that this process holds. Windows cannot delete an open file, so the lock is released first. */
export function removeHeldFolder(folder: string): void {
  held.close();
  // A virus scanner may still have a new file open.
  rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
}

/** The folder and those above it, the highest first. */
const ancestors = (folder: string): string[] =>
  path.dirname(folder) === folder ? [folder] : [...ancestors(path.dirname(folder)), folder];

const isFolder = (name: string) => statSync(name, { throwIfNoEntry: false })?.isDirectory() === true;
