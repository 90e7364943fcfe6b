/** Shared by the specs of this folder: brokers on a real server, with a prefix of their own, in real time. */
import { randomBytes } from 'node:crypto';
import { setTimeout as wait } from 'node:timers/promises';
import { until } from '@tidemark/kernel/testing';
import { connect } from 'nats';
import { drain, publish, TENANT, textsOf, TOPIC } from '../conformance/harness.ts';
import { LONG_MS } from '../conformance/timers.ts';
import type { Broker, PublishOutcome } from '../../port.ts';
import { chance, realTime } from '../real-time.ts';
import type { BrokerHarness } from '../index.ts';
import { isNoResponders } from '../../jetstream/errors.ts';
import { type JetStreamBrokerOptions, connectJetStreamBroker } from '../../jetstream/index.ts';
import { keyOf } from '../../jetstream/publish.ts';
import { baseOf } from '../../jetstream/queues.ts';

export { drain, LONG_MS, publish, TENANT, textsOf, TOPIC };

/** Longer than in production, so that a slow machine is not taken for a lost answer. */
const LONG_TIMEOUTS = { connectTimeoutMs: 20_000, timeoutMs: 20_000, patienceMs: 40_000 };

export interface Logged {
  readonly message: string;
  readonly fields: object;
}

/** Opens brokers on one server; `end` closes what is open. */
export class SpecBroker implements BrokerHarness {
  readonly isRealTime = true;
  readonly prefix = `t${randomBytes(6).toString('hex')}`;
  readonly log: Logged[] = [];
  readonly #servers: string | readonly string[];
  readonly #options: Partial<JetStreamBrokerOptions>;
  readonly #opened: Broker[] = [];

  constructor(servers: string | readonly string[], options: Partial<JetStreamBrokerOptions> = {}) {
    this.#servers = servers;
    this.#options = options;
  }

  open(options: Partial<JetStreamBrokerOptions> = {}): Promise<Broker> {
    return this.#connect({ reconnectWaitMs: 100, ...LONG_TIMEOUTS, ...this.#options, ...options });
  }

  /** With the timeouts of production. */
  openWithDefaults(servers: string): Promise<Broker> {
    return this.#connect({ ...this.#options, servers });
  }

  async #connect(options: Partial<JetStreamBrokerOptions>): Promise<Broker> {
    const note = (fields: object, message: string) => void this.log.push({ message, fields });
    const broker = await connectJetStreamBroker({
      servers: this.#servers,
      prefix: this.prefix,
      clock: realTime,
      sleeper: realTime,
      random: chance,
      log: { info: note, warn: note },
      ...options,
    });
    this.#opened.push(broker);
    return broker;
  }

  /** A broker with an open queue and its consumer. */
  async start(options: Partial<JetStreamBrokerOptions> = {}, bytesMax = 1n << 30n, ackWaitMs = LONG_MS) {
    const broker = await this.open(options);
    await broker.openQueue(TENANT, bytesMax);
    return { broker, worker: await broker.consume(TENANT, { name: 'worker', ackWaitMs }) };
  }

  hasLogged(message: string): boolean {
    return this.log.some((line) => line.message === message);
  }

  pass(ms: number): Promise<void> {
    return wait(ms);
  }

  async end(): Promise<void> {
    await Promise.all(this.#opened.map((broker) => broker.close()));
  }
}

/** Creates and deletes streams as an operator would. */
export async function operatorOf(servers: string | readonly string[]) {
  const connection = await connect({ servers: typeof servers === 'string' ? servers : [...servers] });
  const { streams, consumers } = await connection.jetstreamManager({ timeout: LONG_TIMEOUTS.timeoutMs });
  return { connection, streams, consumers, [Symbol.asyncDispose]: () => connection.close() };
}

export interface Stored {
  readonly seq: bigint;
  readonly key: string | null;
  readonly text: string;
}

/** Reads the queue's stream with a connection of its own: what is really stored, whatever the broker said. */
export async function storedIn(servers: string | readonly string[], stream: string): Promise<Stored[]> {
  let stored: Stored[] = [];
  await until(async () => {
    try {
      stored = await read(servers, stream);
      return true;
    } catch (thrown) {
      // The servers of a cluster learn of a new consumer a moment after it was created.
      if (isNoResponders(thrown)) return false;
      throw thrown;
    }
  });
  return stored;
}

async function read(servers: string | readonly string[], stream: string): Promise<Stored[]> {
  const connection = await connect({ servers: typeof servers === 'string' ? servers : [...servers] });
  try {
    const client = connection.jetstream({ timeout: LONG_TIMEOUTS.timeoutMs });
    const { state, created } = await (await client.jetstreamManager(false)).streams.info(stream);
    if (state.messages === 0) return [];
    const stored: Stored[] = [];
    const consumer = await client.consumers.get(stream);
    for await (const message of await consumer.fetch({ max_messages: state.messages, expires: 60_000 }))
      stored.push({ seq: baseOf(created) + BigInt(message.seq), key: keyOf(message.headers), text: message.string() });
    return stored;
  } finally {
    await connection.close();
  }
}

/** Publishes messages with keys, several at a time, each repeated until the answer is stored or duplicate. */
export class Publishing {
  readonly answered = new Map<string, bigint>();
  readonly kinds = new Map<PublishOutcome['kind'], number>();
  readonly #broker: Broker;
  readonly #events: { readonly after: number; readonly run: () => void }[] = [];

  constructor(broker: Broker) {
    this.#broker = broker;
  }

  /** Calls `run` once after that many answers. */
  after(responses: number, run: () => void): this {
    this.#events.push({ after: responses, run });
    return this;
  }

  async run(count: number, together = 16): Promise<void> {
    let next = 0;
    const publishOne = async () => {
      while (next < count) await this.#untilStored(`${next++}`);
    };
    await Promise.all(Array.from({ length: together }, publishOne));
  }

  async #untilStored(text: string): Promise<void> {
    for (;;) {
      const outcome = await this.#broker.publish(TOPIC, Buffer.from(text), { idempotencyKey: `key ${text}` });
      this.kinds.set(outcome.kind, (this.kinds.get(outcome.kind) ?? 0) + 1);
      if (outcome.kind === 'full' || outcome.kind === 'too_large')
        throw new Error(`${text} is refused: ${outcome.detail}`);
      if (outcome.kind !== 'stored' && outcome.kind !== 'duplicate') continue;
      this.answered.set(`key ${text}`, outcome.seq);
      for (const { after, run } of this.#events) if (after === this.answered.size) run();
      return;
    }
  }
}

/** Every answered key is stored once, with the seq of the answer. */
export function expectOnce(stored: readonly Stored[], acknowledged: ReadonlyMap<string, bigint>): void {
  expect(new Map(stored.map(({ key, seq }) => [key, seq]))).toEqual(acknowledged);
  expect(stored).toHaveLength(acknowledged.size);
}
