import { WINDOW_RECORDS_MAX, backoffMs } from '@tidemark/kernel';
import { ManualTime, SeededRandom } from '@tidemark/kernel/testing';
import type { PostProgress } from '../load/begun-post.ts';
import { Load, TICK_MS as LOAD_TICK_MS } from '../load/load.ts';

const TICK_MS = 10;
/** The timeout of a sender that waits for any response. */
export const PATIENT_MS = 600_000;

/** A store that serves its calls in their order. */
export class SimulatedStore {
  recordsPerSec: number;
  /** Added to each call, without taking any capacity. */
  latencyMs = 0;
  /** Added to that, for each call anew. */
  extraMs = (): number => 0;
  isPaused = false;
  /** The most calls that have waited at once. */
  callsMax = 0;
  readonly #calls: { left: number; readonly respond: (afterMs: number) => void }[] = [];

  constructor(recordsPerSec: number) {
    this.recordsPerSec = recordsPerSec;
  }

  call(records: number, respond: (afterMs: number) => void): void {
    this.#calls.push({ left: records, respond });
    this.callsMax = Math.max(this.callsMax, this.#calls.length);
  }

  tick(): void {
    let budget = this.isPaused ? 0 : (this.recordsPerSec * TICK_MS) / 1000;
    for (let [call] = this.#calls; call !== undefined; [call] = this.#calls) {
      const served = Math.min(budget, call.left);
      budget -= served;
      call.left -= served;
      if (call.left > 0) return;
      this.#calls.shift();
      call.respond(this.latencyMs + this.extraMs());
    }
  }
}

export interface SimulatedPost {
  readonly tenant: string;
  readonly records: number;
  /** How long its sender waits for a response. The default is that of the simulation. */
  readonly timeoutMs?: number;
  readonly onAccepted?: () => void;
}

interface StoredWindow {
  readonly atMs: number;
  readonly records: number;
}

/**
 * Senders, `Load` and stores in simulated time. Each window passes the store of ids and then its tenant's queue. A
 * sender retries a refusal or a timeout with backoff. Work that has begun goes on in vain if its sender leaves.
 */
export class LoadSimulation {
  readonly random: SeededRandom;
  readonly ids = new SimulatedStore(100_000);
  readonly refused: SimulatedPost[] = [];
  readonly accepted: SimulatedPost[] = [];
  timeoutMs = 10_000;
  timeouts = 0;
  /** The longest time that a post has taken to be stored. */
  slowestMs = 0;
  /** Posts that have not been accepted yet. */
  open = 0;
  /** False shows what happens without the rule. */
  obeysRule = true;
  readonly #time = new ManualTime();
  readonly #load = new Load(this.#time);
  /** Those of the accepted posts. */
  readonly #usefulWindows: StoredWindow[] = [];
  readonly #queues = new Map<string, SimulatedStore>();
  readonly #dueByTick = new Map<number, (() => void)[]>();
  #tick = 0;

  constructor(seed: number) {
    this.random = new SeededRandom(seed);
  }

  queue(tenant: string): SimulatedStore {
    const queue = this.#queues.get(tenant) ?? new SimulatedStore(100_000);
    this.#queues.set(tenant, queue);
    return queue;
  }

  send(post: SimulatedPost): void {
    this.open++;
    this.#attempt(post, 0);
  }

  /** Sends posts at random moments during the next `secs`, for the tenants in turn. */
  sendAtRate(recordsPerSec: number, secs: number, tenants: readonly string[], records = 1): void {
    const gapMs = () => ((1000 * records) / recordsPerSec) * -Math.log(1 - this.random.fraction());
    for (let atMs = gapMs(), nth = 0; atMs < 1000 * secs; atMs += gapMs(), nth++)
      this.after(atMs, () => this.send({ tenant: tenants[nth % tenants.length]!, records }));
  }

  /** Sends the next post as soon as the one before is accepted. */
  sendBackToBack(tenant: string, records: number): void {
    const onAccepted = () => this.after(20 * this.random.fraction(), () => this.sendBackToBack(tenant, records));
    this.send({ tenant, records, timeoutMs: PATIENT_MS, onAccepted });
  }

  after(ms: number, action: () => void): void {
    const tick = this.#tick + Math.max(1, Math.round(ms / TICK_MS));
    const due = this.#dueByTick.get(tick) ?? [];
    due.push(action);
    this.#dueByTick.set(tick, due);
  }

  /** Returns the records a second that were accepted while their senders still waited. */
  run(secs: number): number {
    const before = this.accepted.length;
    for (let passedMs = 0; passedMs < 1000 * secs; passedMs += TICK_MS) {
      this.#time.advance(TICK_MS);
      this.#tick++;
      for (const action of this.#dueByTick.get(this.#tick) ?? []) action();
      this.#dueByTick.delete(this.#tick);
      if ((this.#tick * TICK_MS) % LOAD_TICK_MS === 0) this.#load.tick();
      this.ids.tick();
      for (const queue of this.#queues.values()) queue.tick();
    }
    return this.accepted.slice(before).reduce((sum, { records }) => sum + records, 0) / secs;
  }

  /**
   * The records a second that were stored in that time for posts that have been accepted. Unlike `run`, it does not
   * count a slow post only at its end.
   */
  usefulRate(fromSecs: number, toSecs: number): number {
    const windows = this.#usefulWindows.filter(({ atMs }) => atMs > 1000 * fromSecs && atMs <= 1000 * toSecs);
    return windows.reduce((sum, { records }) => sum + records, 0) / (toSecs - fromSecs);
  }

  /** A post that needs neither ids nor a queue with any load, and so overtakes all others. */
  sendQuick(tenant: string): void {
    this.#load.enter(tenant, 1, (progress) =>
      this.after(TICK_MS, () => {
        progress?.advance(1);
        progress?.end();
      }),
    );
  }

  #attempt(post: SimulatedPost, attempt: number): void {
    const retry = (retryAfterMs: number) => {
      const waitMs = retryAfterMs + backoffMs(attempt, { baseMs: 1000, ceilingMs: 8000 }, this.random);
      this.after(waitMs, () => this.#attempt(post, attempt + 1));
    };
    let isWaiting = true;
    const refuse = () => {
      this.refused.push(post);
      if (isWaiting) retry(1000);
      isWaiting = false;
    };
    if (this.obeysRule && this.#load.refuses(post.tenant, post.records > WINDOW_RECORDS_MAX)) return refuse();
    this.after(post.timeoutMs ?? this.timeoutMs, () => {
      if (!isWaiting) return;
      isWaiting = false;
      this.timeouts++;
      retry(0);
    });
    const sinceMs = this.#time.monotonic();
    const respond = (windows: readonly StoredWindow[]) => {
      this.slowestMs = Math.max(this.slowestMs, this.#time.monotonic() - sinceMs);
      if (!isWaiting) return;
      isWaiting = false;
      this.open--;
      this.accepted.push(post);
      this.#usefulWindows.push(...windows);
      post.onAccepted?.();
    };
    if (!this.obeysRule) return this.#store(post, null, respond);
    this.#load.enter(post.tenant, post.records, (progress) => {
      if (progress === null) refuse();
      else if (!isWaiting && progress.isOverloaded()) progress.end();
      else this.#store(post, { ...progress, end: () => progress.end(!isWaiting) }, respond);
    });
  }

  #store(
    { tenant, records }: SimulatedPost,
    progress: PostProgress | null,
    respond: (windows: readonly StoredWindow[]) => void,
  ): void {
    const windows: StoredWindow[] = [];
    const storeNext = (left: number): void => {
      const window = Math.min(left, WINDOW_RECORDS_MAX);
      const onPublished = () => {
        windows.push({ atMs: this.#tick * TICK_MS, records: window });
        progress?.advance(window);
        if (left === window) {
          progress?.end();
          respond(windows);
        } else if (progress === null) storeNext(left - window);
        else progress.takeTurn(() => storeNext(left - window));
      };
      this.#call(this.ids, window, () => this.#call(this.queue(tenant), window, onPublished));
    };
    storeNext(records);
  }

  #call(store: SimulatedStore, records: number, then: () => void): void {
    store.call(records, (afterMs) => (afterMs === 0 ? then() : this.after(afterMs, then)));
  }
}
