import { strict as assert } from 'node:assert';
import { MemoryChangeLog, MemoryFeed } from '@tidemark/feed/testing';
import { SeededRandom } from '@tidemark/kernel/testing';
import type { ReadPage } from '@tidemark/op-store';
import { MemoryOpStore, anOp } from '@tidemark/op-store/testing';
import type { FoldRules } from '@tidemark/tables';
import { type QueryParameters, memberField } from '@tidemark/wire';
import { clock, sleeper } from '../fold/world.ts';
import type { Build, Store } from './stores.ts';

export interface Shape {
  readonly customers: number;
  /** Each customer has a group on each of these. */
  readonly days: readonly string[];
  readonly eventsPerGroup: number;
}

/** A fold-worker's parts within this process. */
export interface Worker {
  fold(stream: string, head: number): Promise<void>;
  /** Returns the text of the response. */
  query(parameters: QueryParameters): Promise<string>;
  close(): Promise<void>;
}

/** A total by customer and day, which both builds read, and the same events in the indexed table `events`. */
export interface Site {
  readonly store: Store;
  readonly current: Worker;
  readonly released: Worker;
}

const STREAM = '0.calls';
const BY = [
  { kind: 'member', field: memberField('customer') },
  { kind: 'period', field: memberField('day'), every: 'day', zone: 'UTC' },
] as const;
const TOTAL = { name: 'usage', where: null, by: BY, sum: [memberField('units')], min: [], max: [] };
const RULES: FoldRules = { table: 'calls', revision: 1, indexed: [], totals: [TOTAL] };
const INSERT_ROWS = 10_000;

export const customerOf = (nth: number): string => `customer-${String(nth).padStart(5, '0')}`;

export async function createSite(store: Store, shape: Shape, build: Build, release: Build): Promise<Site> {
  const calls = new Calls(shape);
  const count = shape.customers * shape.days.length * shape.eventsPerGroup;
  const current = await openWorker(build, store, calls);
  await current.fold(STREAM, count);
  await store.sql('CREATE TABLE events (customer text, day text, units integer)');
  for (let from = 0; from < count; from += INSERT_ROWS) {
    const events = Array.from({ length: Math.min(INSERT_ROWS, count - from) }, (_, nth) => calls.eventAt(from + nth));
    const rows = events.map(({ customer, day, units }) => `('${customer}', '${day}', ${units})`);
    await store.sql(`INSERT INTO events VALUES ${rows.join()}`);
  }
  await store.sql('CREATE INDEX by_customer ON events (customer, day, units)');
  await store.sql('VACUUM');
  await store.sql('ANALYZE');
  return { store, current, released: await openWorker(release, store, calls) };
}

async function openWorker(build: Build, store: Store, opStore: Calls): Promise<Worker> {
  const views = await store.openViews(build);
  const changes = new MemoryChangeLog();
  const tables = { rulesOf: () => RULES, all: () => new Map(), watch: () => ({ close() {} }) };
  const parts = { opStore, views, tables, clock, sleeper, random: new SeededRandom(1), sweepMs: 0 };
  const worker = new build.FoldWorker({ ...parts, feed: new MemoryFeed(changes, sleeper), reducers: [] });
  const queries = new build.Queries({ ...parts, totals: worker.totals });
  const admission = new build.QueryAdmission(parts);
  return {
    async fold(stream, head) {
      opStore.lengths.set(stream, head);
      changes.announce(stream, BigInt(head));
      while ((await worker.tick()).served === 0) assert.deepEqual(worker.status().stuck, []);
    },
    async query(parameters) {
      const caller = { name: null, isCustomer: false };
      const query = { stream: STREAM, name: TOTAL.name, parameters };
      const found = await admission.run(caller, new AbortController().signal, (turn) => queries.run(query, turn));
      return found.text;
    },
    close: () => views.close(),
  };
}

/** A log that computes its events, so that they take no memory. */
class Calls extends MemoryOpStore {
  readonly lengths = new Map<string, number>();
  readonly #shape: Shape;

  constructor(shape: Shape) {
    super();
    this.#shape = shape;
  }

  eventAt(nth: number): { customer: string; day: string; units: number } {
    const { days, eventsPerGroup } = this.#shape;
    const group = Math.floor(nth / eventsPerGroup);
    return { customer: customerOf(Math.floor(group / days.length)), day: days[group % days.length]!, units: nth % 997 };
  }

  override async read(stream: string, after: bigint, limit: number): Promise<ReadPage> {
    const target = { domain: 'event', targetKind: 'calls', field: 'body', opType: 'set' };
    const ops = Array.from({ length: Math.min(limit, Number(this.headOf(stream) - after)) }, (_, nth) => {
      const value = JSON.stringify(this.eventAt(Number(after) + nth));
      return { seq: after + BigInt(nth + 1), op: anOp({ ...target, value }) };
    });
    return { ops, next: after + BigInt(ops.length) };
  }

  protected override headOf(stream: string): bigint {
    return BigInt(this.lengths.get(stream) ?? 0);
  }
}
