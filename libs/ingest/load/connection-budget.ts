import type { Clock } from '@tidemark/kernel';

/**
 * A post that is refused on a new connection takes up to 0.7 ms. So these connections get about a seventh of the CPU
 * time, and all the time in which there is nothing else to do.
 */
const MS_PER_CONNECTION = { cpu: 5, idle: 0.7 };
/** So a burst is accepted at once, and its line can tell it from a peak. */
const CREDIT_MAX = 600;
/** `serveOthers` accepts at least so many, unless the kernel has run out of them. */
const CONNECTIONS_PER_PAUSE = 2;
/**
 * Senders open new connections while theirs have no response. If cheap posts waited for these, that would cause ever
 * more of them. So they wait only for a crowd: more than so many connections without a break.
 */
const CROWD_CONNECTIONS = 256;
/** It is a flood once connections have waited this long without a break, and the budget is spent. */
const FLOOD_MS = 4000;
/** Without a round for this long, nothing has kept connections waiting. */
const BREAK_MS = 1000;

/** They count from the start of the process. */
export interface LoopCounters {
  readonly acceptedConnections: () => number;
  /** Unlike the clock, this stands still while a container is throttled. */
  readonly cpuMs: () => number;
  readonly idleMs: () => number;
}

export interface EventLoop extends LoopCounters {
  /** Resolves after a few turns. */
  serveOthers(): Promise<void>;
}

/**
 * Accepts the waiting connections between two rounds of work, as far as ingest can afford that (OPS-4). Node accepts
 * one per turn of the event loop. If all turns were long, an overload would wait in the kernel, where it cannot be
 * refused. But to refuse the whole surplus of a peak of single events would leave no time to store any.
 */
export class ConnectionBudget {
  readonly #clock: Clock;
  readonly #loop: EventLoop;
  /** How many connections may be accepted before the next round. */
  #credit = CREDIT_MAX;
  /** The earned minus the accepted connections of the whole process, when the credit was last updated. */
  #balance = 0;
  #refunds = 0;
  /** The count of accepted connections when none last waited. */
  #acceptedBeforeWaiting = 0;
  #waitingSinceMs = Infinity;
  #lastWaitingAtMs = -Infinity;
  #isFlooded = false;
  #floodedAtMs = -Infinity;

  constructor(clock: Clock, loop: EventLoop) {
    this.#clock = clock;
    this.#loop = loop;
  }

  get isFlooded(): boolean {
    return this.#isFlooded;
  }

  /** When it was last flooded, on the monotonic clock. */
  get floodedAtMs(): number {
    return this.#floodedAtMs;
  }

  get isLow(): boolean {
    return this.#updateCredit() < CREDIT_MAX / 2;
  }

  /** A connection has been served and closed. Its successor adds nothing to the load. */
  refund(): void {
    this.#refunds++;
  }

  /**
   * Call it after a round has begun. So many connections may be accepted even without credit. `isCheap`: the posts of
   * the round cost less than new connections for them would.
   */
  async acceptWaiting(connectionsMin: number, isCheap = false): Promise<void> {
    const loop = this.#loop;
    if (this.#clock.monotonic() - this.#lastWaitingAtMs > BREAK_MS) this.#endWaiting();
    const first = loop.acceptedConnections();
    let limit: number | undefined;
    for (let before = first; ; before = loop.acceptedConnections()) {
      await loop.serveOthers();
      const accepted = loop.acceptedConnections();
      if (accepted - before < CONNECTIONS_PER_PAUSE) break;
      const nowMs = this.#clock.monotonic();
      this.#waitingSinceMs = Math.min(this.#waitingSinceMs, nowMs);
      this.#lastWaitingAtMs = nowMs;
      if (isCheap && accepted - this.#acceptedBeforeWaiting <= CROWD_CONNECTIONS) return;
      limit ??= Math.max(accepted + this.#updateCredit(), first + connectionsMin);
      if (accepted < limit) continue;
      this.#isFlooded = nowMs - this.#waitingSinceMs >= FLOOD_MS;
      if (this.#isFlooded) this.#floodedAtMs = nowMs;
      return;
    }
    this.#endWaiting();
  }

  #endWaiting(): void {
    this.#acceptedBeforeWaiting = this.#loop.acceptedConnections();
    this.#waitingSinceMs = Infinity;
    this.#isFlooded = false;
  }

  #updateCredit(): number {
    const loop = this.#loop;
    const earned = loop.cpuMs() / MS_PER_CONNECTION.cpu + loop.idleMs() / MS_PER_CONNECTION.idle;
    const balance = earned + this.#refunds - loop.acceptedConnections();
    this.#credit = Math.max(0, Math.min(CREDIT_MAX, this.#credit + balance - this.#balance));
    this.#balance = balance;
    return this.#credit;
  }
}
