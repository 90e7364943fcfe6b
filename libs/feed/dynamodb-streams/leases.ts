import { asFault, type Clock, type Fault, type Logger, mapConcurrent } from '@tidemark/kernel';
import { CensusReader } from './census.ts';
import { type LeaseRow, type LeaseTable, segmentState, SHARD_END } from './lease-table.ts';
import type { LeaseEvent, StreamsMetrics } from './report.ts';
import { ShardReader } from './shard.ts';

export interface LeasesOptions {
  readonly table: LeaseTable;
  readonly clock: Clock;
  readonly log: Logger;
  readonly metrics: StreamsMetrics;
  readonly me: string;
  readonly leaseMs: number;
  /** Called for each lease that is no longer held, for whatever reason. */
  readonly over: (hold: ActiveLease, isEnded: boolean) => void;
}

export interface Taking {
  /** The row as it was seen, or null if there is none yet. */
  readonly seen: LeaseRow | null;
  /** What its new owner begins with. */
  readonly next: LeaseRow;
  readonly event: 'taken' | 'taken_over' | 'stolen';
  readonly make: (row: LeaseRow, confirmedAtMs: number) => ActiveLease;
}

const WRITES_MAX = 16;

/**
 * The leases that this worker holds.
 *
 *     take ─▶ held ─ renewed every leaseMs / 3 ─▶ ... ─▶ released (at its end, or at close)
 *               │
 *               ├─ not confirmed for leaseMs: nothing is read under it until a write succeeds
 *               └─ a write finds another owner or epoch: lost
 *
 * Another worker takes it only after it saw the row unchanged for leaseMs, and by then this worker has stopped reading
 * (FLD-5).
 */
export class WorkerLeases {
  readonly held = new Map<string, ActiveLease>();
  readonly #options: LeasesOptions;

  constructor(options: LeasesOptions) {
    this.#options = options;
  }

  /** Whether the worker may read under it now. */
  isConfirmed({ confirmedAtMs }: ActiveLease): boolean {
    return this.#options.clock.monotonic() - confirmedAtMs < this.#options.leaseMs;
  }

  /** Does nothing when another worker was faster. */
  async take({ seen, next, event, make }: Taking): Promise<void> {
    const { table, clock, me, metrics } = this.#options;
    const sentAtMs = clock.monotonic();
    const counters = { counter: next.counter + 1, epoch: next.epoch + 1, switches: next.switches + 1 };
    const row = { ...next, ...counters, owner: me };
    if (!(await table.swap(seen, row))) return;
    const hold = make(row, sentAtMs);
    this.held.set(row.key, hold);
    this.#report(event, hold);
    metrics.held(this.#count(false), this.#count(true));
  }

  /**
   * Writes the leases that were not written recently. Tries all, then rejects with the first fault. A lost lease is not
   * a fault. Unless it `keepsShards`, only those of census segments are written.
   */
  async renew(keepsShards: boolean): Promise<void> {
    let fault: Fault | null = null;
    const nowMs = this.#options.clock.monotonic();
    const kept = [...this.held.values()].filter(({ isSegment }) => keepsShards || isSegment);
    const due = kept.filter((hold) => hold.isUnstored || nowMs - hold.confirmedAtMs >= this.#options.leaseMs / 6);
    await mapConcurrent(due, WRITES_MAX, async (hold) => {
      await this.store(hold).catch((thrown: unknown) => (fault ??= asFault(thrown)));
    });
    if (fault !== null) throw fault;
  }

  /** Drops the leases that other workers have taken. A worker that does not renew them would not find out. */
  dropTaken(rows: ReadonlyMap<string, LeaseRow>): void {
    for (const [key, hold] of this.held) if ((rows.get(key)?.epoch ?? 0) > hold.row.epoch) this.#drop(hold, 'lost');
  }

  /**
   * Stores the safe checkpoint, which renews the lease, or releases a lease that is at its end. Throws the faults of
   * the table.
   */
  store(hold: ActiveLease): Promise<void> {
    return hold.write(async () => {
      if (hold.isOver) return;
      if (hold.isEnded) return this.#release(hold, this.#options.table);
      const { table, clock } = this.#options;
      const sentAtMs = clock.monotonic();
      const { row, safe } = hold;
      const switches = safe === row.checkpoint ? row.switches : 0;
      const { readAtMs } = hold;
      const stored = await table.keep({ ...row, counter: row.counter + 1, checkpoint: safe, switches, readAtMs });
      if (stored === null) return this.#drop(hold, 'lost');
      if (stored.checkpoint !== row.checkpoint) hold.checkpointedAtMs = sentAtMs;
      hold.row = stored;
      hold.confirmedAtMs = sentAtMs;
    });
  }

  /**
   * Releases all leases with their last safe checkpoints, so that other workers can take them at once. One that cannot
   * be written expires.
   */
  async releaseAll(table: LeaseTable): Promise<void> {
    await mapConcurrent([...this.held.values()], WRITES_MAX, async (hold) => {
      // From now on nothing is read under it.
      hold.isBlocked = true;
      await hold
        .write(async () => {
          if (!hold.isOver) await this.#release(hold, table);
        })
        .catch((thrown: unknown) => this.#drop(hold, 'lost', asFault(thrown).message));
    });
  }

  async #release(hold: ActiveLease, table: LeaseTable): Promise<void> {
    const { row, safe } = hold;
    const switches = safe === row.checkpoint ? row.switches : 0;
    const isStored = await table.release({ ...row, checkpoint: safe, switches, readAtMs: hold.readAtMs });
    this.#drop(hold, isStored ? 'released' : 'lost');
  }

  #drop(hold: ActiveLease, event: LeaseEvent, reason?: string): void {
    if (hold.isOver) return;
    hold.stop.abort();
    this.held.delete(hold.row.key);
    this.#report(event, hold, reason);
    this.#options.metrics.held(this.#count(false), this.#count(true));
    this.#options.over(hold, event === 'released' && hold.isEnded);
  }

  #report(event: LeaseEvent, { row }: ActiveLease, reason?: string): void {
    const { log, metrics } = this.#options;
    metrics.lease(event);
    const fields = { lease: row.key, event, epoch: row.epoch, checkpoint: row.checkpoint, switches: row.switches };
    if (event === 'lost') log.warn({ ...fields, reason }, 'a lease was lost');
    else log.info(fields, 'a lease changed owner');
  }

  #count(isSegment: boolean): number {
    return [...this.held.values()].filter((hold) => hold.isSegment === isSegment).length;
  }
}

/** A lease that this worker holds, with the reader that works under it. */
export class ActiveLease {
  readonly reader: ShardReader | CensusReader;
  /** Aborted when the lease is no longer held. */
  readonly stop = new AbortController();
  /** The row as it was last stored. */
  row: LeaseRow;
  /** When the last successful write was sent, on the monotonic clock. */
  confirmedAtMs: number;
  /** When a new checkpoint was stored last. */
  checkpointedAtMs = -Infinity;
  /** How far the effects are stored: the row's next checkpoint. */
  safe: string;
  /** A shard that must not be read: its parent appeared and is not finished. */
  isBlocked = false;
  isReading = false;
  #writes: Promise<void> = Promise.resolve();

  constructor(row: LeaseRow, reader: ShardReader | CensusReader, confirmedAtMs: number) {
    this.row = row;
    this.reader = reader;
    this.confirmedAtMs = confirmedAtMs;
    this.safe = row.checkpoint;
  }

  get isOver(): boolean {
    return this.stop.signal.aborted;
  }

  get isSegment(): boolean {
    return this.reader instanceof CensusReader;
  }

  /** The reader of a shard that the last call did not find. */
  get missing(): ShardReader | null {
    return this.reader instanceof ShardReader && this.reader.isMissing ? this.reader : null;
  }

  get readAtMs(): number {
    return this.reader instanceof ShardReader ? this.reader.readAtMs : 0;
  }

  get isUnstored(): boolean {
    return this.safe !== this.row.checkpoint;
  }

  /** Everything is read, and its effects are stored. */
  get isEnded(): boolean {
    return this.isSegment
      ? segmentState({ ...this.row, checkpoint: this.safe }).after === 'end'
      : this.safe === SHARD_END;
  }

  /** Runs one write of the row at a time. */
  write(work: () => Promise<void>): Promise<void> {
    const done = this.#writes.then(work);
    this.#writes = done.catch(() => {});
    return done;
  }
}
