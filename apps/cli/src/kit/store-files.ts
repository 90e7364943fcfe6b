import { existsSync, statSync } from 'node:fs';
import { withStoreDefaults } from '@tidemark/service-kit/store-defaults';
import { opLogFile, queueFile, viewsFile } from '@tidemark/stores/files';
import { messageOf } from './terminal.ts';

export interface StoreFile {
  readonly store: 'log' | 'queue' | 'views';
  readonly file: string;
}

export interface FileDamage {
  readonly problem: string;
  /** False if opening the file as a store would fail, or would create a new store. */
  readonly canBeOpened: boolean;
}

export const DAMAGE_FIXES: Readonly<Record<StoreFile['store'], string>> = {
  log: 'stop the services and restore a backup',
  queue:
    'stop the services and restore a backup, or remove the file, run tidemark restore --in-place so that ingest forgets its ids, and send its events again, except voided and erased ones',
  views: 'stop the fold-worker and restore a backup, or remove the file if the log still has all ops',
};

const BUSY_MS_MAX = 10_000;

/** The SQLite files that the services use with these settings, as far as they exist. */
export function storeFiles(env: NodeJS.ProcessEnv): StoreFile[] {
  const settings = withStoreDefaults(env);
  const files: StoreFile[] = [];
  if ((env.RELAY_STORE || settings.FOLD_OP_STORE) === 'sqlite')
    files.push({ store: 'log', file: opLogFile(settings, env.RELAY_SQLITE_FILE || env.FOLD_SQLITE_FILE || undefined) });
  if (settings.TIDEMARK_BROKER === 'embedded') files.push({ store: 'queue', file: queueFile(settings) });
  if (settings.FOLD_VIEWS === 'sqlite') files.push({ store: 'views', file: viewsFile(settings) });
  return files.filter(({ file }) => existsSync(file));
}

/**
 * Returns what is wrong with the file, or null if nothing is. `schema` reads its first pages, and `pages` reads all.
 * Throws if it cannot check. A store treats an empty file as a new one, so call this before opening a store.
 */
export async function damageOf(file: string, depth: 'schema' | 'pages'): Promise<FileDamage | null> {
  const empty = { problem: `${file} is empty`, canBeOpened: false };
  // SQLite would delete the write-ahead log beside it, which may be all that is left.
  if (statSync(file).size === 0) return empty;
  const { default: Sqlite } = await import('better-sqlite3');
  const db = new Sqlite(file, { fileMustExist: true, timeout: BUSY_MS_MAX });
  let canBeOpened = false;
  try {
    if (db.prepare('SELECT 1 FROM sqlite_schema').get() === undefined) return empty;
    canBeOpened = true;
    const verdict = depth === 'pages' ? String(db.pragma('quick_check(1)', { simple: true })) : 'ok';
    return verdict === 'ok' ? null : { problem: `${file} is damaged (${verdict.split('\n').at(-1)})`, canBeOpened };
  } catch (error) {
    if (!/^SQLITE_(NOTADB|CORRUPT)/.test((error as NodeJS.ErrnoException).code ?? '')) throw error;
    return { problem: `${file} is damaged (${messageOf(error)})`, canBeOpened };
  } finally {
    db.close();
  }
}
