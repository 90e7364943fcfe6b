import type { PostgresConnection } from '@tidemark/driver/postgres';
import type { Clock, Sleeper } from '@tidemark/kernel';
import type { BacklogWatch } from '../port.ts';
import type { Notifications } from './notify.ts';
import { countOf, runsIn } from './places.ts';
import { WAITING } from './statements.ts';

export interface BacklogOptions {
  readonly connection: PostgresConnection;
  readonly notifications: Notifications;
  readonly clock: Clock;
  readonly sleeper: Sleeper;
  /** Aborts when the broker is closed. */
  readonly stopping: AbortSignal;
}

/** The pause between checks for new messages if no notifications arrive. It is longer when a check takes long. */
export const UNHEARD_LOOK_MS = 100;
const LOOK_PAUSE_FACTOR = 10;
const LOOK_PAUSE_MS_MAX = 1000;

type WaitingRow = [queueName: Buffer, queueId: number, undelivered: bigint, open: bigint[]];

/** Counts the messages of all queues that the consumer has not acked, with one statement. */
export async function countPending(connection: PostgresConnection, consumer: string): Promise<bigint> {
  const rows = await connection.read<WaitingRow>({ text: WAITING, values: [Buffer.from(consumer)] });
  return rows.reduce((sum, [, , undelivered, open]) => sum + undelivered + countOf(runsIn(open)), 0n);
}

/**
 * Hears of new messages by the notifications of their publishers. Behind a pooler it asks all queues with one
 * statement.
 */
export class PostgresBacklog implements BacklogWatch {
  readonly #consumer: Buffer;
  readonly #onMessage: (queueName: string) => void;
  readonly #options: BacklogOptions;
  readonly #closed = new AbortController();
  readonly #ended: AbortSignal;
  /** The name of each queue, by the queue's id. */
  readonly #queueNames = new Map<number, string>();
  readonly #requested = new Set<number>();

  constructor(consumer: string, onMessage: (queueName: string) => void, options: BacklogOptions) {
    this.#consumer = Buffer.from(consumer);
    this.#options = options;
    this.#ended = AbortSignal.any([this.#closed.signal, options.stopping]);
    this.#onMessage = (queueName) => {
      if (!this.#ended.aborted) onMessage(queueName);
    };
    options.notifications.watchers.add(this.#hear);
    void this.#lookWhileUnheard();
  }

  async waiting(): Promise<readonly string[]> {
    // This has an effect only the first time, and after a failed attempt.
    void this.#options.notifications.listen().catch(() => {});
    const rows = await this.#options.connection.read<WaitingRow>({ text: WAITING, values: [this.#consumer] });
    // A consumer that has drained its queue waits for a notification, which may have been lost.
    for (const [, queueId, undelivered] of rows)
      if (undelivered > 0n) this.#options.notifications.changesOf(queueId).wakeAll();
    return rows.map(([queueName]) => queueName.toString());
  }

  close(): void {
    this.#closed.abort();
    this.#options.notifications.watchers.delete(this.#hear);
  }

  readonly #hear = (queueId: number): void => {
    const queueName = this.#queueNames.get(queueId);
    if (queueName !== undefined) this.#onMessage(queueName);
    else if (!this.#requested.has(queueId)) void this.#hearOfNew(queueId);
  };

  async #hearOfNew(queueId: number): Promise<void> {
    this.#requested.add(queueId);
    const statement = { text: 'SELECT tenant FROM queue_queues WHERE id = $1', values: [queueId] };
    const [row] = await this.#options.connection.read<[Buffer]>(statement).catch(() => []);
    this.#requested.delete(queueId);
    if (row === undefined) return;
    this.#queueNames.set(queueId, row[0].toString());
    this.#hear(queueId);
  }

  /** Its faults are left to the caller's own `waiting`. */
  async #lookWhileUnheard(): Promise<void> {
    const { notifications, clock, sleeper } = this.#options;
    while (!this.#ended.aborted) {
      // The last look comes after listening has begun, so that no publish falls between the two.
      const isLast = notifications.isHearing;
      const beganAtMs = clock.monotonic();
      for (const queueName of await this.waiting().catch(() => [])) this.#onMessage(queueName);
      if (isLast) return;
      const pauseMs = Math.min(LOOK_PAUSE_FACTOR * (clock.monotonic() - beganAtMs), LOOK_PAUSE_MS_MAX);
      await sleeper.sleep(Math.max(UNHEARD_LOOK_MS, pauseMs), this.#ended);
    }
  }
}
