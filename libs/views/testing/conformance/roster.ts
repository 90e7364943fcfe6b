import { deepEqual } from 'node:assert/strict';
import type { RosterEntry, Views } from '../../port.ts';
import { STREAM, show } from './harness.ts';

const HOUR_MS = 3_600_000;

/**
 * Checks the roster of two workers' views of one store. `busy` is what the store can report. Of the entries, only
 * `alive`, `me`, `stranger` and perhaps `dead` may be stored afterwards.
 */
export async function listsLivingWorkers(ours: Views, theirs: Views, busy: RosterEntry['busy']): Promise<void> {
  const roster = (await ours.openRoster!())!;
  const theirRoster = (await theirs.openRoster!())!;
  const entry = (worker: string, team = 'ours') => ({ worker, team, busy });
  const stranger = entry('stranger', JSON.stringify(Array.from({ length: 1000 }, (_, at) => `größe ${at}`)));
  await show(ours);
  await theirRoster.renew(entry('alive'), 0);
  await theirRoster.renew(entry('alive'), HOUR_MS / 7);
  await theirRoster.renew(entry('stranger'), HOUR_MS);
  await theirRoster.renew(stranger, HOUR_MS);
  await theirRoster.renew(entry('dead'), HOUR_MS);
  await theirRoster.renew(entry('dead'), 0);
  await theirRoster.renew(entry('long dead'), -HOUR_MS);
  await theirRoster.renew(entry('gone'), HOUR_MS);
  await theirRoster.leave('gone');
  await theirRoster.leave('gone');
  await roster.renew(entry('me'), HOUR_MS);
  deepEqual(new Set(await roster.renew(entry('me'), HOUR_MS)), new Set([entry('alive'), stranger]));
  const streams = (await ours.marks(null, 10)).map(({ stream }) => stream);
  deepEqual(streams, [STREAM]);
}
