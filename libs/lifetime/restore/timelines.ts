/**
 * A timeline is the life of a log between two restores. Its ops have seqs above its base, the microsecond in which it
 * began (LIF-11). Such seqs stay below 2^53 until the year 2255.
 */
import { asFault, Fault, highest, TIMELINE_BLOCKED } from '@tidemark/kernel';
import { type Gap, headsOf, type LifetimeStore, type OpStore, type StreamLifetime } from '@tidemark/op-store';
import { goneThrough } from '../pages.ts';
import { changeLog, type LifetimeOptions } from '../options.ts';
import { NO_ARCHIVE } from '../retention/ownership.ts';

const NOTE_MS = 3_600_000;
const POLL_MS = 10_000;

/** The timelines of a log, as this process last saw them. */
export class Timelines {
  readonly #options: LifetimeOptions;
  #bases: readonly bigint[] = [];
  #hasArchive = false;
  /** Why `keep` last failed to begin a timeline, if only an operator can fix it. */
  #obstacle: Fault | null = null;

  constructor(options: LifetimeOptions) {
    this.#options = options;
  }

  /** The base of the newest timeline, or 0 if the log was never restored. */
  get base(): bigint {
    return this.#bases.at(-1) ?? 0n;
  }

  async refresh(): Promise<void> {
    const log = await this.#options.lifetime.log();
    this.#bases = log?.bases ?? [];
    this.#hasArchive = (log?.run ?? 0) > 0;
  }

  /** Returns the warnings for `/readyz`. Another process may give the log an archive while this one runs. */
  warnings(): string[] {
    return this.#hasArchive && this.#options.archive === null ? [NO_ARCHIVE] : [];
  }

  /**
   * The check for `/readyz`. A copy that cannot begin its timeline refuses every append, although its database accepts
   * writes.
   */
  assertWritable(): void {
    if (this.#obstacle === null) return;
    const summary = TIMELINE_BLOCKED;
    throw new Fault('misconfigured', `${summary}: ${this.#obstacle.message}`, { summary, cause: this.#obstacle });
  }

  /**
   * A relay runs this to detect a failover even while nothing is appended. It also records the time before which no
   * timeline may begin.
   */
  keep(signal: AbortSignal): Promise<void> {
    const { lifetime, clock } = this.#options;
    return this.#poll(signal, async () => {
      await this.#beginIfCopy();
      await changeLog(lifetime, ({ notedMs }) => (clock.now() - notedMs < NOTE_MS ? null : { notedMs: clock.now() }));
    });
  }

  async #beginIfCopy(): Promise<void> {
    try {
      await this.#options.lifetime.beginTimeline();
      this.#obstacle = null;
    } catch (thrown) {
      const fault = asFault(thrown);
      if (fault.code === 'misconfigured') this.#obstacle = fault;
      throw fault;
    }
  }

  /** Calls `onBegun` soon after a timeline has begun. */
  watch(signal: AbortSignal, onBegun: () => void): Promise<void> {
    let known = this.base;
    return this.#poll(signal, async () => {
      if (this.base !== known) onBegun();
      known = this.base;
    });
  }

  async #poll(signal: AbortSignal, look: () => Promise<void>): Promise<void> {
    // Failures are ignored here, because the readiness check and appends report them.
    for (; !signal.aborted; await this.#options.sleeper.sleep(POLL_MS, signal))
      await this.refresh()
        .then(look)
        .catch(() => {});
  }

  async erasure(stream: string): Promise<Pick<StreamLifetime, 'erasedThrough'>> {
    const { database, lifetime } = this.#options;
    if ((await lifetime.log()) !== null) return lifetime.stream(stream);
    // Without retention and archive, only the database knows of an erasure.
    const [end] = await database.ends([stream]);
    return end!;
  }

  /**
   * Returns for each stream where the erasure ends that folds follow, or 0 if it has none. That is one which `erase`
   * made, or which a restore repeated. In SQL it takes at most two statements.
   */
  async followedErasures(streams: readonly string[]): Promise<bigint[]> {
    const { database, lifetime } = this.#options;
    const ends = await database.ends(streams);
    const others = ends.filter((end) => this.base > 0n && end.erasedThrough > 0n && !end.endsViews);
    const states = others.length > 0 ? await lifetime.streams(others.map(({ stream }) => stream)) : [];
    const repeated = new Map(others.map((end, at) => [end, states[at]!.erasedAgainThrough]));
    return ends.map((end) => (end.endsViews ? end.erasedThrough : (repeated.get(end) ?? 0n)));
  }

  /**
   * Returns the stream's last seq before the first restore since `sinceMs` that nobody has declared to be production,
   * or null if there is none. It is never below the ops that are left.
   */
  async headBeforeRestore(stream: string, sinceMs: number): Promise<bigint | null> {
    const { lifetime } = this.#options;
    const log = await lifetime.log();
    const base = log?.bases.find((candidate) => candidate > (log.webhooksBase ?? 0n) && candidate / 1000n >= sinceMs);
    if (base === undefined) return null;
    const gone = goneThrough(await lifetime.stream(stream));
    return highest(await lastBefore(lifetime, stream, base), gone);
  }

  /** Returns the stream's jumps that end above `after`. It costs nothing if there are none. */
  async jumps(stream: string, after: bigint): Promise<Gap[]> {
    return after >= this.base
      ? []
      : (await jumpsOf(this.#options.lifetime, stream, this.#bases)).filter(([, to]) => to > after);
  }

  /**
   * Returns the seq after which a reader with this cursor holds ops that the log has lost (LIF-13), or null if it holds
   * none.
   */
  async lostAfter(stream: string, cursor: bigint): Promise<bigint | null> {
    const { lifetime, database } = this.#options;
    const base = this.#bases.find((candidate) => candidate >= cursor);
    if (base === undefined || base === cursor || cursor <= 0n) return null;
    const end = await lastBefore(lifetime, stream, base);
    const [hole] = await this.holes(stream, end);
    const last = hole ? hole[0] - 1n : end;
    // Erased ops must not be pushed again.
    return cursor > last && cursor > (await database.floor(stream)) ? last : null;
  }

  /** Returns the seqs before the last op of a timeline whose ops a backup may have lost by splitting a transaction. */
  async holes(stream: string, last: bigint): Promise<readonly Gap[]> {
    const { lifetime, database } = this.#options;
    if (lifetime.kind === 'transactional') return [];
    const after = highest(await database.floor(stream), ...this.#bases.filter((base) => base <= last));
    return after < last ? lifetime.holes(stream, after, last) : [];
  }

  /**
   * Wraps the log for a fold. Every stream appears to reach the base, so every watermark crosses the jump, where its
   * view is compared with the log (LIF-14).
   */
  reachingBase(log: OpStore): OpStore {
    return {
      ...log,
      head: async (stream) => highest(await log.head(stream), this.base),
      heads: async (streams) => (await headsOf(log, streams)).map((head) => highest(head, this.base)),
      burnedThrough: async (stream, after) => {
        const { base } = this;
        const through = await log.burnedThrough(stream, after);
        return through < base && (await log.head(stream)) <= through ? base : through;
      },
    };
  }
}

/**
 * Returns, for each base, the unused seqs between the stream's last op (or the previous base) and that base. Ops that a
 * restore lost had such seqs.
 */
export async function jumpsOf(lifetime: LifetimeStore, stream: string, bases: readonly bigint[]): Promise<Gap[]> {
  const jumps: Gap[] = [];
  for (const [nth, base] of bases.entries())
    jumps.push([highest(await lastBefore(lifetime, stream, base), bases[nth - 1] ?? 0n) + 1n, base]);
  return jumps.filter(([from, to]) => from <= to);
}

/**
 * Returns the seq of the stream's last op before the timeline with this base, wherever that op is now. It may be 0
 * after a later erasure.
 */
export async function lastBefore(lifetime: LifetimeStore, stream: string, base: bigint): Promise<bigint> {
  // The database is read first, so that a concurrent cut shows in the lifetime.
  const stored = await lifetime.lastOp(stream, base);
  const { jumps, floor, erasedThrough } = await lifetime.stream(stream);
  const jump = jumps.find(([from, to]) => from <= base && base <= to);
  return jump ? jump[0] - 1n : highest(stored, ...[floor, erasedThrough].filter((seq) => seq <= base));
}
