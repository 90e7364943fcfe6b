import type { FoldRules, FoldTables, TotalRule } from '@tidemark/tables';
import type { Views } from '@tidemark/views';
import { type RecordField, type Op, parseField } from '@tidemark/wire';
import type { FoldWorker } from '../worker/fold-worker.ts';
import { type Rig, anEvent } from './rig.ts';

export const field = (text: string): RecordField => parseField(text)!;

interface TotalOptions extends Partial<Record<'sum' | 'min' | 'max', readonly string[]>> {
  readonly by?: readonly (string | TotalRule['by'][number])[];
  readonly where?: string;
}

export function aTotal(name: string, { by = [], sum = [], min = [], max = [], where }: TotalOptions = {}): TotalRule {
  return {
    name,
    where: where ?? null,
    by: by.map((grouping) => (typeof grouping === 'string' ? { kind: 'member', field: field(grouping) } : grouping)),
    sum: sum.map(field),
    min: min.map(field),
    max: max.map(field),
  };
}

export const PER_CUSTOMER = aTotal('per_customer', { by: ['customer'], sum: ['fare'] });

/** The files of tables named `events`, by stream, which a test changes while workers run. */
export class MemoryTables implements FoldTables {
  readonly #rules = new Map<string, FoldRules | 'invalid'>();
  readonly #watchers = new Set<(streams: readonly string[]) => void>();

  set(stream: string, revision: number, ...totals: TotalRule[]): this {
    return this.put(stream, { table: 'events', revision, indexed: [], totals });
  }

  put(stream: string, rules: FoldRules | 'invalid' | null): this {
    if (rules === null) this.#rules.delete(stream);
    else this.#rules.set(stream, rules);
    for (const changed of this.#watchers) changed([stream]);
    return this;
  }

  rulesOf(stream: string): FoldRules | null | 'invalid' {
    return this.#rules.get(stream) ?? null;
  }

  all(): ReadonlyMap<string, FoldRules> {
    return new Map([...this.#rules].filter((entry): entry is [string, FoldRules] => entry[1] !== 'invalid'));
  }

  watch(changed: (streams: readonly string[]) => void): { close(): void } {
    this.#watchers.add(changed);
    return { close: () => void this.#watchers.delete(changed) };
  }
}

/** The fare of the nth ride is 2^n, so a sum tells which rides it has, and how often. */
export function aRide(nth: number, customer = 'Bo'): Op {
  return anEvent(`ride-${nth}`, nth, { value: `{"customer":"${customer}","fare":${2n ** BigInt(nth)}}` });
}

/** The body of PER_CUSTOMER for these rides. */
export function bodyOfRides(rides: readonly number[], customer = 'Bo'): string {
  const fare = rides.reduce((sum, nth) => sum + 2n ** BigInt(nth), 0n);
  return `{"customer":"${customer}","count":${rides.length},"sum":{"fare":${fare}}}`;
}

/** The bodies that readers get, by id. */
export async function shownTotals(
  views: Views,
  stream: string,
  kind = PER_CUSTOMER.name,
): Promise<Record<string, string>> {
  const { documents } = await views.documents(stream, kind, null, 10_000);
  return Object.fromEntries(documents.map(({ id, fields }) => [id, fields.get('body')!.members.get('')!.value]));
}

export const range = (from: number, to: number): number[] =>
  Array.from({ length: to - from + 1 }, (_, nth) => from + nth);

/** Appends these rides of Bo, and announces them. */
export async function ride(rig: Rig, stream: string, ...rides: number[]): Promise<void> {
  await rig.append(stream, ...rides.map((nth) => aRide(nth)));
  await rig.announce(stream);
}

/** Ticks until no stream and no background work is left. */
export async function rest(worker: FoldWorker): Promise<void> {
  for (let tick = 0; tick < 500; tick++) {
    const { changes } = await worker.tick();
    const { pending, chores } = worker.status();
    if (changes + pending + chores === 0) return;
  }
  throw new Error(`the worker has not come to rest: ${JSON.stringify(worker.status().stuck)}`);
}

/** The port with some calls replaced. */
export function replacing<Port extends object>(port: Port, instead: Partial<Port>): Port {
  return new Proxy(port, {
    get(target, name) {
      const member: unknown = Reflect.get(name in instead ? instead : target, name);
      return typeof member === 'function' ? (member.bind(target) as unknown) : member;
    },
  });
}
