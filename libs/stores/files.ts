// Where the embedded stores lie in the data folder.
import path from 'node:path';

interface DataFolder {
  readonly TIDEMARK_DATA: string;
}

/** `given` is the value of RELAY_SQLITE_FILE or FOLD_SQLITE_FILE. */
export const opLogFile = ({ TIDEMARK_DATA }: DataFolder, given?: string): string =>
  given ?? path.join(TIDEMARK_DATA, 'relay.sqlite');

export const viewsFile = ({ TIDEMARK_DATA }: DataFolder): string => path.join(TIDEMARK_DATA, 'views.sqlite');

export const dedupeFolder = ({ TIDEMARK_DATA }: DataFolder): string => path.join(TIDEMARK_DATA, 'dedupe');

/** Ingest and relay share this folder. The fold-worker hears of appends through it. */
export const queueFolder = ({ TIDEMARK_DATA }: DataFolder): string => path.join(TIDEMARK_DATA, 'queue');

export const queueFile = (settings: DataFolder): string => path.join(queueFolder(settings), 'queue.sqlite');
