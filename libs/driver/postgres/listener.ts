import { createHash } from 'node:crypto';
import { type Random, type Sleeper, backoffMs } from '@tidemark/kernel';
import type { Client } from 'pg';
import type { PostgresConnection } from './connection.ts';
import { mapFullServer } from './errors.ts';

export interface ListenOptions {
  readonly connection: PostgresConnection;
  /** At most 63 bytes of lower-case letters, digits and underscores. */
  readonly channel: string;
  readonly sleeper: Sleeper;
  readonly random: Random;
  /** Hears what is sent to the channel; must not throw. */
  onPayload(payload: string): void;
  /** Called when a broken connection listens again: notifications in between were lost. */
  onReconnect(): void;
}

/** How long a notification may take from the pool to the listening connection. */
const PROBE_MS_MAX = 5000;
const RECONNECT = { baseMs: 100, ceilingMs: 10_000 };

/** Listens to a channel on a connection outside the pool, and reconnects when it breaks. */
export class PostgresListener {
  readonly #options: ListenOptions;
  readonly #closed = new AbortController();
  #client: Client | undefined;

  constructor(options: ListenOptions) {
    this.#options = options;
  }

  /**
   * False when notifications do not arrive, as through a pooler in transaction mode. It is closed then, and when this
   * throws.
   */
  async start(): Promise<boolean> {
    let isHeard = false;
    try {
      isHeard = await this.#listen();
    } finally {
      if (!isHeard) await this.close();
    }
    return isHeard;
  }

  async close(): Promise<void> {
    this.#closed.abort();
    const client = this.#client;
    this.#client = undefined;
    await client?.end().catch(() => {});
  }

  /**
   * Connects, and listens to the channel if the probe arrives. Returns whether it listens, and leaves no connection
   * otherwise.
   */
  async #listen(): Promise<boolean> {
    const { channel, connection, onPayload } = this.#options;
    const client = new connection.pool.Client();
    this.#client = client;
    client.on('notification', ({ channel: from, payload = '' }) => {
      if (from === channel) onPayload(payload);
    });
    client.on('error', () => {});
    const ended = new Promise<void>((resolve) => client.once('end', resolve));
    let isListening = false;
    try {
      await client.connect();
      await connection.pool.prepare(client);
      if (!(await this.#probe(client))) return false;
      await client.query(`LISTEN ${channel}`);
      isListening = !this.#closed.signal.aborted;
    } catch (thrown) {
      throw mapFullServer(thrown, connection.where) ?? thrown;
    } finally {
      if (!isListening) {
        this.#client = undefined;
        // This is not awaited, because the server may not respond.
        void client.end().catch(() => {});
      }
    }
    // Reconnecting is only set up here, because the caller retries if anything above throws.
    void ended.then(() => void (this.#client === client && this.#reconnect()));
    return isListening;
  }

  /**
   * Returns whether a notification that is sent through the pool reaches the client. The probe has a channel of its
   * own, because a pooler leaves the LISTEN in one of its sessions, and logs a warning for each notification there.
   */
  async #probe(client: Client): Promise<boolean> {
    const { connection, random } = this.#options;
    const probeChannel = `tidemark_probe_${Buffer.from(random.bytes(8)).toString('hex')}`;
    const arrived = new Promise<void>((resolve) => {
      client.on('notification', ({ channel }) => {
        if (channel === probeChannel) resolve();
      });
    });
    await client.query(`LISTEN ${probeChannel}`);
    await connection.read({ text: `SELECT pg_notify($1, '')`, values: [probeChannel] });
    return this.#inTime(arrived);
  }

  async #inTime(arrived: Promise<void>): Promise<boolean> {
    const done = new AbortController();
    const late = this.#options.sleeper.sleep(PROBE_MS_MAX, AbortSignal.any([done.signal, this.#closed.signal]));
    const result = await Promise.race([arrived.then(() => true), late.then(() => false)]);
    done.abort();
    return result;
  }

  async #reconnect(): Promise<void> {
    const { sleeper, random, onReconnect } = this.#options;
    const { signal } = this.#closed;
    for (let attempt = 0; !signal.aborted; attempt++) {
      await sleeper.sleep(backoffMs(attempt, RECONNECT, random), signal);
      if (signal.aborted) return;
      try {
        if (await this.#listen()) return onReconnect();
      } catch {
        // The loop makes the next attempt.
      }
    }
  }
}

const NOTIFY = `SELECT pg_notify($1, payload) FROM unnest($2::text[]) WITH ORDINALITY AS sent (payload, nth) ORDER BY nth`;

/**
 * Sends notifications, in the order of the calls and one statement at a time for all that have come up meanwhile. Best
 * effort.
 *
 * Call it after the commit that it tells of, not in that transaction: Postgres commits one notifying transaction at a
 * time in the whole database, and waits for the disk meanwhile, so writes could no longer share a sync.
 */
export class Notifier {
  readonly #connection: PostgresConnection;
  readonly #channel: string;
  #waiting = new Set<string>();
  #isSending = false;

  constructor(connection: PostgresConnection, channel: string) {
    this.#connection = connection;
    this.#channel = channel;
  }

  /** A payload of less than 8000 bytes without NUL. What is sent already and waits is not sent twice. */
  notify(payload: string): void {
    this.#waiting.add(payload);
    if (!this.#isSending) void this.#send();
  }

  async #send(): Promise<void> {
    this.#isSending = true;
    while (this.#waiting.size > 0) {
      const payloads = [...this.#waiting];
      this.#waiting = new Set();
      const statement = { text: NOTIFY, name: 'tidemark_notify', values: [this.#channel, payloads] };
      await this.#connection.read(statement).catch(() => {});
    }
    this.#isSending = false;
  }
}

/**
 * Schemas share the notifications of their database, so each has a channel of its own: the one in which the table is.
 */
export async function channelOf(connection: PostgresConnection, table: string): Promise<string> {
  const text = `SELECT relnamespace::regnamespace::text FROM pg_class WHERE oid = to_regclass($1)`;
  const [row] = await connection.read<[string]>({ text, values: [table] });
  return `tidemark_${createHash('sha256')
    .update(row?.[0] ?? '')
    .digest('hex')
    .slice(0, 32)}`;
}
