// `tidemark table rollup`, for a total that was written by hand or by an earlier release.
import { findRollups, withoutRollups } from '@tidemark/tables';
import { streamName } from '@tidemark/wire';
import type { Call } from '../kit/command.ts';
import { EXIT, Problem, say, sayAll, sayJson, usage } from '../kit/terminal.ts';
import { folderOfTables, REBUILD_COST, tenantOf } from './commands.ts';
import { fileOf, readTable, refuseInvalid, replaceTable, totalsIn, UNWRITTEN, revisionOf } from '../kit/table-files.ts';
import { checkNextRevision } from './in-effect.ts';
import { explainMissingRollups, findMissingRollups, withoutTotals, withRollups } from './rollups.ts';

const NO_ROLLUPS = 'only a total by minute, hour or day has them, and not one with --first-arrival';

export async function addRollups(call: Call): Promise<void> {
  const [table, name] = call.args;
  if (!table || !name) throw usage('rollup: give the table and one of its totals, such as: calls usage');
  const place = { folder: folderOfTables(), tenant: tenantOf(call), table };
  const before = readTable(place);
  refuseInvalid(place, before);
  const totals = Object.keys(withoutRollups(totalsIn(before)));
  if (!totals.includes(name))
    throw new Problem(`${fileOf(place)} has no total ${name}; it has: ${totals.join(', ') || 'none'}`, EXIT.notFound);

  const missing = findMissingRollups(before, name).map((rollup) => rollup.name);
  const extended = withRollups(place, withoutTotals(before, call.flags.has('force') ? missing : []), name);
  const rollups = findRollups(totalsIn(extended), name);
  const added = missing.filter((rollup) => rollups.includes(rollup));
  if (missing.length > 0 && added.length === 0)
    throw new Problem([...explainMissingRollups(place, before, name), UNWRITTEN]);
  if (rollups.length === 0) throw usage(`${name} can have no rollups: ${NO_ROLLUPS}; ${UNWRITTEN}`);

  const revision = revisionOf(before) + (added.length > 0 ? 1 : 0);
  const after = { ...extended, revision, discard: undefined };
  if (added.length > 0) await checkNextRevision(call, place, { before, after, recounts: true });
  const written = added.length > 0 ? [replaceTable(place, before, after)] : [];
  const notes = explainMissingRollups(place, after, name);
  const stream = streamName(place.tenant, table);
  if (call.json) return sayJson({ stream, total: name, rollups, revision, written, notes });
  if (added.length === 0) return say(`${fileOf(place)} has the rollups of ${name} already`);
  say(`wrote ${fileOf(place)}: added ${added.join(' and ')}, revision ${revision}`);
  sayAll([REBUILD_COST, ...notes.map((note) => `note: ${note}`)]);
}
