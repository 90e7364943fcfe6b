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
  await postEvents(system, load, events);
}

async function postEvents(system: Tidemark, load: Load, events: number): Promise<void> {
  for (let left = events; left > 0; left -= FILL_EVENTS)
    await post(system, bodiesOf(system, load, Math.min(left, FILL_EVENTS)));
}

/** Pushes single ops to another stream, at random times, while a system works through a full queue. */
export class PushesBeside {
  /** Milliseconds from a push until its document was read. */
  readonly times = { first: [] as number[], later: [] as number[] };
  readonly #system: Tidemark;
  readonly #load: Load;
  readonly #events: number;
  #folded = 0;

  /** The system must have `events` in its queue, and run only ingest. */
  constructor(system: Tidemark, load: Load, events: number) {
    this.#system = system;
    this.#load = load;
    this.#events = events;
  }

  /**
   * Starts relay and fold-worker, pushes, and ends them. Transactions are small for a minute after a push, so each
   * first push has a start of its own. The queue is refilled when half of it is gone, so every machine takes as many
   * samples beside a backlog.
   */
  async turn(leadMs: number, laterPushes: number): Promise<void> {
    const system = this.#system;
    const waiting = system.events.count - this.#folded;
    if (waiting < this.#events / 2) await postEvents(system, this.#load, this.#events - waiting);
    await system.start(DRAINING);
    const folded = await foldedThrough(system);
    if (folded < system.events.count) await foldedThrough(system, `?min_seq=${folded + 1}&wait=55`);
    this.times.first.push(await this.#push(leadMs));
    for (let nth = 0; nth < laterPushes; nth++) this.times.later.push(await this.#push(0));
    this.#folded = await foldedThrough(system);
    if (this.#folded === system.events.count) console.error(`${system.name}: the backlog ended before the pushes`);
    await system.end(DRAINING);
  }

  async #push(pauseMsMin: number): Promise<number> {
    await sleep(pauseMsMin + Math.random() * PAUSE_SPREAD_MS);
    return timeAppend(this.#system, this.times.first.length + this.times.later.length + 1);
  }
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
