import { type Logger, type TablesFolder, SettingsProblem } from '@tidemark/service-kit';
import { FolderTables, type SettingsFolder, settingsFolder } from '@tidemark/tables/files';

const NO_FOLDER: SettingsFolder = { read: async () => new Map(), watch: () => ({ close: () => {} }) };

/** Reads the rules of the tables. Without a folder there are none. */
export async function openTables(place: TablesFolder | null, log: Logger): Promise<FolderTables> {
  const tables = new FolderTables(place === null ? NO_FOLDER : settingsFolder(place.folder), log);
  if (place === null) return tables;
  // Deployments may give the older name to every service, and the folder only to ingest.
  if (place.setting === 'INGEST_SETTINGS_DIR') return tables.look().then(() => tables);
  await tables.read().catch((thrown: NodeJS.ErrnoException) => {
    throw new SettingsProblem([`${place.setting}: cannot read ${place.folder} (${thrown.code ?? thrown.message})`]);
  });
  return tables;
}
