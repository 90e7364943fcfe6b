// Copies a backup into the data folder. No file of the backup is opened as a database, because that may change it.
import { chmodSync, existsSync, mkdirSync, readdirSync, realpathSync, renameSync, rmSync, statSync } from 'node:fs';
import { copyFile } from 'node:fs/promises';
import path from 'node:path';
import Sqlite from 'better-sqlite3';
import { syncFile, syncFolder } from '@tidemark/kernel/files';
import { type BackupNote, readBackupNote } from '@tidemark/stores/backup-note';
import { dedupeFolder, opLogFile, queueFile, viewsFile } from '@tidemark/stores/files';
import { refuseForeignWal } from '@tidemark/stores/foreign-wal';
import { copyMarker } from '@tidemark/stores/maintenance';
import type { CommandSettings } from '@tidemark/stores/settings';
import type { Call } from '../kit/command.ts';
import { holdFolder } from '../kit/data-folder.ts';
import { messageOf, say, sayJson, withProgress } from '../kit/terminal.ts';
import { isOpenElsewhere } from '../kit/open-elsewhere.ts';

interface Copy {
  readonly from: string;
  readonly to: string;
  readonly isLog: boolean;
}

/**
 * The files of one database. Those that another database has left would be applied to the copy, and undo the restore.
 */
const ENDINGS = ['', '-wal', '-shm', '-journal'];

/** The prefix of the folders into which `--replace` moves used stores. */
const REPLACED = 'replaced-';

/** If it rejects, no store of the backup is in place. Used stores move only after all copies have been checked. */
export async function copyBackup(folder: string, settings: CommandSettings, { flags, json }: Call): Promise<void> {
  const backup = { TIDEMARK_DATA: folder };
  const log = { from: opLogFile(backup), to: opLogFile(settings, settings.RELAY_SQLITE_FILE), isLog: true };
  const all = [
    { from: queueOf(folder), to: queueFile(settings), isLog: false },
    { from: viewsFile(backup), to: viewsFile(settings), isLog: false },
    log,
  ];
  const copies = all.filter(({ from }) => existsSync(from));
  const note = readBackupNote(folder);
  refuseIncomplete(folder, note, copies, settings.RELAY_STORE);
  refuseUnused(folder, copies, settings);
  refuseForeignWal(...copies.map(({ from }) => from));
  refuseIntoBackup(folder, all);
  if (!flags.has('replace')) refuseUsed(all, settings.TIDEMARK_DATA);
  if (!flags.has('leave-archive')) refuseBesideOriginal(note, settings.TIDEMARK_ARCHIVE);
  await holdFolder(settings.TIDEMARK_DATA);
  const open = all.find(({ to }) => isOpenElsewhere(to));
  if (open !== undefined) throw new Error(`${open.to} is in use: stop the services`);
  try {
    await withProgress(async (report) => {
      for (const copy of copies) {
        report(`copying ${copy.from}`);
        await stage(copy);
      }
    });
  } catch (error) {
    for (const { to } of copies) removeStaged(to);
    throw error;
  }
  await copyIds(folder, settings);
  for (const aside of await moveAside(usedFiles(all))) {
    if (json) sayJson({ replaced: aside });
    else say(`the replaced files are in ${aside}: delete it when you no longer need them`);
  }
  for (const { to } of copies) renameSync(staged(to), to);
  for (const { to: file } of copies) {
    await syncFolder(path.dirname(file));
    const bytes = statSync(file).size;
    if (json) sayJson({ file, bytes });
    else say(`${file}  ${(bytes / 1e6).toFixed(1)} MB`);
  }
}

/**
 * A folder that `--replace` has made can be restored too. Its queue is in a folder of the same name beside the live
 * one.
 */
function queueOf(folder: string): string {
  const name = path.basename(folder);
  const aside = asideOf(queueFile({ TIDEMARK_DATA: path.dirname(folder) }), name);
  return name.startsWith(REPLACED) && existsSync(aside) ? aside : queueFile({ TIDEMARK_DATA: folder });
}

/**
 * Copies the embedded ids, which the copy of a stopped data folder has. Ids that are already in place are newer, and
 * stay.
 */
async function copyIds(folder: string, settings: CommandSettings): Promise<void> {
  const [from, to] = [dedupeFolder({ TIDEMARK_DATA: folder }), dedupeFolder(settings)];
  if (!existsSync(from) || existsSync(to)) return;
  rmSync(staged(to), { recursive: true, force: true });
  mkdirSync(staged(to));
  for (const name of readdirSync(from)) {
    await copyWritable(path.join(from, name), path.join(staged(to), name));
    await syncFile(path.join(staged(to), name));
  }
  await syncFolder(staged(to));
  renameSync(staged(to), to);
}

/** A backup is often read-only. */
async function copyWritable(from: string, to: string): Promise<void> {
  await copyFile(from, to);
  chmodSync(to, statSync(from).mode | 0o600);
}

function refuseIncomplete(folder: string, note: BackupNote | null, copies: readonly Copy[], store: string): void {
  if (folder.endsWith('.unfinished')) throw new Error(`${folder} is a backup that has failed: give another one`);
  const missing = note?.files.filter((name) => !existsSync(path.join(folder, name))) ?? [];
  if (missing.length > 0)
    throw new Error(`the backup in ${folder} has lost ${missing.join(' and ')}: fetch all of its files`);
  if (copies.length === 0) throw new Error(`found no backup in ${folder}: give a folder that tidemark backup has made`);
  const hasLog = copies.some(({ isLog }) => isLog);
  if (hasLog && store !== 'sqlite')
    throw new Error(`the backup has a log in SQLite, but RELAY_STORE or TIDEMARK_STORE says ${store}: correct that`);
  if (!hasLog && store === 'sqlite')
    throw new Error(`${folder} has no relay.sqlite: fetch it, or set RELAY_STORE if the log is in another database`);
}

/** Restoring only files that no service reads would look like a success, and begin a timeline in the live log. */
function refuseUnused(folder: string, copies: readonly Copy[], settings: CommandSettings): void {
  const isUsed = ({ to, isLog }: Copy): boolean =>
    isLog || (to === queueFile(settings) ? settings.TIDEMARK_BROKER === 'embedded' : settings.FOLD_VIEWS === 'sqlite');
  if (!copies.some(isUsed))
    throw new Error(
      `these settings use none of the stores in ${folder}: restore the database, and run tidemark restore --in-place`,
    );
}

function refuseIntoBackup(folder: string, all: readonly Copy[]): void {
  const backup = realpathSync(folder) + path.sep;
  if (all.some(({ to }) => realPathOf(to).startsWith(backup)))
    throw new Error(`the stores would be put into the backup ${folder}: set TIDEMARK_DATA to another folder`);
}

/** The embedded ids may stay: they do not count after a restore, but tell which op id a record had. */
const usedFiles = (all: readonly Copy[]): string[] =>
  all.flatMap(({ to }) => ENDINGS.map((ending) => to + ending)).filter((file) => existsSync(file));

function refuseUsed(all: readonly Copy[], data: string): void {
  const used = usedFiles(all);
  if (used.length > 0)
    throw new Error(
      `${path.resolve(data)} has been used (${used.join(', ')}): stop the services and add --replace, or set TIDEMARK_DATA to a new folder`,
    );
}

/** Moves each file into a new folder beside it, because the stores may be on different disks. Returns the folders. */
async function moveAside(files: readonly string[]): Promise<string[]> {
  const name = `${REPLACED}${new Date().toISOString().replaceAll(':', '')}`;
  const folders = [...new Set(files.map((file) => path.dirname(asideOf(file, name))))];
  for (const folder of folders) mkdirSync(folder);
  for (const file of files) renameSync(file, asideOf(file, name));
  for (const folder of folders) await syncFolder(folder);
  return folders;
}

function asideOf(file: string, folderName: string): string {
  return path.join(path.dirname(file), folderName, path.basename(file));
}

/** Resolves the path even if the file does not exist yet. */
function realPathOf(file: string): string {
  return existsSync(file) ? realpathSync(file) : path.join(realPathOf(path.dirname(file)), path.basename(file));
}

/** Only an original on this host can be seen. */
function refuseBesideOriginal(note: BackupNote | null, archive: string | undefined): void {
  if (archive === undefined || !note?.log || (note.archive ?? archive) !== archive) return;
  if (isOpenElsewhere(note.log))
    throw new Error(
      `the original log ${note.log} is in use, and would lose its archive: stop its services, or add --leave-archive`,
    );
}

const staged = (file: string): string => `${file}.restoring`;

function removeStaged(file: string): void {
  for (const ending of ENDINGS) rmSync(staged(file) + ending, { force: true });
}

/**
 * Makes a checked copy beside its place. The copy of a stopped data folder may have its newest commits in a `-wal`
 * file.
 */
async function stage({ from, to, isLog }: Copy): Promise<void> {
  mkdirSync(path.dirname(to), { recursive: true });
  removeStaged(to);
  const endings = ['', '-wal'].filter((ending) => existsSync(from + ending));
  const versions = () => endings.map((ending) => statSync(from + ending).mtimeMs).join();
  const before = versions();
  for (const ending of endings) await copyWritable(from + ending, staged(to) + ending);
  if (versions() !== before) throw new Error(`${from} is in use: give a folder that tidemark backup has made`);
  const db = new Sqlite(staged(to));
  try {
    const verdict = db.pragma('quick_check(1)', { simple: true });
    if (verdict !== 'ok') throw new Error(String(verdict));
    if (db.prepare('SELECT 1 FROM sqlite_schema').get() === undefined) throw new Error('it is empty');
    // The mark lets a relay recognise the copy even if this command is killed before it has begun a timeline.
    if (isLog && hasLifetime(db)) (await copyMarker())(db);
  } catch (error) {
    throw new Error(`${from} cannot be used (${messageOf(error)}): give another backup`, { cause: error });
  } finally {
    db.close();
  }
  await syncFile(staged(to));
}

const hasLifetime = (db: Sqlite.Database): boolean =>
  db.prepare(`SELECT 1 FROM sqlite_schema WHERE name = 'log_lifetime'`).get() !== undefined;
