import { MemoryChangeLog, MemoryFeed } from '@tidemark/feed/testing';
import { FoldWorker, eventReducer } from '@tidemark/fold';
import { SeededRandom } from '@tidemark/kernel/testing';
import type { OpStore } from '@tidemark/op-store';
import { anOp } from '@tidemark/op-store/testing';
import type { FoldRules, TotalRule } from '@tidemark/tables';
import type { Views } from '@tidemark/views';
import { type Op, memberField } from '@tidemark/wire';
import { clock, sleeper } from '../fold/world.ts';

export const STREAM = '0.rides';
const MARCH_MS = Date.UTC(2026, 2, 1);

/** The nth ride. Stations and customers come in no order, so that a page of the log has hardly any customer twice. */
export function rideOf(nth: number) {
  const scattered = Math.imul(Math.imul(nth, 0x9e3779b1) ^ (nth >>> 7), 0x85ebca6b) >>> 8;
  return {
    ride_no: `R-${nth}`,
    station: `station ${scattered % 100}`,
    customer: `customer ${scattered % 100_000}`,
    started_at: new Date(MARCH_MS + (nth % 2_000_000) * 1000).toISOString(),
    minutes: 1 + (nth % 90),
    fare: (105 + 10 * (nth % 400)) / 100,
    paid: nth % 10 > 0,
  };
}

export function rideOp(nth: number, id?: string): Op {
  const ride = rideOf(nth);
  return anOp({
    opId: nth.toString(16).padStart(32, '0'),
    domain: 'event',
    targetKind: 'rides',
    targetId: id ?? ride.ride_no,
    field: 'body',
    opType: 'set',
    value: JSON.stringify(ride),
    lamport: BigInt(nth),
    site: 0n,
  });
}

/** Two totals, each with a group for every value of the member: all rides, and the paid ones of each month. */
export function totalsBy(member: 'station' | 'customer' | null): TotalRule[] {
  const by = member === null ? [] : [{ kind: 'member', field: memberField(member) } as const];
  const month = { kind: 'period', field: memberField('started_at'), every: 'month', zone: 'Europe/Berlin' } as const;
  const [minutes, fare] = [memberField('minutes'), memberField('fare')];
  return [
    { name: 'ridden', where: null, by, sum: [minutes, fare], min: [], max: [minutes] },
    { name: 'paid', where: '{"paid":true}', by: [month, ...by], sum: [fare], min: [], max: [] },
  ];
}

/** A worker, and a function that lets it fold up to a seq and resolves to the milliseconds that this took. */
export function rideFolder(opStore: OpStore, views: Views, totals: readonly TotalRule[]) {
  const rules: FoldRules = { table: 'rides', revision: 1, indexed: [], totals };
  const tables = { rulesOf: () => rules, all: () => new Map([[STREAM, rules]]), watch: () => ({ close() {} }) };
  const changes = new MemoryChangeLog();
  const feed = new MemoryFeed(changes, sleeper);
  const random = new SeededRandom(1);
  const worker = new FoldWorker({ feed, opStore, views, tables, reducers: [eventReducer], clock, sleeper, random });
  return async (head: number): Promise<number> => {
    const startMs = performance.now();
    changes.announce(STREAM, BigInt(head));
    while ((await worker.tick()).served === 0) {
      const [stuck] = worker.status().stuck;
      if (stuck !== undefined) throw new Error(stuck.message);
    }
    return performance.now() - startMs;
  };
}

/** The body of each group of a total. */
export async function bodiesOf(views: Views, total: string): Promise<Map<string, string>> {
  const bodies = new Map<string, string>();
  let after: string | null = null;
  do {
    const page = await views.documents(STREAM, total, after, 1000);
    for (const { id, fields } of page.documents) bodies.set(id, fields.get('body')!.members.get('')!.value);
    after = page.next;
  } while (after !== null);
  return bodies;
}
