import type { Archive } from '@tidemark/archive';
import { asFault, Fault } from '@tidemark/kernel';
import { type LifetimeOptions, parseRules, recogniseCopy, Retention, Timelines, wholeLog } from '@tidemark/lifetime';
import type { OpStore } from '@tidemark/op-store';
import { dynamoLog, type DynamoOpStoreOptions } from '@tidemark/op-store/dynamodb';
import { clientOf } from '../dynamo/sim-client.ts';
import type { Scheduler } from '../scheduler/scheduler.ts';
import { SimProcess } from '../scheduler/sim-process.ts';
import { TABLE } from '../world.ts';
import type { Judge } from './judge.ts';
import { oneOf, type Plan } from './plan.ts';
import { REGISTRY, type Tables } from './tables.ts';

export type Stores = ReturnType<typeof dynamoLog>;

/** Makes the code under test follow a wrong rule. */
export interface LifetimeMutant {
  readonly options?: (options: DynamoOpStoreOptions) => DynamoOpStoreOptions;
  /** Replaces methods of the stores. */
  readonly change?: (stores: Stores, tables: Tables, kind: Host['kind']) => void;
}

export interface LifetimeWorld {
  readonly scheduler: Scheduler;
  readonly plan: Plan;
  readonly judge: Judge;
  readonly archive: Archive;
  readonly mutant: LifetimeMutant;
  tables: Tables;
  /** RELAY_RESTORED, for relays that start from now on. */
  restored?: string;
}

/** Shorter than a run, so that both relays cut at once. */
const LEASE_MS = 100;
const SILENT = { info() {}, warn() {} };

export const processOf = ({ scheduler }: LifetimeWorld, name: string): SimProcess =>
  new SimProcess(name, scheduler, scheduler.choices.pick(2 ** 31));

/** One life of a relay, or of a fold-worker as far as it reads the log. Wired as in the apps. */
export class Host {
  readonly kind: 'relay' | 'fold';
  readonly process: SimProcess;
  readonly parts: LifetimeOptions;
  readonly timelines: Timelines;
  readonly log: OpStore;
  readonly #world: LifetimeWorld;
  readonly #death = Promise.withResolvers<null>();
  #isReady = false;

  constructor(world: LifetimeWorld, kind: Host['kind'], nth: number) {
    const { tables, mutant, scheduler } = world;
    const process = processOf(world, `${kind} ${nth}`);
    const system = { clock: process, sleeper: process, random: process.random, log: SILENT };
    const options: DynamoOpStoreOptions = {
      ...system,
      client: clientOf(tables.dynamo, process),
      table: TABLE,
      metrics: { round() {}, hole() {}, collision() {} },
      maxOpsPerRound: oneOf(scheduler.choices, [1, 49, 49]),
    };
    const stores = dynamoLog(mutant.options?.(options) ?? options, kind === 'relay' ? REGISTRY : null);
    mutant.change?.(stores, tables, kind);
    this.#world = world;
    this.kind = kind;
    this.process = process;
    this.parts = { ...system, database: stores.opStore, lifetime: stores.lifetime, archive: this.#archive() };
    this.timelines = new Timelines(this.parts);
    this.log = kind === 'relay' ? wholeLog(this.parts) : this.timelines.reachingBase(wholeLog(this.parts));
    void this.#run();
  }

  crash(): void {
    this.process.crash();
    this.#death.resolve(null);
  }

  /** Returns null if the host is not ready, has died, or cannot do it now. Any other fault is a violation. */
  async call<T>(work: (host: Host) => Promise<T>): Promise<T | null> {
    if (!this.#isReady || !this.process.alive) return null;
    return Promise.race([work(this).catch((thrown: unknown) => this.#failed(thrown)), this.#death.promise]);
  }

  #failed(thrown: unknown): null {
    const { code, message } = asFault(thrown);
    if (code !== 'unavailable') this.#world.judge.fail(`${this.process.name} fails with ${code}: ${message}`);
    return null;
  }

  async #run(): Promise<void> {
    const { scheduler, plan, restored } = this.#world;
    while (!this.#isReady) {
      await this.process.sleep(scheduler.between([0, 1000]));
      await this.#start(restored).catch((thrown: unknown) => this.#failed(thrown));
    }
    if (this.kind === 'fold') return;
    void this.timelines.keep(new AbortController().signal);
    const rules = parseRules(Buffer.from(JSON.stringify({ rules: [{ streams: ['*'], ...plan.rule }] })), true);
    const retention = new Retention({
      ...this.parts,
      consumers: { ofStream: async () => [], save: async () => false },
      rules: async () => rules,
      everyMs: LEASE_MS,
      segmentOps: 4,
      partOps: 3,
      metrics: { cut() {} },
    });
    for (;;) {
      for (const problem of (await retention.tick()).problems) scheduler.trace.add(scheduler.nowMs, problem);
      await this.process.sleep(scheduler.between([0, 3000]));
    }
  }

  async #start(restored: string | undefined): Promise<void> {
    const { lifetime } = this.parts;
    if (this.kind === 'relay') {
      await lifetime.enable();
      await recogniseCopy(this.parts, restored);
      // Nothing would be deleted in the first minute.
      for (let log; (log = await lifetime.log())?.firstRunMs === null;)
        await lifetime.saveLog({ ...log!, firstRunMs: 0 });
    }
    await this.timelines.refresh();
    this.#isReady = true;
  }

  /** Its calls take time, and some fail after their work. */
  #archive(): Archive {
    const { archive, scheduler, tables } = this.#world;
    const far = async <T>(call: () => Promise<T>): Promise<T> => {
      await this.process.sleep(scheduler.between([1, 20]));
      const result = await call();
      await this.process.sleep(scheduler.between([1, 20]));
      if (scheduler.chance(tables.dynamo.weather.serverError)) throw new Fault('unavailable', 'the archive is away');
      return result;
    };
    return {
      where: archive.where,
      put: (name, bytes) => far(() => archive.put(name, bytes)),
      unfinished: (folder) => far(() => archive.unfinished(folder)),
      create: (name, bytes) => far(() => archive.create(name, bytes)),
      tail: (name, length) => far(() => archive.tail(name, length)),
      get: (name) => far(() => archive.get(name)),
      files: (folder) => far(() => archive.files(folder)),
      folders: () => far(() => archive.folders()),
      remove: (name) => far(() => archive.remove(name)),
      close: () => archive.close(),
    };
  }
}
