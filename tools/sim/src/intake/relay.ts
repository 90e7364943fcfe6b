import { announceErasure, type Broker, type Lease, type QueueConsumer, QUEUE_LEASE_MS } from '@tidemark/broker';
import { BatchSize, Fault } from '@tidemark/kernel';
import { type AppendOutcome, Layouts, type OpStore } from '@tidemark/op-store';
import { DeadLetterService, type EraseOptions, eraseStream, Intake, queueLease } from '@tidemark/relay';
import { routerOf } from '@tidemark/relay/testing';
import type { Op } from '@tidemark/wire';
import { overriding } from '../partitions/world.ts';
import { SimProcess } from '../scheduler/sim-process.ts';
import { isFlawed, postedOf } from './judge.ts';
import { Link } from './link.ts';
import { type IntakeWorld, TENANT } from './world.ts';

/** The log stores a batch in rounds of so many ops, as DynamoDB does. */
const ROUND_OPS = 4;
const QUIET = { warn() {} };

/** The real intake, replays and erasures of one relay. */
export class SimRelay {
  readonly process: SimProcess;
  readonly toBroker: Link;
  readonly toLog: Link;
  readonly letters: DeadLetterService;
  /** Sends an operator's request to this relay. */
  readonly erase: (stream: string, head: bigint) => Promise<unknown>;
  readonly #world: IntakeWorld;
  /** When the relay last heard that it has the queue. */
  #leasedAtMs = 0;

  /** `onLease` is called when the broker gives the queue to this relay. */
  constructor(world: IntakeWorld, nth: number, onLease: (relay: SimRelay) => void) {
    const { scheduler, weather, odds } = world;
    const process = new SimProcess(`relay${nth}`, scheduler, nth);
    this.#world = world;
    this.process = process;
    this.toBroker = new Link(process, scheduler, weather);
    this.toLog = new Link(process, scheduler, weather);
    const broker = this.#reachBroker(() => onLease(this));
    const opStore = this.#reachLog();
    const router = routerOf(world.log, { clock: process });
    this.letters = new DeadLetterService(broker, opStore, router);
    const erasing: EraseOptions = {
      opStore,
      layouts: new Layouts(world.log),
      consumers: { dropErased: async () => {} },
      announceErasure: this.toBroker.remote('announces', odds, (topic) => announceErasure(world.broker, topic)),
      log: QUIET,
    };
    this.erase = new Link(world.time, scheduler, weather).remote('erases', 0.2, (stream, head) =>
      eraseStream(erasing, stream, {}, { heads: [head] }),
    );
    const batchMax = world.oneOf([ROUND_OPS, 256]);
    const intake = new Intake({
      batchSize: new BatchSize(process, batchMax, batchMax),
      broker,
      opStore: overriding(opStore, { refusal: (op: Op) => (isFlawed(postedOf(op)) ? FLAW : null) }),
      router,
      clock: process,
      sleeper: process,
      random: process.random,
      log: QUIET,
      owner: process.name,
      metrics: {
        appended() {},
        repeated: (count) => void (weather.anomalies.repeat += count),
        parked: () => void weather.anomalies.parked++,
      },
    });
    void intake.run(new AbortController().signal);
  }

  #reachLog(): OpStore {
    const world = this.#world;
    const { log, odds } = world;
    const round = this.toLog.remote('appends', 3 * odds, (stream: string, ops: readonly Op[]) =>
      log.append(stream, ops).finally(() => world.check((table) => table.stream === stream)),
    );
    const append: OpStore['append'] = async (stream, ops) => {
      const outcomes: AppendOutcome[] = [];
      for (let at = 0; at < ops.length; at += ROUND_OPS) {
        outcomes.push(...(await round(stream, ops.slice(at, at + ROUND_OPS))));
        await this.process.sleep(world.scheduler.between([0, world.roundMs]));
      }
      return outcomes;
    };
    const readHead = this.toLog.remote('reads a head', odds, log.head);
    return overriding(log, {
      append,
      // These tables keep no rejects, so looking for them is no step of a run.
      head: (stream: string) => (stream.endsWith('_rejected') ? log.head(stream) : readHead(stream)),
      floor: this.toLog.remote('reads a floor', odds, log.floor),
      readAhead: this.toLog.remote('reads ops', odds, log.readAhead),
      erase: this.toLog.remote('deletes ops', 6 * odds, log.erase),
    });
  }

  #reachBroker(onLease: () => void): Broker {
    const { broker, odds } = this.#world;
    const link = this.toBroker;
    const acquire = link.remote('asks for a lease', odds, async (name: string, owner: string, ttlMs: number) => {
      const lease = await broker.acquireLease(name, owner, ttlMs);
      if (lease !== null && name === queueLease(TENANT)) onLease();
      return lease;
    });
    const consume = link.remote('begins to consume', odds, broker.consume);
    const changes: Partial<Broker> = {
      acquireLease: async (name, ...terms) => {
        const lease = await acquire(name, ...terms);
        return lease && this.#reachLease(lease, name === queueLease(TENANT));
      },
      consume: async (...asked) => this.#reachConsumer(await consume(...asked)),
      watchBacklog: (consumer) => {
        const { waiting, close } = broker.watchBacklog(consumer, () => {});
        return { waiting: link.remote('lists the queues', odds / 4, waiting), close };
      },
      heldLeases: link.remote('lists the leases', odds / 4, broker.heldLeases),
      deadLetters: link.remote('finds a letter', 3 * odds, broker.deadLetters),
      removeDeadLetter: link.remote('removes a letter', odds, broker.removeDeadLetter),
    };
    return overriding(broker, changes);
  }

  #reachLease(lease: Lease, isOfQueue: boolean): Lease {
    const { odds, scheduler } = this.#world;
    const renew = this.toBroker.remote('renews', 3 * odds, lease.renew);
    const note = (isHeld: boolean): boolean => {
      if (isHeld && isOfQueue) this.#leasedAtMs = scheduler.nowMs;
      return isHeld;
    };
    note(true);
    return { renew: () => renew().then(note), release: this.toBroker.remote('releases', odds, lease.release) };
  }

  #reachConsumer(consumer: QueueConsumer): QueueConsumer {
    const world = this.#world;
    const { odds, scheduler } = world;
    const link = this.toBroker;
    const ack = link.remote('acks', 3 * odds, consumer.ack.bind(consumer));
    const changes: Partial<QueueConsumer> = {
      fetch: link.remote('fetches', odds, (max, waitMs) => consumer.fetch(max, waitMs)),
      inFlight: link.remote('counts', odds, () => consumer.inFlight()),
      nak: link.remote('hands back', odds, consumer.nak.bind(consumer)),
      ack: (deliveries) => {
        if (scheduler.nowMs > this.#leasedAtMs + QUEUE_LEASE_MS)
          world.violations.add(`BRK-5: ${this.process.name} acks although it knows that its lease is over`);
        return ack(deliveries);
      },
      deadLetter: link.remote('parks', 6 * odds, (delivery, reason) =>
        consumer.deadLetter(delivery, reason).finally(() => world.check(({ name }) => name === delivery.topic.table)),
      ),
      // Requests that are on their way still arrive.
      close: async () => {},
    };
    return overriding(consumer, changes);
  }
}

const FLAW = new Fault('invalid', 'the event is flawed');
