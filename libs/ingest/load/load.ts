import { type Clock, type Sleeper, WINDOW_RECORDS_MAX } from '@tidemark/kernel';
import { type Cpu, RETRY_AFTER } from './cpu.ts';
import { Line, type OnTurn } from './line.ts';
import { Yielding } from './yielding.ts';
import type { Failure } from '../settle.ts';

/** A larger post is an import. */
const BATCH_RECORDS_MAX = 64 * WINDOW_RECORDS_MAX;
/** The same for a post whose records are published one by one. */
const ONE_BY_ONE_BATCH_RECORDS_MAX = 1024;

export const TICK_MS = 250;

/** The end of a post that is refused in the line. */
export const OVERLOADED: Failure = {
  status: 503,
  error: 'too many requests are waiting for the database',
  retryAfterMs: RETRY_AFTER.msMin,
  outcome: 'not-done',
  isOverloaded: true,
};

/**
 * Decides when a post begins, and when ingest is beyond its capacity, whatever the stores are (OPS-4). Posts of one
 * window, batches and imports have separate lines, so that none waits for the end of a much larger one. Posts that have
 * begun take turns window by window, and are always completed.
 */
export class Load {
  readonly #sleeper: Sleeper | null;
  readonly #cpu: Cpu | null;
  readonly #yielding: Yielding;
  readonly #small: Line;
  readonly #batches: Line;
  readonly #imports: Line;
  readonly #oneByOneBatches: Line;
  readonly #oneByOneImports: Line;
  readonly #lines: readonly Line[];
  #isTicking = false;

  /** Without a `sleeper`, the caller has to call `tick`. Without a `cpu`, posts wait only for the stores. */
  constructor(clock: Clock, sleeper: Sleeper | null = null, cpu: Cpu | null = null) {
    this.#sleeper = sleeper;
    this.#cpu = cpu;
    const yielding = new Yielding({
      clock,
      cpu: cpu?.smallPosts ?? null,
      small: () => this.#small.common,
      onHold: () => this.#startTicking(),
    });
    this.#yielding = yielding;
    this.#small = new Line(clock, yielding, null, null);
    this.#batches = new Line(clock, yielding, cpu?.batches ?? null, this.#small);
    this.#imports = new Line(clock, yielding, cpu?.batches ?? null, this.#batches);
    this.#oneByOneBatches = new Line(clock, yielding, null, null);
    this.#oneByOneImports = new Line(clock, yielding, null, this.#oneByOneBatches);
    this.#lines = [this.#small, this.#batches, this.#imports, this.#oneByOneBatches, this.#oneByOneImports];
  }

  /**
   * For a post whose body has not been read. `mayBeLarge`: it may have more than one window. Its size is then taken to
   * be one that the tenant has recently posted.
   */
  refuses(tenant: string, mayBeLarge: boolean, isOnOpenConnection = true): boolean {
    const lines = mayBeLarge ? this.#lines.filter((line) => line.isUsedBy(tenant)) : [this.#small];
    const isFlooded = (line: Line) => line === this.#small && this.#cpu?.connections.isFlooded === true;
    const refuses = (line: Line) =>
      line.refuses(tenant) || (isFlooded(line) && line.refusesInFlood({ tenant, isOnOpenConnection }));
    return lines.length > 0 && lines.every(refuses);
  }

  /** Call it when a connection closes that has had a post stored. */
  recordServedConnection(): void {
    this.#cpu?.connections.refund();
  }

  /** When more connections last arrived than the CPU could afford, on the monotonic clock. */
  get floodedAtMs(): number {
    return this.#cpu?.connections.floodedAtMs ?? -Infinity;
  }

  /** The `Retry-After` of a refusal. Call it once for each. */
  scheduleRetryMs(): number {
    return this.#cpu?.scheduleRetryMs() ?? RETRY_AFTER.msMin;
  }

  /**
   * Calls `onTurn` once: with null if the post is refused, and otherwise when it may begin, which is usually at once.
   * `records` may be an estimate if the post has more than one window.
   */
  enter(tenant: string, records: number, onTurn: OnTurn): void {
    const line = this.#lineFor(records);
    this.#join(line, tenant, records, line === this.#small ? this.#afterCpu(records, onTurn) : onTurn);
  }

  /**
   * Like `enter`, for a post that waits for each publish before the next. Its windows are long because of their round
   * trips, which says nothing about the load. So each publish counts as a full window, and must be reported.
   */
  enterOneByOne(tenant: string, records: number, onTurn: OnTurn): void {
    const line = records <= ONE_BY_ONE_BATCH_RECORDS_MAX ? this.#oneByOneBatches : this.#oneByOneImports;
    const begin = this.#afterCpu(Math.min(records, WINDOW_RECORDS_MAX), onTurn);
    this.#join(line, tenant, records * WINDOW_RECORDS_MAX, (progress) =>
      begin(progress && { ...progress, advance: () => progress.advance(WINDOW_RECORDS_MAX) }),
    );
  }

  /** While the stores are silent and no post arrives, nothing else moves the lines. */
  tick(): void {
    for (const line of this.#lines) line.tick();
    this.#yielding.update();
  }

  #lineFor(records: number): Line {
    if (records <= WINDOW_RECORDS_MAX) return this.#small;
    return records <= BATCH_RECORDS_MAX ? this.#batches : this.#imports;
  }

  /** The line takes this wait for a part of the time in the stores, so a full CPU is like any slow store to it. */
  #afterCpu(records: number, onTurn: OnTurn): OnTurn {
    return (progress) => {
      if (progress === null || this.#cpu === null) onTurn(progress);
      else void this.#cpu.smallPosts.wait(records).then(() => onTurn(progress));
    };
  }

  #join(line: Line, tenant: string, records: number, onTurn: OnTurn): void {
    line.enter(tenant, records, onTurn);
    if (!line.isEmpty) this.#startTicking();
  }

  #startTicking(): void {
    if (this.#sleeper !== null && !this.#isTicking) void this.#tickWhileWaiting(this.#sleeper);
  }

  async #tickWhileWaiting(sleeper: Sleeper): Promise<void> {
    this.#isTicking = true;
    while (!this.#yielding.isEmpty || this.#lines.some((line) => !line.isEmpty)) {
      await sleeper.sleep(TICK_MS);
      this.tick();
    }
    this.#isTicking = false;
  }
}
