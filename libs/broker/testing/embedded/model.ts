/** Makes the same random calls to the model and to the file, and compares the answers. */
import { deepStrictEqual } from 'node:assert';
import { SeededRandom } from '@tidemark/kernel/testing';
import { MemoryBroker, MemoryQueues } from '../index.ts';
import type { Broker, QueueConsumer, Delivery, PublishOutcome } from '../../port.ts';
import { ACK_WAIT_MS, type SpecQueue, TENANT, TOPIC } from './queue.ts';

const STEPS = 120;
const NAMES = ['worker', 'audit', 'late'];
const OPTIONS = { duplicateWindowMs: 20_000 };

export async function compareWithModel(queue: SpecQueue, seed: number): Promise<void> {
  const { time } = queue;
  const shared = new MemoryQueues(time);
  const model = new Side(async () => new MemoryBroker({ clock: time, sleeper: time, ...OPTIONS }, shared));
  const file = new Side(() => queue.open(OPTIONS));
  const random = new SeededRandom(seed);
  for (let step = 0; step < STEPS; step++) {
    const act = anAct(random, step);
    const [expected, answer] = [await act(model), await act(file)];
    deepStrictEqual({ step, answer }, { step, answer: expected });
    if (random.fraction() < 0.2) await queue.pass(Math.floor(random.fraction() * 20_000));
  }
}

type Act = (side: Side) => Promise<unknown>;

/** Draws all random numbers first, so that both sides do the same. */
function anAct(random: SeededRandom, step: number): Act {
  const kind = random.fraction();
  const at = Math.floor(random.fraction() * 2);
  const name = NAMES[Math.floor(random.fraction() * (step < STEPS / 2 ? 1 : NAMES.length))]!;
  const amount = 1 + Math.floor(random.fraction() * 6);
  const draw = Math.floor(random.fraction() * 1e9);
  if (kind < 0.35) return (side) => publish(side, at, amount, new SeededRandom(draw));
  if (kind < 0.4) return (side) => fetchAndNak(side, at, name, amount);
  if (kind < 0.6) return async (side) => side.fetched(name, await (await side.consumer(at, name)).fetch(amount, 0));
  if (kind < 0.75) return async (side) => (await side.consumer(at, name)).ack(side.some(name, new SeededRandom(draw)));
  if (kind < 0.82) return async (side) => (await side.consumer(at, name)).pending();
  if (kind < 0.9) return async (side) => (await side.broker(at)).stats(TENANT);
  if (kind < 0.95) return async (side) => (await side.broker(at)).openQueue(TENANT, BigInt(amount) * 5000n);
  return (side) => side.restart();
}

async function fetchAndNak(side: Side, at: number, name: string, amount: number): Promise<unknown[]> {
  const consumer = await side.consumer(at, name);
  const deliveries = await consumer.fetch(amount, 0);
  await consumer.nak(deliveries.slice(1), amount * 1000);
  return side.fetched(name, deliveries);
}

async function publish(side: Side, at: number, amount: number, random: SeededRandom): Promise<string[]> {
  const broker = await side.broker(at);
  const publishing = Array.from({ length: amount }, () => {
    const body = Buffer.alloc(Math.floor(random.fraction() * 1500));
    const key = random.fraction() < 0.7 ? { idempotencyKey: `key ${Math.floor(random.fraction() * 30)}` } : {};
    return broker.publish(TOPIC, body, key);
  });
  return (await Promise.all(publishing)).map((outcome) => side.nameOf(outcome));
}

/** One of the two brokers. Seqs are compared by their order of appearance, because they start at different numbers. */
class Side {
  readonly #open: () => Promise<Broker>;
  #brokers: Broker[] = [];
  readonly #consumers = new Map<string, QueueConsumer>();
  readonly #places = new Map<bigint, number>();
  readonly #fetched = new Map<string, Delivery[]>();

  constructor(open: () => Promise<Broker>) {
    this.#open = open;
  }

  async broker(at: number): Promise<Broker> {
    while (this.#brokers.length <= at) this.#brokers.push(await this.#open());
    const broker = this.#brokers[at]!;
    if ((await broker.queues()).length === 0) await broker.openQueue(TENANT, 20_000n);
    return broker;
  }

  async consumer(at: number, name: string): Promise<QueueConsumer> {
    const known = this.#consumers.get(`${at} ${name}`);
    const consumer = known ?? (await (await this.broker(at)).consume(TENANT, { name, ackWaitMs: ACK_WAIT_MS }));
    this.#consumers.set(`${at} ${name}`, consumer);
    return consumer;
  }

  place(seq: bigint): number {
    if (!this.#places.has(seq)) this.#places.set(seq, this.#places.size);
    return this.#places.get(seq)!;
  }

  nameOf(outcome: PublishOutcome): string {
    return 'seq' in outcome ? `${outcome.kind} ${this.place(outcome.seq)}` : outcome.kind;
  }

  fetched(name: string, deliveries: readonly Delivery[]): unknown[] {
    this.#fetched.set(name, [...(this.#fetched.get(name) ?? []), ...deliveries]);
    return deliveries.map(({ seq, attempt, idempotencyKey, body }) => [
      this.place(seq),
      attempt,
      idempotencyKey,
      body.length,
    ]);
  }

  /** A random part of all that was ever fetched under a name, by any process. */
  some(name: string, random: SeededRandom): Delivery[] {
    return (this.#fetched.get(name) ?? []).filter(() => random.fraction() < 0.3);
  }

  async restart(): Promise<void> {
    for (const broker of this.#brokers) await broker.close();
    this.#brokers = [];
    this.#consumers.clear();
  }
}
