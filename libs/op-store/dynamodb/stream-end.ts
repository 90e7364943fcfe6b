import { highest, LruMap } from '@tidemark/kernel';
import type { RoundStart, Round } from './append-round.ts';

/** Lets one append of a stream run at a time in this process, with what the process knows of the stream's end. */
export class StreamEnds {
  readonly #ends: LruMap<string, CachedStreamEnd>;
  /** The appends that wait, for each stream with a running append. */
  readonly #waiting = new Map<string, (() => void)[]>();

  /** `streamsMax`: streams that are remembered. */
  constructor(streamsMax: number) {
    this.#ends = new LruMap(streamsMax);
  }

  /**
   * Runs `append` after earlier ones of the stream. Returns null, and does not run it, if `signal` aborts before its
   * turn.
   */
  async inTurn<T>(
    stream: string,
    signal: AbortSignal | undefined,
    append: (end: CachedStreamEnd) => Promise<T>,
  ): Promise<T | null> {
    if (!(await this.#turn(stream, signal))) return null;
    try {
      return await append(this.#ends.getOrInsert(stream, () => new CachedStreamEnd()));
    } finally {
      const next = this.#waiting.get(stream)?.shift();
      if (next === undefined) this.#waiting.delete(stream);
      else next();
    }
  }

  #turn(stream: string, signal: AbortSignal | undefined): Promise<boolean> {
    if (signal?.aborted === true) return Promise.resolve(false);
    const waiting = this.#waiting.get(stream);
    if (waiting === undefined) {
      this.#waiting.set(stream, []);
      return Promise.resolve(true);
    }
    return new Promise((resolve) => {
      const begin = (): void => {
        signal?.removeEventListener('abort', leave);
        resolve(true);
      };
      const leave = (): void => {
        waiting.splice(waiting.indexOf(begin), 1);
        resolve(false);
      };
      waiting.push(begin);
      signal?.addEventListener('abort', leave, { once: true });
    });
  }
}

/**
 * What a process knows of the end of a stream. Each round updates it. Wrong knowledge costs a lost round, and nothing
 * else.
 *
 * The highest seq that was ever seen or planned is kept, however a round ends. A counter below it was lost or restored:
 * its next seqs may be occupied, or readers may have passed them already. The newest op is then looked up again.
 */
export class CachedStreamEnd {
  readonly pauses = new Pauses();
  /** The last op of this stream was stored before: the next append is most likely part of the same repeated push. */
  isRepeated = false;
  #counter: bigint | null = null;
  #seen = 0n;
  /** Whether the newest op was ever looked up. */
  #isFloored = false;
  #flip: bigint | null = null;

  /** The last known counter, or null if it has to be read. */
  get counter(): bigint | null {
    return this.#counter;
  }

  /**
   * Whether the newest op has to be looked up before the next round: the first time, and whenever the counter is
   * behind.
   */
  needsTop(counter: bigint): boolean {
    return !this.#isFloored || counter < this.#seen;
  }

  /** The position for the next round. `top`: seq of the newest op, if it was needed. */
  plan(counter: bigint, top: bigint | null): RoundStart {
    const base = top === null ? counter : highest(counter, top);
    this.#counter = counter;
    this.#isFloored ||= top !== null;
    this.#seen = highest(this.#seen, base);
    return { counter, base, flip: this.#flip };
  }

  stored({ base, ops }: Pick<Round, 'base' | 'ops'>): void {
    this.#counter = this.#seen = base + BigInt(ops.length);
    this.#flip = null;
  }

  /** Another writer moved the counter to this value. */
  moved(counter: bigint): void {
    this.#counter = counter;
    this.#flip = null;
  }

  /** One of the round's seqs is occupied; the known counter stays. */
  taken(base: bigint): void {
    this.#seen = highest(this.#seen, base + 1n);
    this.#flip = null;
  }

  /**
   * The op at `base` was missing where the check expected it, or the other way round. The next check of this seq is
   * reversed.
   */
  gap(base: bigint): void {
    this.#flip = this.#flip === base ? null : base;
  }

  /** The round's end tells nothing about the counter. */
  forget(): void {
    this.#counter = null;
    this.#flip = null;
  }
}

/** A process pauses after it has written a stream for this many times the length of a pause. */
const HELD_PAUSES_MAX = 20;
/** The limit if the writer recently lost a round to another writer. */
const CONTENDED_PAUSES_MAX = 6;
const RECENT_MS = 10_000;
/** This is longer than the waits between lost rounds. */
const WAITS_MS = 80;

/**
 * Decides when a writer of a busy stream pauses, so that other processes can write too.
 *
 * The writer that stored the last round is the first to know the counter, and so wins the next round: by the time
 * another writer learns the counter, it has moved on. A busy process would lock the others out until it has nothing
 * left to store. So it pauses from time to time, long enough for a lost round to be answered and the next one to
 * arrive:
 *
 *     this process  ──●──●──●──●──●              ●── lost, and so on
 *     another       ─lost──lost──lost──lost──●──●
 *                                        └ pause ┘
 *
 * Times are monotonic milliseconds.
 */
export class Pauses {
  /** Since when only this process has stored rounds. */
  #holdsSinceMs: number | null = null;
  #storedAtMs = -Infinity;
  #lostAtMs = -Infinity;
  #pauseMs = 0;

  /** A round that was sent at `sentAtMs` is stored. */
  stored(sentAtMs: number, nowMs: number): void {
    const wasIdle = sentAtMs - this.#storedAtMs > this.#pauseMs;
    if (this.#holdsSinceMs === null || wasIdle) this.#holdsSinceMs = sentAtMs;
    this.#storedAtMs = nowMs;
    this.#pauseMs = 2 * (nowMs - sentAtMs) + WAITS_MS;
  }

  /** A round was lost to another writer. */
  lost(nowMs: number): void {
    this.#lostAtMs = nowMs;
    this.#holdsSinceMs = null;
  }

  /** How long to wait before the next round. The caller waits; a second call returns 0. */
  pauseMs(nowMs: number): number {
    const since = this.#holdsSinceMs;
    const pausesMax = nowMs - this.#lostAtMs < RECENT_MS ? CONTENDED_PAUSES_MAX : HELD_PAUSES_MAX;
    if (since === null || this.#storedAtMs - since < pausesMax * this.#pauseMs) return 0;
    this.#holdsSinceMs = null;
    return Math.max(0, this.#storedAtMs + this.#pauseMs - nowMs);
  }
}
