import { Fault, type Sleeper } from '@tidemark/kernel';

/** How the calls of a service wait for a connection. */
export interface Queueing {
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

interface WaitingCall<Client> extends PromiseWithResolvers<Client> {
  readonly sinceTick: number;
}

/** Timeouts count ticks, so that a pause of this process is not taken for silence of the database. */
const TICK_MS = 100;

/**
 * The calls that wait for a connection of a pool. Unlike the queue of pg, it lets probes go first, and tells a busy
 * pool from a silent database.
 */
export class PoolQueue<Client extends { release(): void }> {
  readonly #options: PoolQueueOptions<Client>;
  readonly #waiting = new Set<WaitingCall<Client>>();
  readonly #urgent = new Set<WaitingCall<Client>>();
  /** Calls that have waited, and whose connection is being made. */
  readonly #connecting = new Set<WaitingCall<Client>>();
  readonly #lent = new Set<Client>();
  /** Connections that are lent or being made. */
  #used = 0;
  #wasUrgent = false;
  #isTicking = false;
  #tick = 0;
  #lastResponseTick = -Infinity;

  constructor(options: PoolQueueOptions<Client>) {
    this.#options = options;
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
    if (!this.#lent.delete(client)) return;
    if (isUsable) this.#lastResponseTick = this.#tick;
    this.#passOn();
  }

  async #connect(): Promise<Client> {
    this.#used++;
    try {
      const client = await this.#options.connect();
      this.#lent.add(client);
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

  async #serve(call: WaitingCall<Client>): Promise<void> {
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
    }
    this.#isTicking = false;
  }

  #rejectOverdue(calls: Set<WaitingCall<Client>>): void {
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

  #msSince(tick: number): number {
    return (this.#tick - tick) * TICK_MS;
  }
}
