import { type Fault, type Random, type Sleeper, asFault, backoffMs } from '@tidemark/kernel';
import { UNCHAINED } from '../chain.ts';
import type { ChainLink, PublishOutcome } from '../port.ts';
import { isSealRefusal, QUEUE_SEALED } from '../seal.ts';
import type { Message } from './messages.ts';
import {
  BATCH_BYTES_MAX,
  BATCH_MESSAGES_MAX,
  type QueueEntry,
  PUBLISH_MS_MAX,
  type QueueTail,
  type RowWrite,
  entryOf,
} from './queue-tail.ts';
import { PUBLISH } from './statements.ts';

export interface PublisherOptions {
  readonly sleeper: Sleeper;
  readonly random: Random;
}

interface Waiting extends QueueEntry {
  readonly link: ChainLink;
  /** An earlier attempt was not answered. */
  mayBeStored: boolean;
  resolve(outcome: PublishOutcome): void;
  reject(fault: Fault): void;
}

const BACKOFF = { baseMs: 20, ceilingMs: 1000 };
const WRITE: RowWrite = { statements: PUBLISH, values: [], options: { sync: 'after', msMax: PUBLISH_MS_MAX } };

/**
 * Publishes to one queue. Group commit: messages that arrive during a write form the next batch. A duplicate is
 * reported only after the database has confirmed that nothing is missing here.
 */
export class Publisher {
  readonly tail: QueueTail;
  readonly #options: PublisherOptions;
  #waiting: Waiting[] = [];
  #running: Promise<void> | undefined;

  constructor(tail: QueueTail, options: PublisherOptions) {
    this.tail = tail;
    this.#options = options;
  }

  publish(message: Message, link: ChainLink = UNCHAINED): Promise<PublishOutcome> {
    const { key, bytes } = entryOf(message);
    return new Promise((resolve, reject) => {
      const end = (outcome: PublishOutcome): void => resolve(link.end(outcome));
      const fail = (fault: Fault): void => {
        link.end({ kind: 'unknown', detail: fault.message });
        reject(fault);
      };
      this.#waiting.push({ message, key, bytes, link, mayBeStored: false, resolve: end, reject: fail });
      this.#running ??= this.#run();
    });
  }

  /** Resolves when nothing waits any more. */
  async idle(): Promise<void> {
    await this.#running;
  }

  async #run(): Promise<void> {
    while (this.#waiting.length > 0) {
      await this.tail.inTurn(() => {
        const batch = this.#take();
        return this.#publish(batch).catch((thrown: unknown) => {
          for (const { reject } of batch) reject(asFault(thrown));
        });
      });
    }
    this.#running = undefined;
  }

  #take(): Waiting[] {
    let bytes = 0n;
    const end = this.#waiting.findIndex((publish, at) => {
      bytes += publish.bytes;
      return at > 0 && (at >= BATCH_MESSAGES_MAX || bytes > BATCH_BYTES_MAX);
    });
    return this.#waiting.splice(0, end < 0 ? this.#waiting.length : end);
  }

  /** Tries until every message has its outcome. */
  async #publish(batch: readonly Waiting[]): Promise<void> {
    const { sleeper, random } = this.#options;
    let left = withoutBlocked(batch);
    for (let failures = 0; left.length > 0;) {
      try {
        left = withoutBlocked(await this.#attempt(left));
      } catch (thrown) {
        const fault = asFault(thrown);
        if (fault.code === 'disk_full') return refuse(left, 'full', fault.message);
        if (fault.outcome === 'not-done' && isSealRefusal(fault)) return refuse(left, 'sealed', QUEUE_SEALED);
        if (fault.code !== 'unavailable') throw fault;
        if (fault.outcome === 'unknown') left = withoutBlocked(withoutKeyless(left, fault));
        const waitMs = backoffMs(failures++, BACKOFF, random);
        if (this.tail.leftMs <= waitMs) return resolveAll(left, { kind: 'unavailable', detail: fault.message });
        await sleeper.sleep(waitMs);
      }
    }
  }

  /** Makes one round trip, and returns the messages that have no outcome yet. */
  async #attempt(batch: readonly Waiting[]): Promise<readonly Waiting[]> {
    const beganUs = await this.tail.beginAttempt();
    const fresh = this.#freshOf(batch, beganUs);
    const appended = await this.tail.append(fresh, WRITE);
    if (appended.kind === 'stored') {
      fresh.forEach(({ resolve }, i) => resolve({ kind: 'stored', seq: appended.seq + BigInt(i) }));
      return this.#resolveRepeats(without(batch, fresh), beganUs);
    }
    if (appended.kind !== 'not_stored') return batch;
    if (fresh.length === 0) return this.#resolveRepeats(batch, beganUs);
    const { refused, detail } = await this.tail.withoutRoom(fresh, appended.newestBytes);
    refuse(refused, 'full', detail);
    return without(batch, refused);
  }

  /** Messages that are no repeats, as far as is known, each key once. */
  #freshOf(batch: readonly Waiting[], nowUs: bigint): Waiting[] {
    const keys = new Set<string>();
    return batch.filter((publish) => {
      const { key } = publish.message;
      return key === null || (this.tail.firstCopyOf(publish, nowUs) === undefined && keys.size !== keys.add(key).size);
    });
  }

  #resolveRepeats(repeats: readonly Waiting[], nowUs: bigint): readonly Waiting[] {
    return repeats.filter((publish) => {
      const seq = this.tail.firstCopyOf(publish, nowUs);
      if (seq !== undefined) publish.resolve({ kind: 'duplicate', seq });
      return seq === undefined;
    });
  }
}

function without(batch: readonly Waiting[], resolved: readonly Waiting[]): Waiting[] {
  const isResolved = new Set(resolved);
  return batch.filter((publish) => !isResolved.has(publish));
}

/** Ends the messages that follow a failed one of their chain. */
function withoutBlocked(waiting: readonly Waiting[]): readonly Waiting[] {
  return waiting.filter(({ link, resolve }) => {
    const failure = link.blockedBy();
    if (failure !== undefined) resolve(failure);
    return failure === undefined;
  });
}

/**
 * Call this after a write that got no response. A retry finds out by its key whether a message was stored, so messages
 * without a key are not sent again.
 */
function withoutKeyless(waiting: readonly Waiting[], { message: detail }: Fault): Waiting[] {
  for (const publish of waiting) publish.mayBeStored = true;
  resolveAll(
    waiting.filter(({ key }) => key === null),
    { kind: 'unavailable', detail },
  );
  return waiting.filter(({ key }) => key !== null);
}

/** The write of an earlier attempt may still end well if it was not answered. */
function refuse(waiting: readonly Waiting[], kind: 'full' | 'sealed', detail: string): void {
  for (const { mayBeStored, resolve } of waiting) resolve({ kind: mayBeStored ? 'unavailable' : kind, detail });
}

function resolveAll(waiting: readonly Waiting[], outcome: PublishOutcome): void {
  for (const { resolve } of waiting) resolve(outcome);
}
