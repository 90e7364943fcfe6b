import { strict as assert } from 'node:assert';
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { Connection } from '../http/connection.ts';
import { getJson } from '../peers/processes.ts';
import { STREAM, type Tidemark } from './systems.ts';
import { bodiesOf, type Load, post } from './turns.ts';

const FILL_EVENTS = 100_000;
const PAUSE_SPREAD_MS = 200;
const DRAINING = ['fold-worker', 'relay'] as const;

/** Posts the events while only ingest runs, so that they wait in the queue. */
export async function fillQueue(system: Tidemark, load: Load, events: number): Promise<void> {
  await system.start(['ingest']);
  for (let left = events; left > 0; left -= FILL_EVENTS)
    await post(system, bodiesOf(system, load, Math.min(left, FILL_EVENTS)));
}

/** Milliseconds from a push until its document was read. */
export interface PushTimes {
  readonly first: readonly number[];
  readonly later: readonly number[];
}

/**
 * Starts relay and fold-worker on a full queue. While they work through it, single ops are pushed to another stream at
 * random times. Transactions are small for a minute after a push, so each first push has a start of its own.
 */
export async function pushBeside(system: Tidemark, starts: number, forMs: number): Promise<PushTimes> {
  const times: number[] = [];
  const push = async (pauseMsMin: number) => {
    await sleep(pauseMsMin + Math.random() * PAUSE_SPREAD_MS);
    times.push(await timeAppend(system, times.length + 1));
  };
  for (let start = 0; start < starts; start++) {
    if (start > 0) await system.end(DRAINING);
    await system.start(DRAINING);
    const folded = await foldedThrough(system);
    if (folded < system.events.count) await foldedThrough(system, `?min_seq=${folded + 1}&wait=55`);
    await push(forMs / 5);
  }
  const endsAtMs = performance.now() + forMs;
  do await push(0);
  while (performance.now() < endsAtMs && (await foldedThrough(system)) < system.events.count);
  return { first: times.slice(0, starts), later: times.slice(starts) };
}

async function foldedThrough(system: Tidemark, query = ''): Promise<number> {
  const url = `${system.endpointOf('fold-worker')}/v1/streams/${STREAM}/watermark${query}`;
  return (await getJson<{ folded_through: number }>(url)).folded_through;
}

/** Milliseconds from a push, which must get this seq, until its document was read. */
export async function timeAppend(system: Tidemark, seq: number): Promise<number> {
  const pusher = await Connection.open(system.endpointOf('relay'));
  const reader = await Connection.open(system.endpointOf('fold-worker'));
  const id = randomUUID();
  const target = {
    domain: 'note',
    target_kind: 'note',
    target_id: id,
    field: 'text',
    op_type: 'set',
    value: `"${id}"`,
  };
  const op = { envelope_version: 1, op_id: id, lamport: seq, site: 1, ...target, author: '', wall_clock: '' };
  const startMs = performance.now();
  const pushed = await pusher.post('/streams/notes/ops', JSON.stringify({ ops: [op] }));
  assert.equal(pushed.status, 200, pushed.body.toString());
  const read = await reader.get(`/v1/streams/notes/documents/note/${id}?min_seq=${seq}&wait=55`);
  const ms = performance.now() - startMs;
  pusher.close();
  reader.close();
  assert.equal(read.status, 200, read.body.toString());
  assert.ok((JSON.parse(read.body.toString()) as { fields: { text: string } }).fields.text.includes(id));
  return ms;
}
