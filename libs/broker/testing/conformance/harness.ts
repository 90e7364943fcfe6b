import { deepEqual, equal, fail, ok } from 'node:assert/strict';
import type { ConformanceCase } from '@tidemark/kernel/testing';
import type { Broker, QueueConsumer, Delivery, PublishOutcome } from '../../port.ts';
import { type HarnessTime, LONG_MS } from './timers.ts';

/** An empty broker. The runner closes what a case leaves open. */
export interface BrokerHarness extends HarnessTime {
  /** Another process on the same queues. In real time its duplicate window outlasts the test, unless one is given. */
  open(options?: { readonly duplicateWindowMs?: number }): Promise<Broker>;
}

export type BrokerCase = ConformanceCase<BrokerHarness>;

export const TENANT = 'acme';
export const TOPIC = { queueName: TENANT, table: 'clicks' };
export const QUEUE_BYTES = 1_000_000n;

export interface Started {
  readonly broker: Broker;
  readonly worker: QueueConsumer;
}

/** A broker with one queue and a consumer that exists from the start. */
export async function start(harness: BrokerHarness, bytesMax = QUEUE_BYTES, tenant = TENANT): Promise<Started> {
  const broker = await harness.open();
  await broker.openQueue(tenant, bytesMax);
  return { broker, worker: await join(broker, 'worker', tenant) };
}

/** Unless an ack wait is given, a delivery comes again only after a nak. */
export function join(broker: Broker, name = 'worker', tenant = TENANT, ackWaitMs = LONG_MS): Promise<QueueConsumer> {
  return broker.consume(tenant, { name, ackWaitMs });
}

export function publish(broker: Broker, text: string, idempotencyKey?: string, topic = TOPIC): Promise<PublishOutcome> {
  return broker.publish(topic, Buffer.from(text), idempotencyKey === undefined ? {} : { idempotencyKey });
}

export async function store(broker: Broker, text: string, idempotencyKey?: string, topic = TOPIC): Promise<bigint> {
  const outcome = await publish(broker, text, idempotencyKey, topic);
  ok(outcome.kind === 'stored', `${text} is stored, not ${outcome.kind}`);
  return outcome.seq;
}

export async function expectKind(kind: PublishOutcome['kind'], publishing: Promise<PublishOutcome>): Promise<void> {
  equal((await publishing).kind, kind);
}

/** What can be fetched without waiting. */
export function take(consumer: QueueConsumer, max = 1000): Promise<readonly Delivery[]> {
  return consumer.fetch(max, 0);
}

export async function takeOne(consumer: QueueConsumer): Promise<Delivery> {
  const [delivery, ...more] = await take(consumer);
  ok(delivery && more.length === 0, 'exactly one delivery');
  return delivery;
}

export function textOf({ body }: { readonly body: Uint8Array }): string {
  return Buffer.from(body).toString();
}

export function textsOf(deliveries: readonly Delivery[]): string[] {
  return deliveries.map(textOf);
}

/** Acks all that can be fetched now; their bodies in queue order. */
export async function drain(worker: QueueConsumer): Promise<string[]> {
  const texts: string[] = [];
  for (;;) {
    const deliveries = await worker.fetch(1000, 0);
    if (deliveries.length === 0) return texts;
    await worker.ack(deliveries);
    texts.push(...textsOf(deliveries));
  }
}

/** Compares in any order: one case of its own checks the order. */
export function expectTexts(deliveries: readonly Delivery[], ...texts: readonly string[]): void {
  deepEqual(deliveries.map(textOf).sort(), [...texts].sort());
}

/** Publishes messages of a kilobyte until the queue is full. */
export async function fill(broker: Broker): Promise<string[]> {
  const stored: string[] = [];
  while (stored.length < 100) {
    const text = `${stored.length} `.padEnd(1000, '.');
    const { kind } = await publish(broker, text);
    if (kind !== 'stored') {
      equal(kind, 'full');
      return stored;
    }
    stored.push(text);
  }
  return fail('the queue never gets full');
}
