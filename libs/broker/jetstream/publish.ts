import { Fault } from '@tidemark/kernel';
import { type JetStreamClient, type JetStreamPublishOptions, type MsgHdrs, type PubAck, headers } from 'nats';
import { type PublishOptions, type PublishOutcome, type Topic, tooLarge } from '../port.ts';
import type { NatsSession } from './connect.ts';
import { IdNotSettled, isNoResponders, outcomeOf } from './errors.ts';
import type { Queues } from './queues.ts';
import type { Trimmer } from './trim.ts';

/** Reserved for the headers of a message: the body limit is the server's limit minus this. */
export const HEADER_BYTES_MAX = 8192;
const KEY_LENGTH_MAX = 2048;

interface Message {
  readonly queueName: string;
  readonly subject: string;
  readonly body: Uint8Array;
  readonly id: MessageId;
  readonly earlier: PublishOptions['earlier'];
}

/** The id by which the server recognises a repeat. */
interface MessageId {
  readonly text: string;
  /** Random, for a message without an idempotency key: so our own repeats are recognised. */
  readonly random: boolean;
}

class NoQueue extends Error {}

/** Stores messages under ids, so that a message is stored once however often it is sent. */
export class Publisher {
  readonly #session: NatsSession;
  readonly #queues: Queues;
  readonly #trimmer: Trimmer;
  readonly #bodyBytesMax: number;

  constructor(session: NatsSession, queues: Queues, trimmer: Trimmer, bodyBytesMax: number) {
    this.#session = session;
    this.#queues = queues;
    this.#trimmer = trimmer;
    this.#bodyBytesMax = bodyBytesMax;
  }

  async publish(topic: Topic, body: Uint8Array, options: PublishOptions): Promise<PublishOutcome> {
    const { queueName } = topic;
    const subject = this.#session.names.queueSubject(topic);
    const message = { queueName, subject, body, id: this.#idOf(options), earlier: options.earlier };
    const refused = tooLarge(body, this.#currentBodyBytesMax());
    if (refused) return refused;
    const outcome = await this.#send(message);
    if (outcome.kind !== 'full') return outcome;
    return (await this.#trimmer.makeRoom(queueName)) ? this.#send(message) : outcome;
  }

  async #send(message: Message): Promise<PublishOutcome> {
    const before = this.#queues.progressOf(message.queueName);
    let sends = 0;
    const attempt = () => {
      sends++;
      return this.#attempt(message);
    };
    try {
      const ack = await this.#session.link.retry(attempt, this.#session.patienceMs, message.earlier);
      // A duplicate of a random id is a copy that we sent before.
      const kind = ack.duplicate && !message.id.random ? 'duplicate' : 'stored';
      return { kind, seq: await this.#queues.seqOf(message.queueName, before, ack) };
    } catch (thrown) {
      if (thrown instanceof NoQueue) return { kind: 'full', detail: thrown.message };
      return outcomeOf(thrown, sends);
    }
  }

  async #attempt({ queueName, subject, body, id }: Message): Promise<PubAck> {
    const { client, names, timeoutMs } = this.#session;
    const expect = { streamName: names.queueStream(queueName) };
    const options = { expect, msgID: id.text, headers: headersOf(id), timeout: timeoutMs };
    try {
      return await sendOnce(client, subject, body, options);
    } catch (thrown) {
      if (isNoResponders(thrown) && (await this.#isGone(queueName)))
        throw new NoQueue(`tenant ${queueName} has no queue`);
      throw thrown;
    }
  }

  /** Without responders the queue is either gone or has no leader at the moment. A deleted one is created again. */
  async #isGone(queueName: string): Promise<boolean> {
    try {
      return !(await this.#queues.find(queueName)) && !(await this.#queues.reopen(queueName));
    } catch {
      return false;
    }
  }

  /** The server's limit may change at a reconnect. */
  #currentBodyBytesMax(): number {
    const { info } = this.#session.link.connection;
    return Math.min(this.#bodyBytesMax, (info?.max_payload ?? Infinity) - HEADER_BYTES_MAX);
  }

  #idOf({ idempotencyKey: key }: PublishOptions): MessageId {
    if (key === undefined) return { text: Buffer.from(this.#session.random.bytes(16)).toString('hex'), random: true };
    const text = escapeKey(key);
    if (text.length > KEY_LENGTH_MAX)
      throw new Fault(
        'invalid',
        `escaped idempotency key has ${text.length} characters, the maximum is ${KEY_LENGTH_MAX}`,
      );
    return { text, random: false };
  }
}

/**
 * Sends under an id. An ack without a seq decides nothing: a 2.10 cluster answers so while the first copy is in flight,
 * and after it has refused that copy. If it were taken for a duplicate, the message would be lost.
 */
export async function sendOnce(
  client: JetStreamClient,
  subject: string,
  body: Uint8Array,
  options: Partial<JetStreamPublishOptions>,
): Promise<PubAck> {
  const ack = await client.publish(subject, body, options);
  if (ack.seq === 0) throw new IdNotSettled();
  return ack;
}

/** The server's header for the id by which it drops repeats. */
const ID_HEADER = 'Nats-Msg-Id';
/** Marks an id that is not an idempotency key. */
const KEYLESS_HEADER = 'Tidemark-Keyless';

function headersOf({ random }: MessageId): MsgHdrs {
  const own = headers();
  if (random) own.set(KEYLESS_HEADER, '1');
  return own;
}

/** The idempotency key that a message was published with. */
export function keyOf(headers: MsgHdrs | undefined): string | null {
  if (!headers || headers.has(KEYLESS_HEADER) || !headers.has(ID_HEADER)) return null;
  return unescapeKey(headers.get(ID_HEADER));
}

/**
 * Text as the value of a header: percent-encodes everything but printable ASCII. Letters, digits and most signs stay as
 * they are.
 */
export function escapeKey(key: string): string {
  return key.replace(/[^\x21-\x24\x26-\x7e]/gu, encodeURIComponent);
}

/** A value that other software wrote, and that is not percent-encoded, is returned as it is. */
export function unescapeKey(value: string): string {
  try {
    return decodeURIComponent(value);
  } catch {
    return value;
  }
}
