import { refuseForeignWal } from '@tidemark/stores/foreign-wal';
import { startPacking } from '@tidemark/stores/maintenance';
import type { Call, Command } from '../kit/command.ts';
import { refuseMovedLog } from '../kit/log-file.ts';
import { Problem, say, sayJson } from '../kit/terminal.ts';

export const pack: Command = {
  summary: 'let an existing SQLite log store new event batches as compressed packs, like new logs',
  options: { yes: 'change the format; builds before 0.3.0 and other relays can never use the log again' },
  notes: [
    "Opens the log directly: use the relay's settings. Services can keep running. Stored ops are unchanged.",
    'Example: tidemark backup /backups/before-packs && tidemark log pack --yes',
  ],
  run,
};

async function run({ flags, json }: Call): Promise<void> {
  const { storeFiles } = await import('../kit/store-files.ts');
  const file = storeFiles(process.env).find(({ store }) => store === 'log')?.file;
  if (file === undefined)
    throw new Problem('found no SQLite log: set TIDEMARK_DATA, RELAY_STORE and RELAY_SQLITE_FILE as for the relay');
  if (!flags.has('yes'))
    throw new Problem(`nothing was changed: the new format of ${file} is final; run this again with --yes`);
  refuseForeignWal(file);
  await refuseMovedLog(file, 'nothing was changed');
  const changed = await startPacking(file);
  if (json) sayJson({ file, changed });
  else say(changed ? `${file} stores packs from now on` : `nothing was changed: ${file} already stores packs`);
}
