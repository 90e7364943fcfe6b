import type { FeedBatch } from '@tidemark/feed';
import type { StuckStream } from '../report.ts';

/** A stream that has, or may have, ops above its mark. Times are of the monotonic clock. */
export interface Task {
  readonly stream: string;
  /** Highest seq that a change named. */
  head: bigint;
  /**
   * The oldest unserved batch that named the stream; only positions before that batch may be checkpointed. It is
   * Infinity if none did.
   */
  sinceBatch: number;
  readonly addedAtMs: number;
  /** The task gets no turn before this time. */
  dueAtMs: number;
  /** What made no progress is not tried again before. */
  retryAtMs: number;
  /** Turns in a row without progress. */
  attempt: number;
  /** How far the stream is known to be folded; 0 before its first turn. */
  foldedThrough: bigint;
  /** Ops above that which are folded too. */
  aheadOps: bigint;
  /** Why the last turn made no progress, or null if it did. */
  trouble: StuckReason | null;
  /** Whether it was logged that the stream waits for very long. */
  isAlarmed: boolean;
}

export type StuckReason = Pick<StuckStream, 'kind' | 'message'>;

interface Batch {
  readonly number: number;
  readonly position: string;
}

const NAMED_PER_FOUND = 3;

/**
 * The streams to be folded, and the feed position that may be checkpointed: the newest one below which every stream is
 * served (FLD-9). A stream that fails holds back the position, but no other stream.
 *
 * Bounded: at most `streamsMax` streams, and one position more than tasks.
 */
export class Backlog {
  readonly #streamsMax: number;
  /** The tasks, in the order of their next turns. */
  readonly #tasks = new Map<string, Task>();
  /** The suspended streams, each with the number of calls of `resume` that it waits for. */
  readonly #suspended = new Map<string, number>();
  /** What was added for suspended streams. A turn that began earlier may not have seen it, and so cannot finish it. */
  readonly #deferred = new Map<string, Task>();
  #batches: Batch[] = [];
  #batchesAdded = 0;

  constructor(streamsMax: number) {
    this.#streamsMax = streamsMax;
  }

  get room(): number {
    return Math.max(0, this.#streamsMax - this.#tasks.size);
  }

  /** How many positions are kept. */
  get positions(): number {
    return this.#batches.length;
  }

  /** One task for each stream. */
  *tasks(): IterableIterator<Task> {
    yield* this.#tasks.values();
    for (const task of this.#deferred.values()) if (!this.#tasks.has(task.stream)) yield task;
  }

  /** The stream is not due until `resume`. Its changes still hold back the position. */
  suspend(stream: string): void {
    this.#suspended.set(stream, (this.#suspended.get(stream) ?? 0) + 1);
  }

  isSuspended(stream: string): boolean {
    return this.#suspended.has(stream);
  }

  resume(stream: string): void {
    const left = (this.#suspended.get(stream) ?? 0) - 1;
    if (left > 0) return void this.#suspended.set(stream, left);
    const deferred = this.#deferred.get(stream);
    this.#suspended.delete(stream);
    this.#deferred.delete(stream);
    if (deferred) this.#add(stream, deferred.head, deferred.sinceBatch, deferred.addedAtMs);
  }

  addBatch({ changes, position }: FeedBatch, nowMs: number): void {
    const number = ++this.#batchesAdded;
    for (const { stream, head } of changes) this.#add(stream, head, number, nowMs);
    this.#batches.push({ number, position });
    this.#dropUselessBatches();
  }

  /** Adds work that no batch named; it holds back no position. */
  add(stream: string, head: bigint, nowMs: number): void {
    this.#add(stream, head, Infinity, nowMs);
  }

  #add(stream: string, head: bigint, batch: number, nowMs: number): void {
    const tasks = this.isSuspended(stream) ? this.#deferred : this.#tasks;
    const known = tasks.get(stream);
    if (!known) return void tasks.set(stream, newTask(stream, head, batch, nowMs));
    known.sinceBatch = Math.min(known.sinceBatch, batch);
    if (head <= known.head) return;
    known.head = head;
    // New ops above a hole are folded at once; they do not wait for the hole (FLD-2).
    if (known.trouble?.kind === 'held') known.dueAtMs = nowMs;
  }

  /**
   * Returns up to `max` due tasks, the longest waiting first. Those that a batch named go before the others, but do not
   * starve them.
   */
  due(nowMs: number, max: number): readonly Task[] {
    const named: Task[] = [];
    const found: Task[] = [];
    for (const task of this.#tasks.values()) {
      const queue = task.sinceBatch === Infinity ? found : named;
      if (task.dueAtMs <= nowMs && queue.length < max && !this.isSuspended(task.stream)) queue.push(task);
    }
    const due: Task[] = [];
    while (named.length + found.length > 0) due.push(...named.splice(0, NAMED_PER_FOUND), ...found.splice(0, 1));
    return due.slice(0, max);
  }

  /** Returns the milliseconds until the next task is due, or Infinity if there is none. */
  nextDueMs(nowMs: number): number {
    let nextMs = Infinity;
    for (const { stream, dueAtMs } of this.#tasks.values())
      if (!this.isSuspended(stream)) nextMs = Math.min(nextMs, Math.max(0, dueAtMs - nowMs));
    return nextMs;
  }

  /** The stream is folded through its head, or left to another worker. */
  finish(task: Task): void {
    this.#tasks.delete(task.stream);
  }

  /** Call this after a turn with progress. The task gets another turn, behind the other tasks. */
  requeue(task: Task, dueAtMs: number): void {
    this.#moveToEnd(task, dueAtMs);
    task.retryAtMs = dueAtMs;
    task.attempt = 0;
    task.trouble = null;
  }

  /** Call this after a turn without progress. */
  retryAt(task: Task, dueAtMs: number, trouble: StuckReason): void {
    this.#moveToEnd(task, dueAtMs);
    task.retryAtMs = dueAtMs;
    task.attempt++;
    task.trouble = trouble;
  }

  /** Call this after a turn for new ops, while the task still waits for its retry. */
  keepWaiting(task: Task): void {
    this.#moveToEnd(task, task.retryAtMs);
  }

  #moveToEnd(task: Task, dueAtMs: number): void {
    this.#tasks.delete(task.stream);
    this.#tasks.set(task.stream, task);
    task.dueAtMs = dueAtMs;
  }

  /** The newest position with all effects stored up to it, or null if there is none yet. */
  servedPosition(): string | null {
    let oldestOpen = Infinity;
    for (const sinceBatch of this.#openBatches()) oldestOpen = Math.min(oldestOpen, sinceBatch);
    return this.#batches.findLast(({ number }) => number < oldestOpen)?.position ?? null;
  }

  #openBatches(): number[] {
    return [...this.#tasks.values(), ...this.#deferred.values()].map(({ sinceBatch }) => sinceBatch);
  }

  /** Keeps a position only if a stream is open between it and the next one. Otherwise the next one replaces it. */
  #dropUselessBatches(): void {
    const open = [...new Set(this.#openBatches())].sort((a, b) => a - b);
    let at = 0;
    this.#batches = this.#batches.filter(({ number }, place, batches) => {
      const next = batches[place + 1];
      while (at < open.length && open[at]! <= number) at++;
      return next === undefined || (at < open.length && open[at]! <= next.number);
    });
  }
}

function newTask(stream: string, head: bigint, sinceBatch: number, nowMs: number): Task {
  return {
    stream,
    head,
    sinceBatch,
    addedAtMs: nowMs,
    dueAtMs: nowMs,
    retryAtMs: nowMs,
    attempt: 0,
    foldedThrough: 0n,
    aheadOps: 0n,
    trouble: null,
    isAlarmed: false,
  };
}
