import { existsSync } from 'node:fs';
import { STORE_CHOICES, withStoreDefaults } from '@tidemark/service-kit/store-defaults';
import { opLogFile, queueFile } from '../files.ts';

type Environment = Readonly<Record<string, string | undefined>>;

const DATABASE_SETTINGS = ['DATABASE_URL', 'DATABASE_URL_FILE'];
/** The settings that say where the other relay of this protocol has its log. */
const OTHER_RELAY = ['NXF_RELAY_BACKEND', 'NXF_RELAY_DB', 'NXF_RELAY_PG_URL', 'NXF_RELAY_DDB_TABLE'];
const UNREAD = 'is not read, so the data would go to new files';

/**
 * Finds variables that say where the data is, while the service would begin new files by default. It finds none if its
 * file exists, because a file that has survived shows that the data is kept.
 */
export function unreadStoreSettings(env: Environment, store: 'log' | 'queue'): string[] {
  const isSet = (name: string): boolean => Boolean(env[name]);
  if (['TIDEMARK_STORE', ...STORE_CHOICES].some(isSet)) return [];
  const settings = withStoreDefaults(env);
  const ownFile = settings.RELAY_SQLITE_FILE ?? settings.FOLD_SQLITE_FILE;
  if (existsSync(store === 'log' ? opLogFile(settings, ownFile) : queueFile(settings))) return [];
  // Without TIDEMARK_AUTH this is a trial on loopback, whose shell may have the URL of another application.
  const ofDatabase = isSet('TIDEMARK_AUTH') ? DATABASE_SETTINGS.filter(isSet) : [];
  const ofOtherRelay = store === 'log' && ownFile === undefined ? OTHER_RELAY.filter(isSet) : [];
  return [
    ...ofDatabase.map((name) => `${name}: ${UNREAD}: set TIDEMARK_STORE to postgres, or to embedded to use files`),
    ...ofOtherRelay.map((name) => `${name}: ${UNREAD}: rename it as docs/operating/migrating.md says, or remove it`),
  ];
}
