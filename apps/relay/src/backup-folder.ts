import { existsSync, realpathSync, rmSync } from 'node:fs';
import path from 'node:path';
import { asFault } from '@tidemark/kernel';
import { type Logger, SettingsProblem } from '@tidemark/service-kit';
import { BACKUP_NOTE, readBackupNote } from '@tidemark/stores/backup-note';
import { opLogFile } from '@tidemark/stores/files';
import type { RelaySettings } from './config.ts';

/**
 * Refuses to run in the folder of a backup with an archive, whose erasures the relay would repeat in what may be the last
 * copy. Without an archive nothing is erased, and the backup becomes a data folder, as in earlier releases.
 */
export function refuseBackup(settings: RelaySettings, log: Pick<Logger, 'warn'>): void {
  const file = opLogFile(settings, settings.RELAY_SQLITE_FILE);
  if (settings.RELAY_STORE !== 'sqlite' || !existsSync(file)) return;
  const folder = path.dirname(realpathSync(file));
  if (!isBackup(folder)) return;
  const note = path.join(folder, BACKUP_NOTE);
  const cure = `run \`tidemark restore ${folder}\` with another TIDEMARK_DATA`;
  if (settings.TIDEMARK_ARCHIVE !== undefined)
    throw new SettingsProblem([
      `TIDEMARK_DATA: ${folder} is a backup, in which a relay would repeat all later erasures: ${cure}, or remove ${note} to use the backup up`,
    ]);
  rmSync(note, { force: true });
  log.warn({ folder }, 'the relay runs in a backup, which is none any more: `tidemark restore` would have copied it');
}

function isBackup(folder: string): boolean {
  try {
    return readBackupNote(folder)?.folder === folder;
  } catch (thrown) {
    throw new SettingsProblem([`TIDEMARK_DATA: ${asFault(thrown).message}`]);
  }
}
