import { strict as assert } from 'node:assert';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Host, PARTITIONS, type ReplicatedSite } from './replicated-site.ts';

export const STAGES = ['accepted', 'log', 'total', 'webhook'] as const;
type Stage = (typeof STAGES)[number];
type Table = keyof typeof STREAMS;

interface Event {
  readonly event_id: string;
  readonly batch: string;
  readonly amount: number;
}

/** One request of a sender. */
export interface Batch {
  readonly id: string;
  readonly table: Table;
  readonly events: readonly Event[];
  readonly sentAtMs: number;
  /** When all its events were first seen at each stage. */
  readonly reachedAtMs: Partial<Record<Stage, number>>;
}

interface Page {
  readonly events: Event[];
  readonly next: number;
}

const STREAMS = {
  plain: ['0.plain'],
  split: Array.from({ length: PARTITIONS }, (_, at) => `0.split~${at + 1}of${PARTITIONS}`),
};
const TABLES = Object.keys(STREAMS) as Table[];
/** With these, nearly every partition gets an event every second, so its queue stays leased. */
const BATCH_EVENTS = { plain: 2, split: 2 * PARTITIONS };
const TICK_MS = 1000;
const REQUEST_MS_MAX = 20_000;

/**
 * Senders that retry through a load balancer, and the oracle of their events. Each table gets a batch every second.
 * The results are read through the newest host.
 */
export class Traffic {
  readonly batches: Batch[] = [];
  isSending = true;
  readonly #site: ReplicatedSite;
  readonly #stopping = new AbortController();
  readonly #ready = new Set<string>();
  readonly #logs = new Map<string, Page>();
  /** A relay has reported that no event which was accepted before this time is still queued. */
  #drainedThroughMs = -Infinity;
  readonly #problems = new Set<string>();
  #posts = 0;

  constructor(site: ReplicatedSite) {
    this.#site = site;
    for (const table of TABLES) {
      this.#repeat(async () => void (this.isSending && this.#send(table)));
      this.#repeat(() => this.#followLog(table));
      this.#repeat(() => this.#followTotal(table));
      this.#repeat(async () => this.#noteEvents(table, 'webhook', this.#delivered(table)));
    }
  }

  /** Adds the host to the load balancer, and checks what its relay reports to `query --wait`. */
  use({ ingest, relay }: Host): void {
    this.#repeat(() =>
      this.#request(`${ingest.url}/readyz`).then(
        () => this.#ready.add(ingest.url),
        () => this.#ready.delete(ingest.url),
      ),
    );
    this.#repeat(async () => {
      const askedAtMs = performance.now();
      const { oldest_ms } = await this.#request<{ oldest_ms: number }>(`${relay.url}/v1/intake/0`);
      // The command allows a second for the clocks.
      this.#drainedThroughMs = Math.max(this.#drainedThroughMs, askedAtMs - oldest_ms - 1000);
    });
  }

  /** Every event is once in the log, in its total and in a webhook, and the ordered table has kept its order. */
  async verify(): Promise<void> {
    for (const table of TABLES) {
      const batches = this.#batchesOf(table);
      const sent = batches.flatMap(({ events }) => events);
      const pages = await Promise.all(STREAMS[table].map((stream) => this.#pull(stream, 0)));
      const stored = pages.flatMap(({ events }) => events);
      const delivered = this.#delivered(table);
      assert.deepEqual(sorted(stored), sorted(sent), `the log of ${table}`);
      assert.deepEqual(sorted(delivered), sorted(sent), `the webhook of ${table}`);
      assert.deepEqual(await this.#readTotal(table), new Map(batches.map((one) => [one.id, totalOf(one)])));
      if (table !== 'plain') continue;
      assert.deepEqual(idsOf(delivered), idsOf(stored), 'the order of the webhook');
      checkOrder(batches, idsOf(stored));
    }
    assert.deepEqual([...this.#problems, ...this.#site.receiver.problems], []);
  }

  [Symbol.dispose](): void {
    this.#stopping.abort();
  }

  /** Requests may fail during a fault. If they go on failing, batches do not reach their stage. */
  #repeat(work: () => Promise<unknown>, isDone = (): boolean => false): void {
    const run = async (): Promise<void> => {
      while (!this.#stopping.signal.aborted && !isDone()) {
        await work().catch(() => {});
        await sleep(TICK_MS, null, { ref: false });
      }
    };
    void run();
  }

  #send(table: Table): void {
    const nth = this.batches.length;
    const id = `b${nth}`;
    const events = Array.from({ length: BATCH_EVENTS[table] }, (_, at) => {
      return { event_id: `${id}-${at}`, batch: id, amount: 1000 * nth + 2 ** at };
    });
    const batch: Batch = { id, table, events, sentAtMs: performance.now(), reachedAtMs: {} };
    this.batches.push(batch);
    this.#repeat(
      () => this.#post(batch),
      () => batch.reachedAtMs.accepted !== undefined,
    );
  }

  async #post({ table, events, reachedAtMs }: Batch): Promise<void> {
    // The tables post in turn, and each is to reach every replica.
    const url = [...this.#ready][Math.floor(this.#posts++ / TABLES.length) % this.#ready.size];
    if (url === undefined) return;
    const post = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(events) };
    const { failed } = await this.#request<{ failed: number }>(`${url}/v1/ingest?table=${table}`, post);
    if (failed === 0) reachedAtMs.accepted = performance.now();
  }

  async #followLog(table: Table): Promise<void> {
    const drainedThroughMs = this.#drainedThroughMs;
    const stored: Event[] = [];
    for (const stream of STREAMS[table]) {
      const known = this.#logs.get(stream) ?? { events: [], next: 0 };
      const { events, next } = await this.#pull(stream, known.next);
      this.#logs.set(stream, { events: [...known.events, ...events], next });
      stored.push(...known.events, ...events);
    }
    this.#noteEvents(table, 'log', stored);
    for (const { id, reachedAtMs } of this.#batchesOf(table))
      if ((reachedAtMs.accepted ?? Infinity) < drainedThroughMs && reachedAtMs.log === undefined)
        this.#problems.add(`a relay reported that ${id} had left the queue before it was in the log`);
  }

  async #followTotal(table: Table): Promise<void> {
    const groups = await this.#readTotal(table);
    for (const batch of this.#batchesOf(table))
      if (groups.get(batch.id) === totalOf(batch)) batch.reachedAtMs.total ??= performance.now();
  }

  #noteEvents(table: Table, stage: Stage, seen: readonly Event[]): void {
    const ids = new Set(idsOf(seen));
    for (const { events, reachedAtMs } of this.#batchesOf(table))
      if (events.every(({ event_id }) => ids.has(event_id))) reachedAtMs[stage] ??= performance.now();
  }

  async #pull(stream: string, since: number): Promise<Page> {
    const url = `${this.#site.hosts.at(-1)!.relay.url}/streams/${stream}/ops?since=${since}&limit=10000`;
    const { ops, next } = await this.#request<{ ops: { value: string }[]; next: number }>(url);
    return { events: ops.map(({ value }) => JSON.parse(value)), next };
  }

  async #readTotal(table: Table): Promise<Map<string, string>> {
    type Row = { batch: string; count: number; sum: { amount: number } };
    const url = `${this.#site.hosts.at(-1)!['fold-worker'].url}/v1/streams/0.${table}/totals/usage?by=batch`;
    const { rows } = await this.#request<{ rows: Row[] }>(url);
    return new Map(rows.map(({ batch, count, sum }) => [batch, `${count} events of ${sum.amount}`]));
  }

  #delivered(table: Table): Event[] {
    const bodies = this.#site.receiver.applied.get(table) ?? [];
    return bodies.flatMap((body) => JSON.parse(body).ops).map(({ op }) => JSON.parse(op.value));
  }

  #batchesOf(table: Table): Batch[] {
    return this.batches.filter((batch) => batch.table === table);
  }

  async #request<T>(url: string, init: RequestInit = {}): Promise<T> {
    const response = await fetch(url, { ...init, signal: AbortSignal.timeout(REQUEST_MS_MAX) });
    const text = await response.text();
    assert.equal(response.status, 200, `${url}: ${text}`);
    return JSON.parse(text);
  }
}

const idsOf = (events: readonly Event[]): string[] => events.map(({ event_id }) => event_id);
const sorted = (events: readonly Event[]): string[] => events.map((event) => JSON.stringify(event)).sort();

function totalOf({ events }: Batch): string {
  return `${events.length} events of ${events.reduce((sum, { amount }) => sum + amount, 0)}`;
}

/** A batch keeps its order, and comes after every batch that was accepted before it was sent. */
function checkOrder(batches: readonly Batch[], log: readonly string[]): void {
  for (const { events, sentAtMs } of batches) {
    const earlier = batches.filter(({ reachedAtMs }) => (reachedAtMs.accepted ?? Infinity) < sentAtMs);
    let last = Math.max(-1, ...idsOf(earlier.flatMap((one) => one.events)).map((id) => log.indexOf(id)));
    for (const id of idsOf(events)) {
      assert.ok(log.indexOf(id) > last, `${id} has overtaken ${log[last]}`);
      last = log.indexOf(id);
    }
  }
}
