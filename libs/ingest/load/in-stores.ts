import { type Sample, Speed } from './speed.ts';

/** The stores have paused if they respond to nothing for this long, and for twice the time of a window. */
const PAUSE_MS = 1000;
/** A silence that begins so soon after a pause is not a pause: the stores keep stalling, and that is their speed. */
const PAUSE_GAP_MS_MIN = 5000;
/** The stores have moved away, and not paused, if each window takes as long as the silence, within this fraction. */
const DISTANCE_TOLERANCE = 0.2;

/** A first window may have waited through a pause or behind other posts. It stands for no slower post than this. */
const FIRST_POST_MS_MAX = 3000;

/** A window of a post that has begun. */
export interface Window {
  readonly records: number;
  readonly postRecords: number;
  readonly sinceMs: number;
}

/** What is known about a response beyond the window itself. */
export interface Response {
  readonly nowMs: number;
  readonly records: number;
  /** False if the window may have waited behind posts that are counted elsewhere. */
  readonly isOwnWait: boolean;
}

interface Start {
  readonly atMs: number;
  readonly completedRecords: number;
}

interface Pause {
  readonly ms: number;
  readonly endMs: number;
  mayBeDistance: boolean;
}

/** The windows of one backlog that are in the stores, and what their responses show about the stores. */
export class InStores {
  records = 0;
  /** Null before the first response. */
  speed: Speed | null = null;
  pause: Pause = { ms: 0, endMs: -Infinity, mayBeDistance: false };
  respondedAtMs = -Infinity;
  /** A window has failed, and the stores have responded to nothing since it began. */
  isFailing = false;
  /** Oldest first. */
  readonly #starts = new Map<Window, Start>();
  /** The only measurements are those of windows that a pause has caught. */
  #isProvisional = false;
  #completedRecords = 0;
  #silentSinceMs = -Infinity;

  get count(): number {
    return this.#starts.size;
  }

  /** Oldest first. */
  windows(): MapIterator<Window> {
    return this.#starts.keys();
  }

  silentMs(nowMs: number): number {
    return nowMs - this.#silentSinceMs;
  }

  /** True if a pause of at least `leastMs` has ended within `withinMs`, or is going on. */
  hasPaused(leastMs: number, withinMs: number, nowMs: number): boolean {
    if (this.count > 0 && this.silentMs(nowMs) >= leastMs) return true;
    return this.pause.ms >= leastMs && nowMs - this.pause.endMs < withinMs;
  }

  /** The window is measured from now on, even if it began in another backlog. */
  add(window: Window, nowMs: number): void {
    if (this.count === 0) this.#silentSinceMs = nowMs;
    this.#starts.set(window, { atMs: nowMs, completedRecords: this.#completedRecords });
    this.records += window.records;
  }

  remove(window: Window): void {
    if (this.#starts.delete(window)) this.records -= window.records;
  }

  fail(window: Window): void {
    if (this.respondedAtMs <= window.sinceMs) this.isFailing = true;
  }

  /** Measures and removes the window. A window that waits for no other takes `unqueuedMs`. */
  complete(window: Window, response: Response, unqueuedMs: number, windowsPerPost: number): Speed {
    const { nowMs, isOwnWait } = response;
    const start = this.#starts.get(window)!;
    this.#completedRecords += response.records;
    const sample = { ms: Math.max(1, nowMs - start.atMs), records: this.#completedRecords - start.completedRecords };
    this.#watchForPause(sample, unqueuedMs, nowMs);
    const { speed, pause } = this;
    const isAfterPause = window.sinceMs >= pause.endMs;
    if (isAfterPause && pause.mayBeDistance && isOwnWait) {
      pause.mayBeDistance = false;
      this.#isProvisional = false;
      this.speed = new Speed(sample, sample.ms);
    } else if (speed === null || (this.#isProvisional && isAfterPause)) {
      this.#isProvisional = !isAfterPause;
      const limitMs = Math.max(isOwnWait ? PAUSE_MS : 0, FIRST_POST_MS_MAX / windowsPerPost);
      this.speed = new Speed(sample, Math.min(sample.ms, limitMs));
    } else if (isAfterPause || this.#isProvisional || nowMs - pause.endMs > pause.ms) {
      // The windows that a pause has caught say nothing about the speed, unless the stores stay slow.
      speed.record(sample, this.count);
      const wasAlone = this.count === 1 && sample.records === response.records;
      if (isAfterPause && wasAlone && isOwnWait) speed.recordUnqueued(sample.ms);
    }
    this.#silentSinceMs = nowMs;
    this.respondedAtMs = nowMs;
    this.isFailing = false;
    this.remove(window);
    return this.speed!;
  }

  #watchForPause({ ms }: Sample, unqueuedMs: number, nowMs: number): void {
    const silentMs = this.silentMs(nowMs);
    const isSilence = silentMs > Math.max(PAUSE_MS, 2 * unqueuedMs);
    if (isSilence && this.#silentSinceMs - this.pause.endMs > PAUSE_GAP_MS_MIN)
      this.pause = { ms: silentMs, endMs: nowMs, mayBeDistance: true };
    this.pause.mayBeDistance &&= Math.abs(ms - this.pause.ms) < DISTANCE_TOLERANCE * this.pause.ms;
  }
}
