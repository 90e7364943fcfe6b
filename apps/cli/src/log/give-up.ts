import type { LostOps } from '@tidemark/wire/responses';
import { streamRoute } from '../kit/api.ts';
import type { Call, Command } from '../kit/command.ts';
import { targetOf, targetOptions } from '../context/contexts.ts';
import { Problem, say, sayJson, usage } from '../kit/terminal.ts';

export const giveUp: Command = {
  summary: 'give up archived ops whose files are lost, so that readers get a 410 and folds continue',
  args: 'STREAM...',
  options: { yes: 'give them up; default: only list them', ...targetOptions('relay') },
  notes: [
    'tidemark log recover names the streams. Move a damaged file out of the archive first. Nothing is removed: if a file',
    'turns up, put it back and run tidemark log recover. Documents and totals that lack the ops come with a warning.',
    'Example: tidemark log give-up 0.rides --yes',
  ],
  run,
};

async function run(call: Call): Promise<void> {
  if (call.args.length === 0) throw usage('give a stream; tidemark log recover names those that lack files');
  const api = targetOf(call).api('relay');
  const isSure = call.flags.has('yes');
  let lostOps = 0;
  for (const stream of call.args) {
    const { ranges, ops } = await api.request<LostOps>(isSure ? 'DELETE' : 'GET', `${streamRoute(stream)}/lost`);
    lostOps += ops;
    const seqs = ranges.map(([from, to]) => `${from} to ${to}`).join(', ');
    if (call.json) sayJson({ stream, ranges: ranges.map((range) => range.map(BigInt)), ops, given_up: isSure });
    else if (ops === 0) say(`${stream}: nothing to give up; if a file is damaged, move it out of the archive first`);
    else say(`${stream}: ${ops} ops ${isSure ? 'were given up' : 'are missing in the archive'}, seqs ${seqs}`);
  }
  if (!isSure && lostOps > 0)
    throw new Problem('nothing was changed: if no copy of the archive has their files, run this again with --yes');
}
