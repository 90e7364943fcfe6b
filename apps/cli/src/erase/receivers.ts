import { MARKERS } from '@tidemark/kernel/texts';
import { tableOf } from '@tidemark/wire/checks';
import type { ConsumerStatus } from '@tidemark/wire/responses';
import type { Api } from '../kit/api.ts';
import { EXIT, Problem } from '../kit/terminal.ts';

const FORGET =
  'Receivers are not notified of the erasure. In each, delete the op ids of this stream and their effects: ' +
  'a record that is sent again has its old op id, so they would drop it as a duplicate.';

/** Returns lines that say what erasing these streams does to their consumers and webhooks. */
export async function effectsOnReceivers(relay: Api, streams: readonly string[]): Promise<string[]> {
  const lines: string[] = [];
  try {
    for await (const row of relay.list<ConsumerStatus>('/v1/consumers', 'consumers')) {
      const { stream, kind, name, lag, parked } = row;
      if (!streams.includes(tableOf(row)) || MARKERS.includes(name)) continue;
      const missed = [];
      if (BigInt(lag) > 0n) missed.push(`${lag} waiting ops`);
      if (parked.length > 0) missed.push(`${parked.length} parked batches`);
      const effect = missed.length > 0 ? `will never get ${missed.join(' and ')}` : 'has no ops waiting';
      lines.push(`the ${kind} ${name} of ${stream} ${effect}`);
    }
  } catch (problem) {
    // The admin of one tenant may erase without the permission for this list.
    if (!(problem instanceof Problem) || problem.exitCode !== EXIT.denied) throw problem;
    lines.push('consumers and webhooks will skip the erased ops; listing needs the permission observe on all streams');
  }
  return lines.length === 0 ? [] : [...lines, FORGET];
}
