import { type KeyedRows, type WriteOptions, uuidArray } from '@tidemark/driver/postgres';
import { asFault } from '@tidemark/kernel';
import type { JointMessage, JointOutcome } from '../joint.ts';
import {
  BATCH_BYTES_MAX,
  BATCH_MESSAGES_MAX,
  type QueueEntry,
  type QueueTail,
  type RowWrite,
  bytesOf,
  entryOf,
} from './queue-tail.ts';
import { publishWith } from './statements.ts';

/** The messages of one call. */
interface Group<Id> {
  readonly entries: readonly QueueEntry[];
  readonly ids: readonly KeyedId<Id>[];
  readonly bytes: bigint;
  resolve(outcome: JointOutcome): void;
}

interface KeyedId<Id> {
  readonly id: Id;
  readonly key: Buffer;
  /** The key as a text in the same order, which is compared faster. */
  readonly text: string;
}

export const DECLINED: JointOutcome = { kind: 'declined' };

/**
 * The write is synced before others see it, or another process could answer `duplicate` from an id that a crash undoes.
 * It waits for the ids of others as long as a reserve does.
 */
const WRITE: WriteOptions = { sync: 'commit', msMax: 2000, plan: 'by_index' };

/**
 * Publishes to one queue, and writes ids in the same statement. What waits while a row is on its way goes out together
 * after it. It handles only the usual case, and declines all others.
 */
export class JointPublisher<Id> {
  readonly #tail: QueueTail;
  readonly #rows: KeyedRows<Id>;
  readonly #waiting: Group<Id>[] = [];
  #running: Promise<void> | undefined;

  constructor(tail: QueueTail, rows: KeyedRows<Id>) {
    this.#tail = tail;
    this.#rows = rows;
  }

  async publish(table: string, messages: readonly JointMessage<Id>[]): Promise<JointOutcome> {
    const entries = messages.map(({ body, idempotencyKey }) => entryOf({ table, key: idempotencyKey, body }));
    const bytes = bytesOf(entries);
    if (entries.length === 0 || entries.length > BATCH_MESSAGES_MAX || bytes > BATCH_BYTES_MAX) return DECLINED;
    const ids = messages.flatMap(({ id }) => (id === null ? [] : keyed(id, this.#rows.keyOf(id))));
    return new Promise((resolve) => {
      this.#waiting.push({ entries, ids, bytes, resolve });
      this.#running ??= this.#run();
    });
  }

  /** Resolves when nothing waits any more. */
  async idle(): Promise<void> {
    await this.#running;
  }

  async #run(): Promise<void> {
    while (this.#waiting.length > 0) await this.#tail.inTurn(() => this.#publish(this.#take()));
    this.#running = undefined;
  }

  /** Takes as many calls as fit into a row. A call that repeats a key of an earlier one waits for the next row. */
  #take(): Group<Id>[] {
    const keys = new Set<string | null>();
    let [count, bytes] = [0, 0n];
    const end = this.#waiting.findIndex((group) => {
      count += group.entries.length;
      bytes += group.bytes;
      const repeats = group.entries.some(({ message }) => message.key !== null && keys.has(message.key));
      for (const { message } of group.entries) keys.add(message.key);
      return repeats || count > BATCH_MESSAGES_MAX || bytes > BATCH_BYTES_MAX;
    });
    return this.#waiting.splice(0, end < 0 ? this.#waiting.length : end);
  }

  async #publish(batch: readonly Group<Id>[]): Promise<void> {
    let left = batch;
    try {
      while (left.length > 0 && this.#tail.leftMs > 1) left = await this.#attempt(left);
    } catch (thrown) {
      const { code, outcome, message: detail } = asFault(thrown);
      const kind = code === 'internal' ? 'unknown' : 'unavailable';
      if (outcome === 'unknown') for (const { resolve } of left) resolve({ kind, detail });
      // Otherwise the last in a long line would wait for the timeouts of all rows before it.
      for (const { resolve } of this.#waiting.splice(0)) resolve(DECLINED);
    }
    // It changes nothing for a call that has its outcome.
    for (const { resolve } of left) resolve(DECLINED);
  }

  /** Makes at most one write, and returns the calls that have no outcome yet. */
  async #attempt(batch: readonly Group<Id>[]): Promise<readonly Group<Id>[]> {
    const tail = this.#tail;
    const nowUs = await tail.beginAttempt();
    const fresh = decline(batch, ({ entries }) =>
      entries.some((entry) => tail.firstCopyOf(entry, nowUs) !== undefined),
    );
    if (fresh.length === 0) return [];
    const entries = fresh.flatMap((group) => group.entries);
    const appended = await tail.append(entries, this.#prepareWrite(fresh));
    switch (appended.kind) {
      case 'stored': {
        let { seq } = appended;
        for (const group of fresh) {
          group.resolve({ kind: 'stored', seq });
          seq += BigInt(group.entries.length);
        }
        return [];
      }
      case 'behind':
        // A place stays taken until its row is synced, so without the lock a process could lose it again and again.
        tail.expectOthers();
        return fresh;
      case 'known_ids': {
        const known = new Set(appended.keys.map((key) => key.toString('latin1')));
        return decline(fresh, ({ ids }) => ids.some(({ text }) => known.has(text)));
      }
      case 'not_stored': {
        const { refused } = await tail.withoutRoom(fresh, appended.newestBytes);
        return decline(fresh, (group) => refused.includes(group));
      }
    }
  }

  /** The ids are sorted by key, as every writer of ids sorts them. Otherwise two writers could deadlock. */
  #prepareWrite(groups: readonly Group<Id>[]): RowWrite {
    const sorted = groups.flatMap(({ ids }) => ids).sort((a, b) => (a.text < b.text ? -1 : 1));
    const keys = uuidArray(sorted.map(({ key }) => key));
    const { sql, values } = this.#rows.prepareWrite(sorted.map(({ id }) => id));
    return { statements: publishWith(sql), values: [keys, ...values], options: WRITE };
  }
}

const keyed = <Id>(id: Id, key: Buffer): KeyedId<Id> => ({ id, key, text: key.toString('latin1') });

/** Declines the groups that match, and returns the others. */
function decline<Id>(groups: readonly Group<Id>[], isDeclined: (group: Group<Id>) => boolean): Group<Id>[] {
  const others: Group<Id>[] = [];
  for (const group of groups) {
    if (isDeclined(group)) group.resolve(DECLINED);
    else others.push(group);
  }
  return others;
}
