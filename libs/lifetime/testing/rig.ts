import { MemoryArchive } from '@tidemark/archive/testing';
import type { Clock } from '@tidemark/kernel';
import { ManualTime, SeededRandom } from '@tidemark/kernel/testing';
import type { ConsumerStore, LifetimeStore, LogTransfer, OpStore, PrefixRegistry } from '@tidemark/op-store';
import { readAll, someOps } from '@tidemark/op-store/testing';
import { wholeLog } from '../read/whole-log.ts';
import { type CutOptions, StreamCut } from '../retention/cut.ts';
import { Retention } from '../retention/retention.ts';
import { parseRules, type RetentionRule } from '../retention/rules.ts';
import { verifyStream } from '../verify/verify.ts';
import { type Damage, sqlDamage } from './damage.ts';

export interface OpenPlace {
  readonly opStore: OpStore;
  readonly lifetime: LifetimeStore;
  readonly consumers: ConsumerStore;
  readonly transfer: LogTransfer;
  readonly prefixRegistry: PrefixRegistry;
}

/** A real database. Whoever makes it closes what was opened. */
export interface Place {
  open(clock: Clock): Promise<OpenPlace>;
  /** Past the adapter. */
  sql(text: string): Promise<void>;
  /** The way to damage a store without SQL. */
  readonly damage?: Damage;
  /** A copy that the store recognises as one. */
  copy(): Promise<Place>;
  /** Another, empty database. */
  empty(): Promise<Place>;
}

/** Changes the stores so that the code above them follows a wrong rule. */
export type WrongRule = (options: CutOptions, place: Place) => Partial<CutOptions>;

type Step = (stream: string) => Promise<unknown>;

export const HOUR = 3_600_000;

/** One installation. Segments have 4 ops, and are cut 3 at a time. */
export class Rig {
  readonly place: Place;
  readonly time: ManualTime;
  readonly archive: MemoryArchive;
  readonly #random: SeededRandom;
  readonly #wrong: WrongRule | undefined;
  parts!: CutOptions;
  consumers!: ConsumerStore;
  log!: OpStore;
  /** The number of calls to the methods of the database and its lifetime store. */
  calls = 0;
  #beforeCall: (() => Promise<unknown> | undefined) | undefined;

  constructor(place: Place, wrong?: WrongRule, beside?: Rig) {
    this.place = place;
    this.#wrong = wrong;
    this.time = beside?.time ?? new ManualTime();
    this.archive = beside?.archive ?? new MemoryArchive();
    this.#random = beside ? beside.#random : new SeededRandom(1);
  }

  async open(): Promise<this> {
    const { opStore, lifetime, consumers, transfer } = await this.place.open(this.time);
    this.consumers = this.#watched(consumers);
    await lifetime.enable();
    const options: CutOptions = {
      consumers: this.consumers,
      database: { ...this.#watched(opStore), refusal: opStore.refusal },
      lifetime: this.#watched(lifetime),
      transfer,
      archive: this.#watched(this.archive),
      clock: this.time,
      sleeper: { sleep: async () => {} },
      random: this.#random,
      segmentOps: 4,
      partOps: 3,
      log: { info() {}, warn() {} },
      metrics: { cut() {} },
    };
    this.parts = { ...options, ...this.#wrong?.(options, this.place) };
    this.log = wholeLog(this.parts);
    return this;
  }

  get damage(): Damage {
    return this.place.damage ?? sqlDamage((text) => this.place.sql(text));
  }

  /** A little later, another database with the same archive. */
  beside(place: Place): Promise<Rig> {
    this.time.advance(1000);
    return new Rig(place, this.#wrong, this).open();
  }

  /** Ops with the ids `prefix`-1 and so on; answers their seqs. */
  async push(count: number, prefix = 'op', stream = 's'): Promise<bigint[]> {
    return (await this.log.append(stream, someOps(count, prefix))).map(({ seq }) => seq);
  }

  /** What a new reader gets. */
  async ids(stream = 's'): Promise<string[]> {
    return (await readAll(wholeLog(this.parts), stream, 5)).map(({ op }) => op.opId);
  }

  async floor(stream = 's'): Promise<bigint> {
    return (await this.parts.lifetime.stream(stream)).floor;
  }

  /** One retention run with this rule, some time after the last. */
  retain(rule: object, afterMs = HOUR) {
    this.time.advance(afterMs);
    return new Retention({ ...this.parts, everyMs: 1000, rules: async () => rulesOf(rule) }).tick();
  }

  /** One stream, without the lease that keeps relays apart. */
  async cut(stream: string, rule: object): Promise<void> {
    const cut = new StreamCut(this.parts, stream, await this.log.head(stream), rulesOf(rule)[0]!);
    await cut.note();
    await cut.run(async () => true);
  }

  /** What `verify` finds, as `seq: problem`. */
  async findings(stream = 's'): Promise<string[]> {
    const all: string[] = [];
    await verifyStream(
      { ...this.parts, found: (seq, what) => all.push(`${seq}: ${what}`), checked: async () => {} },
      stream,
    );
    return all;
  }

  /**
   * Runs `work` once for each of its calls to a store, on a new stream of 10 ops, and lets `between` happen before that
   * call.
   */
  async atEachStep(steps: Record<'work' | 'between' | 'check', Step> & { readonly prepare?: Step }): Promise<void> {
    await this.retain({ streams: ['none'] });
    for (let step = 0; ; step++) {
      const stream = `step-${step}`;
      await this.push(10, 'op', stream);
      await steps.prepare?.(stream);
      let left = step;
      this.#beforeCall = () => (left-- === 0 ? steps.between(stream) : undefined);
      await steps.work(stream);
      this.#beforeCall = undefined;
      if (left >= 0) return;
      await steps.check(stream);
    }
  }

  /** The same methods as a plain object. */
  #watched<T extends object>(store: T): T {
    const methods = store.constructor === Object ? [] : Object.getOwnPropertyNames(Object.getPrototypeOf(store));
    const members = [...Object.keys(store), ...methods].map((name) => {
      const call = async (...given: unknown[]) => {
        if (store !== (this.archive as object)) this.calls++;
        await this.#beforeCall?.();
        return Reflect.apply(Reflect.get(store, name) as () => unknown, store, given);
      };
      return [name, typeof Reflect.get(store, name) === 'function' ? call : Reflect.get(store, name)];
    });
    return Object.fromEntries(members) as T;
  }
}

export const rulesOf = (rule: object): RetentionRule[] =>
  parseRules(Buffer.from(JSON.stringify({ rules: [{ streams: ['*'], ...rule }] })), true);

export const idsOf = (count: number, prefix = 'op'): string[] => someOps(count, prefix).map(({ opId }) => opId);

export interface LifetimeCase {
  readonly title: string;
  /** Whether `npm test` runs it on SQLite. The second step of the gate runs the others. */
  readonly isQuick?: boolean;
  /** Wrong rules that make it fail. */
  readonly catches?: readonly string[];
  run(rig: Rig): Promise<void>;
}
