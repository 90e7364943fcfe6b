import { isDeepStrictEqual } from 'node:util';
import type { IngestClient } from '@tidemark/libs-client';
import { type Outside, readLog } from './checks.ts';
import { FRONT } from './front.ts';
import type { Step } from './hands.ts';

/** As in settings/0/tables/calls.json. */
const STREAMS = [1, 2, 3, 4].map((nth) => `0.calls~${nth}of4`);
const CUSTOMERS = ['a', 'b', 'c'];

/** Posts a call of each customer per round, and repeats the previous round with other content. Returns the rounds. */
export async function postCalls(ingest: IngestClient, hasEnded: () => boolean, signal: AbortSignal): Promise<number> {
  const callsOf = (round: number, units: number): string[] =>
    CUSTOMERS.map((customer) => JSON.stringify({ event_id: `${customer}${round}`, customer, units }));
  for (let round = 1; ; round++) {
    const repeats = round === 1 ? [] : callsOf(round - 1, -1);
    const { error } = await ingest.post([...callsOf(round, round), ...repeats], { signal });
    if (error !== null) throw error;
    if (hasEnded()) return round;
  }
}

/** Compares the partitions and the table's total with the posted rounds. The queues must be empty. */
export async function checkCalls(rounds: number, outside: Outside, fold: typeof fetch, step: Step): Promise<string[]> {
  const logs = await Promise.all(STREAMS.map((stream) => readLog(outside, stream)));
  step(`0.calls: ${logs.map(({ length }) => length).join(' + ')} ops in its partitions`);
  const posted = CUSTOMERS.flatMap((customer) => Array.from({ length: rounds }, (_, at) => `${customer}${at + 1}`));
  const stored = logs.flat().map(({ targetId }) => targetId);
  if (!isDeepStrictEqual(stored.sort(), posted.sort()))
    return [`0.calls: the ${stored.length} stored events are not the ${posted.length} posted ones`];
  const route = '/v1/streams/0.calls/totals/per_customer?by=customer&min_seq=head&wait=55';
  const text = await (await fold(FRONT + route, { signal: outside.signal })).text();
  const rows = CUSTOMERS.map((customer) => ({ customer, count: rounds, sum: { units: (rounds * (rounds + 1)) / 2 } }));
  return isDeepStrictEqual(JSON.parse(text).rows, rows) ? [] : [`0.calls: after ${rounds} rounds the total is ${text}`];
}
