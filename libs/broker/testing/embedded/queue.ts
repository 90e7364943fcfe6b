/** Shared by the specs of this folder: brokers on one file in a temporary folder. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ManualTime, SeededRandom } from '@tidemark/kernel/testing';
import { drain, publish, TENANT, textsOf, TOPIC } from '../conformance/harness.ts';
import type { Broker, QueueConsumer, PublishOutcome } from '../../port.ts';
import { type BrokerHarness, passManualTime } from '../index.ts';
import { type EmbeddedBrokerOptions, connectEmbeddedBroker } from '../../embedded/index.ts';

export { drain, publish, TENANT, textsOf, TOPIC };
export const ACK_WAIT_MS = 30_000;
/** To connect, to accept, to read. */
const SOCKET_TURNS = 5;
/** Messages that the publishing process has in flight at the same time. */
export const WINDOW = 16;

/** Opens brokers on one file; `end` closes what is open and removes the folder. */
export class SpecQueue implements BrokerHarness {
  readonly isRealTime = false;
  readonly time = new ManualTime();
  readonly folder: string;
  readonly #opened: Broker[] = [];
  #opens = 0;

  private constructor(folder: string) {
    this.folder = folder;
  }

  static async make(): Promise<SpecQueue> {
    return new SpecQueue(await mkdtemp(join(tmpdir(), 'tidemark-queue-')));
  }

  get file(): string {
    return join(this.folder, 'queue.sqlite');
  }

  async open(options: Partial<EmbeddedBrokerOptions> = {}): Promise<Broker> {
    const { folder, time } = this;
    const random = new SeededRandom(this.#opens++);
    const broker = await connectEmbeddedBroker({ folder, clock: time, sleeper: time, random, ...options });
    this.#opened.push(broker);
    return broker;
  }

  /** A broker with an open queue and its consumer. */
  async start(
    options: Partial<EmbeddedBrokerOptions> = {},
    bytesMax = 1n << 30n,
  ): Promise<{ broker: Broker; worker: QueueConsumer }> {
    const broker = await this.open(options);
    await broker.openQueue(TENANT, bytesMax);
    return { broker, worker: await broker.consume(TENANT, { name: 'worker', ackWaitMs: ACK_WAIT_MS }) };
  }

  /** Also lets sockets be served, which takes turns of the event loop and no time. */
  async pass(ms: number): Promise<void> {
    for (let turn = 0; turn < SOCKET_TURNS; turn++) await new Promise(setImmediate);
    await passManualTime(this.time, ms);
  }

  async end(): Promise<void> {
    for (const broker of this.#opened) await broker.close();
    await rm(this.folder, { recursive: true, force: true });
  }
}

export function publishAll(broker: Broker, count: number, text = (n: number) => `${n}`): Promise<PublishOutcome[]> {
  return Promise.all(Array.from({ length: count }, (_, n) => publish(broker, text(n))));
}
