import { accessSync, constants, lstatSync, statSync, type Stats } from 'node:fs';
import { open } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { Fault } from './fault.ts';

/**
 * Returns why this process cannot write or create one of these files or folders: a sentence with the path, the cause
 * and what to do, for the first such path. Returns null if permissions and file systems allow all of them.
 */
export function writeObstacle(...files: readonly string[]): string | null {
  for (const file of files) {
    const obstacle = obstacleTo(path.resolve(file));
    if (obstacle !== null) return obstacle;
  }
  return null;
}

/** Throws a Fault `misconfigured` for the first of these paths that this process cannot write or create. */
export function assertWritable(...files: readonly string[]): void {
  const obstacle = writeObstacle(...files);
  if (obstacle !== null) throw new Fault('misconfigured', obstacle);
}

/** An SQLite file and the two that SQLite keeps next to it while it is open. */
export function sqliteFiles(file: string): string[] {
  return [file, `${file}-wal`, `${file}-shm`];
}

/** Writes a file's content to disk. Windows does that only through a writable handle. */
export async function syncFile(file: string): Promise<void> {
  const handle = await open(file, 'r+');
  await handle.sync().finally(() => handle.close());
}

/** Writes the names in a folder to disk. Does nothing on Windows, which refuses that and journals them itself. */
export async function syncFolder(folder: string): Promise<void> {
  if (os.platform() === 'win32') return;
  const handle = await open(folder, 'r');
  await handle.sync().finally(() => handle.close());
}

/** Says what is wrong with a secret's file that fails `namesFile`. It follows the name of the setting. */
export const NO_SECRET_FILE =
  'must be the path of an existing file; its value is not shown, because it may be a secret';

/** Whether the text names a file, or a place in a folder that this user may not search. If not, it may be a secret. */
export function namesFile(text: string): boolean {
  try {
    lstatSync(text);
    return true;
  } catch (thrown) {
    return (thrown as NodeJS.ErrnoException).code === 'EACCES' && path.isAbsolute(text);
  }
}

interface Found {
  readonly path: string;
  readonly stats: Stats;
}

/** The file itself, or its closest parent folder that exists and is readable. */
function nearest(file: string): Found {
  try {
    return { path: file, stats: statSync(file) };
  } catch (thrown) {
    if (file === path.dirname(file)) throw thrown;
    return nearest(path.dirname(file));
  }
}

function obstacleTo(file: string): string | null {
  const { path: found, stats } = nearest(file);
  const what = found === file ? file : `${file} cannot be created: ${found}`;
  if (found !== file && !stats.isDirectory()) return `${what} is a file, not a folder`;
  try {
    accessSync(found, constants.R_OK | constants.W_OK | (stats.isDirectory() ? constants.X_OK : 0));
    return null;
  } catch (thrown) {
    const { code } = thrown as NodeJS.ErrnoException;
    if (code === 'EROFS')
      return `${what} is on a read-only file system: mount a writable volume there, or set TIDEMARK_DATA to a writable folder`;
    return code === 'EACCES' || code === 'EPERM' ? `${what} ${notOurs(stats, missing(file, found))}` : null;
  }
}

/** The folder that is missing; null when the file or its folder exists. */
function missing(file: string, found: string): string | null {
  const folder = path.dirname(file);
  return found === file || found === folder ? null : folder;
}

function notOurs({ uid: owner }: Stats, folder: string | null): string {
  const uid = ownUid();
  if (uid === owner) return 'is not writable by its own user: run chmod -R u+rwX on it';
  const ours = uid === null ? 'another user' : nameOf(uid);
  const what =
    folder === null ? 'change the owner of the data folder (chown -R)' : `create ${folder} with that owner (chown)`;
  return `belongs to ${nameOf(owner)}, but this process runs as ${ours}: ${what}, or run the process as ${nameOf(owner)}`;
}

const nameOf = (uid: number): string => (uid === 0 ? 'root' : `uid ${uid}`);

/** Null if the system has no entry for this user, as in some containers. */
function ownUid(): number | null {
  try {
    return os.userInfo().uid;
  } catch {
    return null;
  }
}
