import type { Broker, QueueConsumer } from '@tidemark/broker';
import { MemoryBroker } from '@tidemark/broker/testing';
import { MemoryDedupeStore, MemoryDeduplicator } from '@tidemark/dedupe/testing';
import { fixedTables, IngestService, openTable, Placements, type TableSettings } from '@tidemark/ingest';
import { MemoryConsumerStore, MemoryOpStore } from '@tidemark/op-store/testing';
import { Intake, Router, type RouterOptions } from '@tidemark/relay';
import { routedLog } from '@tidemark/relay/testing';
import { partitionNames } from '@tidemark/wire';
import { Network } from '../consumers/network.ts';
import type { Scheduler } from '../scheduler/scheduler.ts';
import { SimProcess } from '../scheduler/sim-process.ts';

export const TABLE = '0.calls';
/** The numbers that the files of the ingests may have. */
export const NUMBERS = [2, 3] as const;

export interface PartitionedCall {
  readonly event_id?: string;
  /** Tells the events without an id apart. */
  readonly serial: number;
  readonly customer: number;
}

export interface PartitionMutant {
  readonly by: RegExp;
  /** The queue that ingest chooses. */
  queueOf?(call: PartitionedCall, partitions: number, world: PartitionWorld): string;
  /** Ingest trusts the partition key in its file. */
  readonly forgetsPlacement?: true;
  router?(options: RouterOptions): Router;
  /** Changes to a relay's broker. */
  broker?(broker: Broker, router: Router): Partial<Broker>;
}

/** Longer than the lease of a queue. */
const PAUSE_MS = [6000, 15_000] as const;

/** The real ingest and intake, on memory stores that relays reach through a stormy network. */
export class PartitionWorld {
  readonly network: Network;
  readonly log = new MemoryOpStore();
  readonly consumers = new MemoryConsumerStore();
  readonly broker: MemoryBroker;
  readonly time: SimProcess;
  /** How often the store of ids was lost. */
  idLosses = 0;
  readonly #scheduler: Scheduler;
  readonly #mutant: Partial<PartitionMutant>;
  #ids: MemoryDedupeStore | null = null;
  #relays = 0;
  #isKeyed = false;

  constructor(scheduler: Scheduler, mutant: Partial<PartitionMutant>) {
    this.#scheduler = scheduler;
    this.#mutant = mutant;
    this.network = new Network(scheduler);
    this.time = new SimProcess('stores', scheduler, 0);
    // A short window, so that repeats reach the log.
    this.broker = new MemoryBroker({ clock: this.time, sleeper: this.time, duplicateWindowMs: 500 });
  }

  async open(): Promise<void> {
    for (const queue of ['0', ...NUMBERS.flatMap((partitions) => partitionNames(TABLE, partitions))])
      await this.broker.openQueue(queue, 1n << 30n);
    const row = { stream: TABLE, name: 'billing', version: 'v', owner: null, lease: null, webhook: null };
    await this.consumers.save({ ...row, cursor: 1n, movedAtMs: 0 }, null);
  }

  loseIds(): void {
    this.idLosses++;
    this.#ids = null;
  }

  /** Posts to an ingest whose file has these members. Returns true if the event is acknowledged. */
  async post(call: PartitionedCall, file: Pick<TableSettings, 'partitions' | 'partitionKey'>): Promise<boolean> {
    const { broker, time } = this;
    const { partitions } = file;
    this.#isKeyed ||= file.partitionKey !== undefined;
    const hasPlacements = this.#isKeyed && !this.#mutant.forgetsPlacement;
    const log = { info() {}, warn() {}, error() {} };
    const publish: Broker['publish'] = (topic, ...rest) => {
      const queue = partitions === 0 ? undefined : this.#mutant.queueOf?.(call, partitions, this);
      return broker.publish({ ...topic, queueName: queue ?? topic.queueName }, ...rest);
    };
    this.#ids ??= new MemoryDedupeStore({ clock: time, random: time.random });
    const deduplicator = new MemoryDeduplicator(this.#ids);
    const ingest = new IngestService({
      deduplicator,
      broker: overriding(broker, { publish }),
      // The repeats of an id differ on purpose.
      tables: fixedTables({ 0: [{ ...openTable('calls'), ...file, rejects: 'off' }] }),
      placements: hasPlacements ? new Placements({ broker, deduplicator, clock: time, log }) : null,
      clock: time,
      sleeper: time,
      leaseMs: 5000,
    });
    const head = { tenant: '0', table: 'calls', contentType: 'application/json', receivedMs: time.now() };
    return (await ingest.ingest({ ...head, body: Buffer.from(JSON.stringify(call)) })).status === 200;
  }

  /** A relay that is killed is replaced by a new one. */
  startRelay(): void {
    const process = new SimProcess(`relay${++this.#relays}`, this.#scheduler, this.#relays);
    const parts = { clock: process, sleeper: process, random: process.random, log: { warn() {} } };
    const remote = this.network.remote(process, this.log);
    const append: MemoryOpStore['append'] = async (stream, ops) => {
      await this.#mishap(process, stream.endsWith('layout') ? 0.4 : 0.04);
      return remote.append(stream, ops);
    };
    const opStore = overriding(remote, { append, refusal: () => null, base: () => 0n });
    const consumers = this.network.remote(process, this.consumers);
    const routed = { ...parts, opStore: routedLog(opStore), consumers };
    const router = this.#mutant.router?.(routed) ?? new Router(routed);
    const broker = this.#brokerOf(process);
    const intake = new Intake({
      ...parts,
      opStore,
      router,
      broker: overriding(broker, this.#mutant.broker?.(broker, router) ?? {}),
      owner: process.name,
      metrics: {
        appended() {},
        repeated: (count) => void (this.network.anomalies.repeat += count),
        parked: () => void this.network.anomalies.parked++,
      },
    });
    void intake.run(new AbortController().signal);
  }

  #brokerOf(process: SimProcess): Broker {
    const { broker, network } = this;
    const remote = network.remote(process, broker);
    // A proxy would look like a promise.
    const reach = <Part extends object>(part: Part): Part => overriding(network.remote(process, part), { then: null });
    const changes: Partial<Broker> = {
      watchBacklog: (consumer) => reach(broker.watchBacklog(consumer, () => {})),
      acquireLease: (...asked) => remote.acquireLease(...asked).then((lease) => lease && reach(lease)),
      consume: async (...asked) => {
        const consumer = reach(await remote.consume(...asked));
        const fetch: QueueConsumer['fetch'] = (...page) =>
          this.#mishap(process, 0.004).then(() => consumer.fetch(...page));
        return overriding(consumer, { fetch });
      },
    };
    return overriding(remote, changes);
  }

  /** Pauses or kills the relay at the worst moment: it has checked its lease, and is about to act on it. */
  async #mishap(process: SimProcess, odds: number): Promise<void> {
    const { isStormy, anomalies } = this.network;
    if (!isStormy || !process.alive || !this.#scheduler.chance(odds)) return;
    if (this.#scheduler.chance(0.7)) {
      anomalies.pause++;
      process.pause(this.#scheduler.between(PAUSE_MS));
    } else {
      anomalies.crash++;
      process.crashAfter(1 + this.#scheduler.choices.pick(5), () => this.startRelay());
    }
    await process.sleep(1);
  }
}

/** The same object with some other members. */
export function overriding<Target extends object>(target: Target, changes: object): Target {
  return new Proxy(target, {
    get(_, name) {
      const member: unknown = Reflect.get(name in changes ? changes : target, name);
      return typeof member === 'function' ? member.bind(target) : member;
    },
  });
}
