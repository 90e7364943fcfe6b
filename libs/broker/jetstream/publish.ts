import { type Clock, Fault } from '@tidemark/kernel';
import {
  type JetStreamClient,
  type JetStreamPublishOptions,
  type MsgHdrs,
  type PubAck,
  type StreamInfo,
  headers,
} from 'nats';
import { type PublishOptions, type PublishOutcome, type Topic, tooLarge } from '../port.ts';
import type { Session } from './connect.ts';
import { IdNotSettled, isNoResponders, isNotSettled, outcomeOf } from './errors.ts';
import type { Queues } from './queues.ts';
import type { Trimmer } from './trim.ts';

/** Reserved for the headers of a message: the body limit is the server's limit minus this. */
export const HEADER_BYTES_MAX = 8192;
const KEY_LENGTH_MAX = 2048;
/** What a message takes in the server's file besides its strings, rounded up. */
const STORED_OVERHEAD_BYTES = 128;
/** After so many attempts, about a second, an id without an outcome is freed: a copy in flight settles sooner, and a change of leader delays everybody. */
const NOT_SETTLED_MAX = 4;
/** One change of leader frees every id that the old leader had recorded in vain. */
const STEPDOWN_EVERY_MS = 5000;

interface Message {
  readonly tenant: string;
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

const FULL: PublishOutcome = { kind: 'full', detail: 'the queue is full' };

class NoQueue extends Error {}

/** Stores messages under ids, so that a message is stored once however often it is sent. */
export class Publisher {
  readonly #session: Session;
  readonly #queues: Queues;
  readonly #trimmer: Trimmer;
  readonly #bodyBytesMax: number;
  readonly #rooms: Rooms;
  readonly #steppedDownAtMs = new Map<string, number>();

  constructor(session: Session, queues: Queues, trimmer: Trimmer, bodyBytesMax: number) {
    this.#session = session;
    this.#queues = queues;
    this.#trimmer = trimmer;
    this.#bodyBytesMax = bodyBytesMax;
    this.#rooms = new Rooms(queues, trimmer, session.clock);
  }

  async publish(topic: Topic, body: Uint8Array, options: PublishOptions): Promise<PublishOutcome> {
    const { tenant } = topic;
    const subject = this.#session.names.queueSubject(topic);
    const message = { tenant, subject, body, id: this.#idOf(options), earlier: options.earlier };
    const refused = tooLarge(body, this.#currentBodyBytesMax());
    if (refused) return refused;
    const outcome = await this.#rooms.admit(tenant, storedBytes(message), () => this.#send(message));
    if (outcome !== null && (outcome.kind !== 'full' || this.#rooms.areGuarded(tenant))) return outcome;
    // A full queue still reports a repeat as a duplicate, and only the server recognises it.
    if (outcome === null) return message.id.random ? FULL : this.#send(message);
    return (await this.#trimmer.makeRoom(tenant)) ? this.#send(message) : outcome;
  }

  /** Called when the budget of a queue, or the queue itself, may have changed. */
  forgetRoom(tenant: string): void {
    this.#rooms.forget(tenant);
  }

  async #send(message: Message): Promise<PublishOutcome> {
    let [sends, notSettled] = [0, 0];
    const attempt = async () => {
      sends++;
      try {
        return await this.#attempt(message);
      } catch (thrown) {
        if (isNotSettled(thrown) && ++notSettled % NOT_SETTLED_MAX === 0) await this.#freeId(message);
        throw thrown;
      }
    };
    try {
      const { seq, duplicate } = await this.#session.link.retry(attempt, this.#session.patienceMs, message.earlier);
      // A duplicate of a random id is a copy that we sent before.
      const kind = duplicate && !message.id.random ? 'duplicate' : 'stored';
      return { kind, seq: await this.#queues.seqOf(message.tenant, seq, duplicate) };
    } catch (thrown) {
      if (thrown instanceof NoQueue) return { kind: 'full', detail: thrown.message };
      return outcomeOf(thrown, sends);
    }
  }

  async #attempt({ tenant, subject, body, id }: Message): Promise<PubAck> {
    const { client, names, timeoutMs } = this.#session;
    const expect = { streamName: names.queueStream(tenant) };
    const options = { expect, msgID: id.text, headers: headersOf(id), timeout: timeoutMs };
    try {
      return await sendOnce(client, subject, body, options);
    } catch (thrown) {
      if (isNoResponders(thrown) && (await this.#isGone(tenant))) throw new NoQueue(`tenant ${tenant} has no queue`);
      throw thrown;
    }
  }

  /** Without responders the queue is either gone or has no leader at the moment. A deleted one is created again. */
  async #isGone(tenant: string): Promise<boolean> {
    try {
      return !(await this.#queues.find(tenant)) && !(await this.#queues.reopen(tenant));
    } catch {
      return false;
    }
  }

  /** An id that stays without an outcome belongs to a refused message; it can be used again under another leader. */
  async #freeId(message: Message): Promise<void> {
    if (await this.#changeLeader(message.tenant, storedBytes(message)).catch(() => false)) return;
    throw new Fault('unavailable', 'the idempotency key was refused before and cannot be used yet');
  }

  /**
   * Makes a replicated queue change its leader. A 2.10 leader records the id of a message before it finds the queue full, and from then on, for
   * the whole duplicate window, it takes every repeat for a duplicate of nothing. Only that leader has the record; the next one knows
   * what is stored. False if it would not help: the queue has no room for so many bytes, or we lack the right to ask.
   */
  async #changeLeader(tenant: string, bytes: number): Promise<boolean> {
    const queue = await this.#queues.find(tenant);
    if (!queue || queue.info.config.max_bytes - queue.info.state.bytes < bytes) return false;
    const nowMs = this.#session.clock.monotonic();
    if (nowMs < (this.#steppedDownAtMs.get(tenant) ?? -Infinity) + STEPDOWN_EVERY_MS) return true;
    this.#steppedDownAtMs.set(tenant, nowMs);
    const { link, timeoutMs } = this.#session;
    const subject = `$JS.API.STREAM.LEADER.STEPDOWN.${queue.stream}`;
    const answer = await link.connection.request(subject, '', { timeout: timeoutMs });
    return answer.json<{ success?: boolean }>().success === true;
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

function storedBytes({ tenant, subject, body, id }: Message): number {
  return STORED_OVERHEAD_BYTES + subject.length + 3 * tenant.length + id.text.length + body.byteLength;
}

/** A queue that was found full counts as full until then, unless this process acked something. */
const FULL_RECHECK_MS = 50;

/**
 * Checks for room before it is needed, in replicated queues: there a message that is refused as full uses up its id (see `#changeLeader`). Each
 * process remembers how much room it saw last, spends half of it, and then checks again; near the end it checks for every message.
 */
class Rooms {
  readonly #queues: Queues;
  readonly #trimmer: Trimmer;
  readonly #clock: Clock;
  readonly #tenants = new Map<string, Room>();

  constructor(queues: Queues, trimmer: Trimmer, clock: Clock) {
    this.#queues = queues;
    this.#trimmer = trimmer;
    this.#clock = clock;
  }

  /** Sends if there is room, at once or after those that came before; null if there is none. */
  async admit<T>(tenant: string, bytes: number, send: () => Promise<T>): Promise<T | null> {
    const room = this.#of(tenant);
    if (room.waiting === 0 && room.spend(bytes)) return send();
    room.waiting++;
    const turn = room.last.then(async () => {
      // If the check fails, the message is sent, and the server decides.
      const sent = (await this.#check(tenant, room, bytes).catch(() => true)) ? { promise: send() } : null;
      room.waiting--;
      return sent;
    });
    room.last = turn;
    const sent = await turn;
    return sent && sent.promise;
  }

  /** Whether messages of the tenant are sent only if there is room. */
  areGuarded(tenant: string): boolean {
    return this.#of(tenant).isBounded;
  }

  forget(tenant: string): void {
    this.#tenants.delete(tenant);
  }

  async #check(tenant: string, room: Room, bytes: number): Promise<boolean> {
    if (room.spend(bytes)) return true;
    const acks = this.#trimmer.acksOf(tenant);
    if (room.fullAtAcks === acks && this.#clock.monotonic() < room.fullUntilMs) return false;
    for (let checks = 0; checks < 2; checks++) {
      if (checks > 0 && !(await this.#trimmer.makeRoom(tenant))) break;
      const queue = await this.#queues.find(tenant);
      // A missing queue is reported by the send.
      if (!queue || room.found(queue.info, bytes)) return true;
    }
    room.fullAtAcks = acks;
    room.fullUntilMs = this.#clock.monotonic() + FULL_RECHECK_MS;
    return false;
  }

  #of(tenant: string): Room {
    const known = this.#tenants.get(tenant) ?? new Room();
    this.#tenants.set(tenant, known);
    return known;
  }
}

/** What one process knows about the room in a tenant's queue. */
class Room {
  waiting = 0;
  last: Promise<unknown> = Promise.resolve();
  fullAtAcks = -1;
  fullUntilMs = -Infinity;
  /** May be sent before the next check. */
  #bytes = 0;

  get isBounded(): boolean {
    return this.#bytes !== Infinity;
  }

  spend(bytes: number): boolean {
    if (bytes > this.#bytes) return false;
    this.#bytes -= bytes;
    return true;
  }

  /** Whether a message of that size fits; then its bytes are spent. */
  found({ config, state }: StreamInfo, bytes: number): boolean {
    const left = config.max_bytes - state.bytes;
    // A single server refuses correctly and records no id.
    this.#bytes = config.num_replicas > 1 && config.max_bytes > 0 ? Math.max(0, left / 2 - bytes) : Infinity;
    return !this.isBounded || left >= bytes;
  }
}

/** Sends under an id. An ack without a seq decides nothing: if it were taken for a duplicate, the message would be lost. */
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
/** Marks an id that is no idempotency key. */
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

/** Text as the value of a header: percent-encodes everything but printable ASCII. Letters, digits and most signs stay as they are. */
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
