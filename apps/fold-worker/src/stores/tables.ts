import { existsSync } from 'node:fs';
import path from 'node:path';
import type { Runtime } from '@tidemark/kernel';
import { type Logger, type TablesFolder, SettingsProblem, createLog } from '@tidemark/service-kit';
import { type TablesReport, WITHOUT_FOLDER, tablesReport } from '@tidemark/tables';
import { FolderTables, type SettingsFolder, settingsFolder } from '@tidemark/tables/files';

const NO_FOLDER: SettingsFolder = { read: async () => new Map(), watch: () => ({ close: () => {} }) };

/** Reads the rules of the tables. Without a folder there are none. */
export async function openTables(place: TablesFolder | null, log: Logger, runtime?: Runtime): Promise<FolderTables> {
  const tables = new FolderTables(place === null ? NO_FOLDER : settingsFolder(place.folder, null, runtime), log);
  if (place === null) return tables;
  // Deployments may give the older name to every service, and the folder only to ingest.
  if (place.setting === 'INGEST_SETTINGS_DIR') return tables.look().then(() => tables);
  await tables.read().catch((thrown: NodeJS.ErrnoException) => {
    throw new SettingsProblem([`${place.setting}: cannot read ${place.folder} (${thrown.code ?? thrown.message})`]);
  });
  return tables;
}

export function reportOf(place: TablesFolder | null, tables: FolderTables): TablesReport {
  return place === null ? WITHOUT_FOLDER : tablesReport(path.resolve(place.folder), tables.problems(), tables.all());
}

/** The problems of the folder and its files, each with the setting. */
export async function problemsOfTables(place: TablesFolder | null): Promise<readonly string[]> {
  const tables = await openTables(place, createLog('fold-worker', 'silent'));
  const isAbsent = place?.setting === 'INGEST_SETTINGS_DIR' && !existsSync(place.folder);
  return isAbsent ? [] : tables.problems().map((problem) => `${place?.setting}: ${problem}`);
}
