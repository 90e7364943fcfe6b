import {
  type PostgresConnection,
  type Statement,
  type WriteOptions,
  uuidArray,
  uuidsIn,
} from '@tidemark/driver/postgres';
import type { Clock } from '@tidemark/kernel';
import { budgetBytes } from '../port.ts';
import { KeyWindow } from './key-window.ts';
import { type Message, encodeMessages, keyBytes } from './messages.ts';
import { BUDGET, KEYS, LOCK, NEWEST, type PublishStatements, STAGE } from './statements.ts';

export interface QueueTailOptions {
  readonly connection: PostgresConnection;
  readonly clock: Clock;
  readonly duplicateWindowMs: number;
  /** Called when messages were stored. */
  onStored(messages: number): void;
}

/** A message with the bytes of its key, and with what it counts against the budget. */
export interface QueueEntry {
  readonly message: Message;
  readonly key: Buffer | null;
  readonly bytes: bigint;
}

export function entryOf(message: Message): QueueEntry {
  const bytes = budgetBytes(message.table, message.key, message.body);
  return { message, key: message.key === null ? null : keyBytes(message.key), bytes };
}

export const bytesOf = (all: readonly { readonly bytes: bigint }[]): bigint =>
  all.reduce((sum, { bytes }) => sum + bytes, 0n);

/** How a row is written. `values` are those that the statements have in addition to the queue's own. */
export interface RowWrite {
  readonly statements: PublishStatements;
  readonly values: readonly unknown[];
  readonly options: WriteOptions;
}

export type QueueAppendResult =
  /** `seq` is that of the first entry. */
  | { readonly kind: 'stored'; readonly seq: bigint }
  /** The queue has rows that were not known here, so some entries may be repeats. */
  | { readonly kind: 'behind' }
  /** Some of the ids that were to be written with the row exist, or are refused by their store. */
  | { readonly kind: 'known_ids'; readonly keys: readonly Buffer[] }
  /** Nothing is missing here. There were no entries, or no room, or another publisher has taken the place. */
  | { readonly kind: 'not_stored'; readonly newestBytes: bigint };

type PublishRow = [
  nth: bigint | null,
  seq: bigint | null,
  newestSeq: bigint,
  newestBytes: bigint,
  nowUs: bigint,
  unseenNth: bigint | null,
  unseenSeq: bigint,
  unseenAfter: bigint,
  unseenKeys: Buffer,
  knownIds?: Buffer | null,
];

/** The maximum number of messages in one row. */
export const BATCH_MESSAGES_MAX = 1000;
export const BATCH_BYTES_MAX = 8_388_608n;
/** How long a turn may take. */
export const PUBLISH_MS_MAX = 15_000;
/** A publisher that has lost its place to another takes a lock for this long. */
const LOCK_FOR_MS = 1000;
/** What is larger is sent before the lock is taken. */
const STAGED_BYTES_MIN = 8192;

/**
 * The end of one queue, as far as this process knows it. Its publishers take turns.
 *
 * It keeps the idempotency keys of the duplicate window in memory and hands over the end of the newest row that it
 * knows; newer rows are compared by the database. So a repeat is recognised whoever published the first copy.
 */
export class QueueTail {
  readonly #queueId: number;
  readonly #options: QueueTailOptions;
  readonly #keys: KeyWindow;
  #lastTurn: Promise<unknown> = Promise.resolve();
  /** When the running turn has to end. */
  #untilMs = 0;
  /** Place and seq after the newest known row, or undefined if the keys have to be read. */
  #known: { nth: bigint; seq: bigint } | undefined;
  #settledBytes = 0n;
  /** The database's time less this process's monotonic one. */
  #aheadUs = 0n;
  #lockUntilMs = 0;

  constructor(queueId: number, options: QueueTailOptions) {
    this.#queueId = queueId;
    this.#options = options;
    this.#keys = new KeyWindow(options.duplicateWindowMs);
  }

  /**
   * Runs `work` when all earlier turns have ended, and never before the caller's own code has. Only a turn calls the
   * other methods.
   */
  inTurn(work: () => Promise<void>): Promise<void> {
    const done = this.#lastTurn.then(() => {
      this.#untilMs = this.#options.clock.monotonic() + PUBLISH_MS_MAX;
      return work();
    });
    this.#lastTurn = done.catch(() => {});
    return done;
  }

  /** The time that is left of the turn, or 1 when it is over. */
  get leftMs(): number {
    return Math.max(1, this.#untilMs - this.#options.clock.monotonic());
  }

  /**
   * Precedes each `append`. Answers one time for the whole attempt: a key that ends meanwhile would otherwise change
   * the order.
   */
  async beginAttempt(): Promise<bigint> {
    this.#known ??= await this.#readKeys();
    return this.#aheadUs + this.#monotonicUs();
  }

  /** The seq of the first copy within the duplicate window, as far as is known. */
  firstCopyOf({ key }: QueueEntry, nowUs: bigint): bigint | undefined {
    return key === null ? undefined : this.#keys.find(key, nowUs);
  }

  /** Stores all entries as one row or none of them, in one round trip. */
  async append(entries: readonly QueueEntry[], write: RowWrite): Promise<QueueAppendResult> {
    const known = this.#known!;
    const rows = await this.#send(entries, known, write);
    // A queue always has a row.
    const [first] = rows;
    if (first === undefined) return this.#forget();
    const [nth, seq, newestSeq, newestBytes, nowUs, unseenNth, , unseenAfter, , knownIds] = first;
    this.#aheadUs = nowUs - this.#monotonicUs();
    if ((unseenNth === null ? newestSeq : unseenAfter) !== known.seq) return this.#forget();
    for (const [, , , , , rowNth, rowSeq, , keys] of rows)
      if (rowNth !== null) this.#learn(rowNth, rowSeq, uuidsIn(keys));
    if (nth !== null && seq !== null) {
      const keys = entries.map(({ key }) => key);
      this.#learn(nth, seq, keys);
      this.#options.onStored(entries.length);
      return { kind: 'stored', seq };
    }
    if (knownIds) return { kind: 'known_ids', keys: uuidsIn(knownIds) as Buffer[] };
    return unseenNth === null ? { kind: 'not_stored', newestBytes } : { kind: 'behind' };
  }

  /** After `not_stored`, returns the messages for which the budget has no room, according to its newest figures. */
  async withoutRoom<T extends { readonly bytes: bigint }>(
    all: readonly T[],
    newestBytes: bigint,
  ): Promise<{ refused: T[]; detail: string }> {
    const [row] = await this.#read<[max: bigint, parked: bigint, settled: bigint]>(BUDGET, this.#queueId);
    const [max, parked, settled] = row ?? [0n, 0n, 0n];
    this.#settledBytes = settled;
    let held = newestBytes - settled + parked;
    const refused = all.filter(({ bytes }) => {
      if (held + bytes > max) return true;
      held += bytes;
      return false;
    });
    // If there is room for all, another publisher has taken the place.
    if (refused.length === 0) this.expectOthers();
    return { refused, detail: `the queue holds ${held} of ${max} bytes` };
  }

  /** The next rows wait in line with those of other processes. */
  expectOthers(): void {
    this.#lockUntilMs = this.#options.clock.monotonic() + LOCK_FOR_MS;
  }

  async #send(
    entries: readonly QueueEntry[],
    known: { nth: bigint; seq: bigint },
    write: RowWrite,
  ): Promise<PublishRow[]> {
    const messages = encodeMessages(entries.map(({ message }) => message));
    const keys = uuidArray(entries.map(({ key }) => key));
    const own = [this.#queueId, keys, entries.length, bytesOf(entries), known.nth, known.seq, this.#settledBytes];
    const values = [...own, ...write.values];
    const lock: Statement = { text: LOCK, values: [this.#queueId] };
    const isLocking = this.#options.clock.monotonic() < this.#lockUntilMs;
    let statements: Statement[] = [{ ...write.statements.direct, values: [...values, messages] }];
    if (isLocking) {
      const isStaged = messages.length > STAGED_BYTES_MIN;
      const staged = [{ text: STAGE, values: [messages] }, lock, { ...write.statements.staged, values }];
      statements = isStaged ? staged : [lock, ...statements];
    }
    const options = { ...write.options, answerMsMax: this.leftMs };
    const results = await this.#options.connection.write<PublishRow>(statements, options);
    return results.at(-1) ?? [];
  }

  /** The keys that are known do not lead to the newest row, as after a failover that lost some: they are read again. */
  #forget(): QueueAppendResult {
    this.#known = undefined;
    return { kind: 'behind' };
  }

  #learn(nth: bigint, seq: bigint, keys: readonly (Buffer | null)[]): void {
    keys.forEach((key, i) => key !== null && this.#keys.add(key, seq + BigInt(i)));
    this.#known = { nth: nth + BigInt(keys.length), seq: seq + BigInt(keys.length) };
  }

  /** The keys of the duplicate window. */
  async #readKeys(): Promise<{ nth: bigint; seq: bigint }> {
    this.#keys.clear();
    const [newest] = await this.#read<[bigint, bigint]>(NEWEST, this.#queueId);
    this.#known = { nth: newest?.[0] ?? 0n, seq: newest?.[1] ?? 0n };
    const windowUs = Math.ceil(this.#options.duplicateWindowMs * 1000);
    for (let from = 0n; ; from = this.#known.nth) {
      const rows = await this.#read<[bigint, bigint, bigint, Buffer]>(KEYS, this.#queueId, from, windowUs);
      for (const [nth, seq, , keys] of rows) this.#learn(nth, seq, uuidsIn(keys));
      if (rows.length === 0) return this.#known;
    }
  }

  #read<Row extends unknown[]>(text: string, ...values: unknown[]): Promise<Row[]> {
    return this.#options.connection.read({ text, values }, PUBLISH_MS_MAX, this.leftMs);
  }

  #monotonicUs(): bigint {
    return BigInt(Math.floor(this.#options.clock.monotonic() * 1000));
  }
}
