import { type Clock, Fault, type Sleeper } from '@tidemark/kernel';

/** How the calls of a service wait for a connection. */
export interface Queueing {
  readonly clock: Clock;
  readonly sleeper: Sleeper;
  /** The setting for the size of the pool, for messages. */
  readonly poolMaxSetting: string;
  /** How long a call may wait while the calls before it are being served. Default: `acquireTimeoutMs`. */
  readonly busyTimeoutMs?: number | undefined;
}

interface PoolQueueOptions<Client> extends Queueing {
  readonly where: string;
  readonly poolMax: number;
  /** How long a call waits while no other call gets a response either. */
  readonly acquireTimeoutMs: number;
  readonly connect: () => Promise<Client>;
}

interface Call<Client> extends PromiseWithResolvers<Client> {
  readonly sinceTick: number;
}

/** Timeouts count ticks, so that a pause of this process is not taken for silence of the database. */
const TICK_MS = 100;
/** How many of the last calls show the speed of the database. */
const SAMPLES = 64;
/** A burst may fill the queue for this long. After that it is a lasting load. */
const BURST_MS = 5000;
/** The expected waits above which the pool is overloaded. A request makes several calls, and waits for each. */
const BURST_WAIT_MS_MAX = 2000;
const LASTING_WAIT_MS_MAX = 1000;
/** A load has ended when the expected wait is below this. */
const SHORT_WAIT_MS = 250;

/**
 * The calls that wait for a connection of a pool. Unlike the queue of pg, it lets probes go first, tells a busy pool
 * from a silent database, and knows when a service should refuse new work (OPS-4).
 */
export class PoolQueue<Client extends { release(): void }> {
  readonly #options: PoolQueueOptions<Client>;
  readonly #waiting = new Set<Call<Client>>();
  readonly #urgent = new Set<Call<Client>>();
  /** Calls that have waited, and whose connection is being made. */
  readonly #connecting = new Set<Call<Client>>();
  readonly #lentAtMs = new Map<Client, number>();
  /** How long the last calls kept their connections. */
  readonly #durationsMs: number[] = [];
  /** Connections that are lent or being made. */
  #used = 0;
  #wasUrgent = false;
  #isTicking = false;
  #tick = 0;
  #lastResponseTick = -Infinity;
  #lastShortTick = 0;

  constructor(options: PoolQueueOptions<Client>) {
    this.#options = options;
  }

  /**
   * True while new work would wait too long. A burst is judged by the fastest recent call, because reading its requests
   * keeps this process busy, which makes the other calls seem slow.
   */
  get isOverloaded(): boolean {
    if (this.#waiting.size <= this.#options.poolMax || this.#durationsMs.length === 0) return false;
    if (this.#msSince(this.#lastShortTick) >= BURST_MS) return this.#expectedWaitMs() > LASTING_WAIT_MS_MAX;
    return this.#expectedWaitMs(Math.min(...this.#durationsMs)) > BURST_WAIT_MS_MAX;
  }

  /** Throws what `connect` throws, or `unavailable` after a timeout. */
  acquire(isUrgent: boolean): Promise<Client> {
    if (this.#used < this.#options.poolMax) return this.#connect();
    const call = { ...Promise.withResolvers<Client>(), sinceTick: this.#tick };
    (isUrgent ? this.#urgent : this.#waiting).add(call);
    if (!this.#isTicking) void this.#tickWhileCallsWait();
    return call.promise;
  }

  /** Call this whenever a client is released. A client that is still usable has had a response. */
  recordRelease(client: Client, isUsable: boolean): void {
    const lentAtMs = this.#lentAtMs.get(client);
    if (lentAtMs === undefined) return;
    this.#lentAtMs.delete(client);
    if (isUsable) {
      this.#lastResponseTick = this.#tick;
      this.#durationsMs.push(this.#options.clock.monotonic() - lentAtMs);
      if (this.#durationsMs.length > SAMPLES) this.#durationsMs.shift();
    }
    this.#passOn();
  }

  async #connect(): Promise<Client> {
    this.#used++;
    try {
      const client = await this.#options.connect();
      this.#lentAtMs.set(client, this.#options.clock.monotonic());
      return client;
    } catch (thrown) {
      this.#passOn();
      throw thrown;
    }
  }

  /** Gives a free place to the next call. Urgent calls get every second place, so many probes cannot stop the work. */
  #passOn(): void {
    this.#used--;
    this.#wasUrgent = this.#urgent.size > 0 && (!this.#wasUrgent || this.#waiting.size === 0);
    const calls = this.#wasUrgent ? this.#urgent : this.#waiting;
    const [call] = calls;
    if (call === undefined) return;
    calls.delete(call);
    void this.#serve(call);
  }

  async #serve(call: Call<Client>): Promise<void> {
    this.#connecting.add(call);
    try {
      const client = await this.#connect();
      const hasTimedOut = !this.#connecting.has(call);
      if (hasTimedOut) client.release();
      else call.resolve(client);
    } catch (thrown) {
      call.reject(thrown);
    }
    this.#connecting.delete(call);
  }

  async #tickWhileCallsWait(): Promise<void> {
    const all = [this.#waiting, this.#urgent, this.#connecting];
    this.#isTicking = true;
    while (all.some((calls) => calls.size > 0)) {
      await this.#options.sleeper.sleep(TICK_MS);
      this.#tick++;
      for (const calls of all) this.#rejectOverdue(calls);
      if (this.#expectedWaitMs() < SHORT_WAIT_MS) this.#lastShortTick = this.#tick;
    }
    this.#isTicking = false;
  }

  #rejectOverdue(calls: Set<Call<Client>>): void {
    const { where, poolMax, poolMaxSetting, acquireTimeoutMs, busyTimeoutMs = acquireTimeoutMs } = this.#options;
    const isSilent = this.#msSince(this.#lastResponseTick) >= acquireTimeoutMs;
    const timeoutMs = isSilent ? acquireTimeoutMs : busyTimeoutMs;
    for (const call of calls) {
      if (this.#msSince(call.sinceTick) < timeoutMs) continue;
      const pool = `${poolMaxSetting}=${poolMax}`;
      const what = isSilent
        ? `has not responded on any connection (${pool}) for ${timeoutMs} ms: it cannot be reached, or is blocked`
        : `responds, but no connection was free for ${timeoutMs} ms: raise ${pool}, or find out why it is slow`;
      calls.delete(call);
      call.reject(new Fault('unavailable', `${where} ${what}`));
    }
  }

  #expectedWaitMs(callMs = meanOf(this.#durationsMs)): number {
    return (this.#waiting.size * callMs) / this.#options.poolMax;
  }

  #msSince(tick: number): number {
    return (this.#tick - tick) * TICK_MS;
  }
}

function meanOf(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0) / Math.max(1, values.length);
}
