import { createHash } from 'node:crypto';
import { type NotificationWatch, canNotify } from '../port.ts';
import type { Link, NatsSession } from './connect.ts';
import { throwFault } from './errors.ts';
import type { NatsNames } from './topology.ts';

/** Bytes that may wait for the end of a turn, or for a server that does not read; more is dropped. */
const PENDING_BYTES_MAX = 1024 * 1024;
/** The servers of a cluster tell each other about a new listener, and do not report when all of them know it. */
const CLUSTER_SETTLES_MS = 100;

interface Notification {
  readonly subject: string;
  readonly payload: string;
}

/**
 * Notifications between processes, sent once and not stored. The connection does not echo, so that no process receives
 * its own.
 */
export class Notifications {
  readonly #link: Link;
  readonly #names: NatsNames;
  /** The notifications of this turn, in order and without repeats. */
  readonly #pending = new Map<string, Notification>();
  #pendingBytes = 0;

  constructor({ link, names }: NatsSession) {
    this.#link = link;
    this.#names = names;
  }

  notify(topic: string, detail: string): void {
    if (!this.#link.isConnected || !canNotify(topic, detail)) return;
    const payload = JSON.stringify([topic, detail]);
    if (this.#pending.has(payload) || this.#pendingBytes + payload.length > PENDING_BYTES_MAX) return;
    if (this.#pending.size === 0) void this.#sendAfterThisTurn();
    this.#pending.set(payload, { subject: this.#subjectOf(topic), payload });
    this.#pendingBytes += payload.length;
  }

  async onNotify(topic: string, listener: (detail: string) => void): Promise<NotificationWatch> {
    this.#link.checkOpen();
    const subscription = this.#link.connection.subscribe(this.#subjectOf(topic), {
      callback: (error, message) => {
        const detail = error ? undefined : detailOf(message.data, topic);
        if (detail !== undefined) listener(detail);
      },
    });
    await this.#link.flush().catch(throwFault);
    if (this.#link.isCluster) await this.#link.sleeper.sleep(CLUSTER_SETTLES_MS);
    return {
      close: async () => {
        if (!this.#link.isClosed) subscription.unsubscribe();
      },
    };
  }

  /** A hash, because a topic may be longer than a subject can be. */
  #subjectOf(topic: string): string {
    return this.#names.notifySubject(createHash('sha256').update(topic).digest('hex').slice(0, 32));
  }

  async #sendAfterThisTurn(): Promise<void> {
    await this.#link.sleeper.sleep(0);
    const sending = [...this.#pending.values()];
    const bytes = this.#pendingBytes;
    this.#pending.clear();
    // Without a connection the client would keep them for the next one, without a bound.
    if (this.#link.isConnected) {
      for (const { subject, payload } of sending) this.#link.connection.publish(subject, payload);
      await this.#link.flush().catch(() => {});
    }
    this.#pendingBytes -= bytes;
  }
}

/** Undefined for another topic with the same hash, and for data that other software sent. */
function detailOf(data: Uint8Array, topic: string): string | undefined {
  try {
    const [sentTopic, detail] = JSON.parse(Buffer.from(data).toString()) as unknown[];
    return sentTopic === topic && typeof detail === 'string' ? detail : undefined;
  } catch {
    return undefined;
  }
}
