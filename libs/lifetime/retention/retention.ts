import { asFault } from '@tidemark/kernel';
import {
  type DueList,
  Layouts,
  type RetentionScan,
  type StreamHead,
  type TransactionalLifetimeStore,
} from '@tidemark/op-store';
import { I64_MAX } from '@tidemark/wire';
import { restingPagesOf } from '../pages.ts';
import { changeLog, changeStream, enabledLog, leaseWork } from '../options.ts';
import { type CutOptions, type BlockingReader, StreamCut } from './cut.ts';
import { purge } from './erasure.ts';
import { type RuledStream, withoutIdle } from './idle-streams.ts';
import { assertOwner, claimArchive } from './ownership.ts';
import { type RetentionRule, ruleFor } from './rules.ts';
import { dueScan, SCAN_MS } from './scan.ts';

export interface RetentionOptions extends CutOptions {
  /**
   * Returns the current rules. While it rejects, nothing is archived or cut. Null if this relay has no retention file.
   */
  readonly rules: (() => Promise<readonly RetentionRule[]>) | null;
  readonly everyMs: number;
}

/** The result of one retention run. */
export interface RetentionStatus {
  /** False if this log may not change the archive. */
  isOwner: boolean;
  /** The first few failures of the run. */
  readonly problems: string[];
  /** The longest time that a due op has been held. */
  readonly heldMs: Record<BlockingReader['by']['kind'], number>;
}

/** Finds the rule of a stream. A partition has that of its table. */
type RuleOf = (stream: string) => Promise<RetentionRule | undefined>;

interface Run {
  readonly status: RetentionStatus;
  readonly rules: readonly RetentionRule[];
  readonly ruleOf: RuleOf;
  readonly mayDelete: boolean;
  /** False if the log has an archive that this relay cannot reach. */
  readonly mayPurge: boolean;
  mayGoOn(): Promise<boolean>;
  hasWrittenFiles: boolean;
}

/** Nothing is deleted for at least this long after the first run, so that running folds can register. */
const REGISTER_MS = 60_000;
/** How often a long run rechecks its rules, its lease and the owner of the archive. */
const RECHECK_MS = 5000;
const PROBLEMS_MAX = 10;

const newStatus = (): RetentionStatus => ({ isOwner: true, problems: [], heldMs: { fold: 0, reader: 0, consumer: 0 } });

/** Applies the rules to all streams periodically. If there are several relays, only one does the work. */
export class Retention {
  /** The result of the last finished run. */
  status = newStatus();
  readonly #options: RetentionOptions;
  readonly #name: string;
  #hasScanned = false;
  /**
   * The current run, or null if this relay has none. `sinceMs` is its start, moved back by the length of interrupted
   * runs. `isStored` says whether the lease records its length.
   */
  #work: { readonly sinceMs: number; readonly isStored: boolean } | null = null;
  #lastRunMs = 0;

  constructor(options: RetentionOptions) {
    this.#options = options;
    this.#name = Buffer.from(options.random.bytes(8)).toString('hex');
  }

  /**
   * How long the current run has lasted, or the last one if that is longer. It is 0 in a relay that leaves the work to
   * another. An interrupted run, in whichever relay, counts as the beginning of the next. Runs grow longer while
   * appends are faster than cuts.
   */
  get runMs(): number {
    return Math.max(this.#lastRunMs, this.#workedMs());
  }

  get hasRules(): boolean {
    return this.#options.rules !== null;
  }

  async run(signal: AbortSignal): Promise<void> {
    const { sleeper, everyMs } = this.#options;
    for (; !signal.aborted; await sleeper.sleep(everyMs, signal)) await this.tick(signal);
  }

  /** Runs retention once. Faults are reported in the status, not thrown. */
  async tick(signal?: AbortSignal): Promise<RetentionStatus> {
    const status = newStatus();
    await this.#guard(status, null, () => this.#run(status, signal));
    this.#lastRunMs = this.#workedMs();
    this.#work = null;
    return (this.status = status);
  }

  #workedMs(): number {
    return this.#work === null ? 0 : this.#options.clock.monotonic() - this.#work.sinceMs;
  }

  async #run(status: RetentionStatus, signal: AbortSignal | undefined): Promise<void> {
    const options = this.#options;
    const { lifetime, archive, clock, everyMs } = options;
    if (archive !== null) await claimArchive(options, archive);
    const rules = await options.rules?.();
    if (rules === undefined) return;
    const layouts = new Layouts(options.database);
    const ruleOf: RuleOf = async (stream) => ruleFor(rules, (await layouts.tableOfPartition(stream)) ?? stream);
    if (lifetime.kind === 'two_phase') await listWritten(lifetime.due, ruleOf, signal);
    if (!(await this.#lease())) return;
    const log = await enabledLog(lifetime);
    const run: Run = {
      status,
      rules,
      ruleOf,
      mayGoOn: this.#watch(rules, signal),
      hasWrittenFiles: false,
      mayPurge: archive !== null || log.run === 0,
      mayDelete: clock.now() - log.firstRunMs! >= Math.max(everyMs, REGISTER_MS),
    };
    if (lifetime.kind === 'two_phase') await this.#visitDue(run, lifetime.due, log.scan);
    else await this.#visitAll(run, lifetime, signal);
    // A copy of the archive that was made during this run lacks files, so it must not have the newest marker.
    if (archive !== null && run.hasWrittenFiles) await claimArchive(options, archive);
    if (!this.#work?.isStored || !(await run.mayGoOn())) return;
    await changeLog(lifetime, ({ worker }) =>
      worker?.name === this.#name ? { worker: { name: worker.name, untilMs: worker.untilMs } } : null,
    );
  }

  async #visitAll(run: Run, lifetime: TransactionalLifetimeStore, signal: AbortSignal | undefined): Promise<void> {
    const { database, sleeper } = this.#options;
    for (const stream of run.mayPurge ? await lifetime.unpurged() : []) {
      if (!(await run.mayGoOn())) return;
      await this.#guard(run.status, stream, () => this.#purge(stream));
    }
    for await (const page of restingPagesOf(this.#options, (after, limit) => database.streams(after, limit), signal)) {
      if (!(await run.mayGoOn())) return;
      for (const { stream, head } of await this.#busyOf(run, page)) {
        await sleeper.sleep(0);
        if (!(await run.mayGoOn())) return;
        await this.#guard(run.status, stream, () => this.#cut(run, stream, head));
      }
    }
  }

  /**
   * Returns the streams of the page that have work. If that check fails, it returns all that have a rule, so that a
   * damaged stream is named and holds up no other.
   */
  async #busyOf({ ruleOf }: Run, page: readonly StreamHead[]): Promise<readonly RuledStream[]> {
    const ruled: RuledStream[] = [];
    for (const entry of page) {
      const rule = await ruleOf(entry.stream);
      if (rule !== undefined) ruled.push({ ...entry, rule });
    }
    return withoutIdle(this.#options, ruled).catch((thrown: unknown) => {
      const reason = asFault(thrown).message;
      this.#options.log.warn({ reason }, 'retention could not batch-read a page of streams, and reads each one');
      return ruled;
    });
  }

  /**
   * Visits the streams that are due. An occasional full scan finds what the due list misses: streams of new rules, of
   * other writers, and of a relay that died before it listed them.
   */
  async #visitDue(run: Run, due: DueList, lastScan: RetentionScan | undefined): Promise<void> {
    const nowMs = this.#options.clock.now();
    const visited = new Set<string>();
    for await (const stream of due.take(nowMs)) {
      visited.add(stream);
      await this.#visit(run, due, stream);
      if (!(await run.mayGoOn())) return;
    }
    const scan = dueScan(lastScan, run.rules, nowMs, !this.#hasScanned);
    if (scan !== null) await this.#scanSlice(run, due, scan, visited);
  }

  /** Continues the scan for one interval, and stores its position for the next run of any relay. */
  async #scanSlice(run: Run, due: DueList, from: RetentionScan, visited: ReadonlySet<string>): Promise<void> {
    const { lifetime, clock, everyMs } = this.#options;
    const endsAtMs = clock.monotonic() + everyMs;
    let scan = from;
    try {
      for await (const stream of due.all(from.after)) {
        if (!visited.has(stream)) await this.#visit(run, due, stream);
        if (!(await run.mayGoOn())) return;
        scan = { ...scan, after: stream, streams: scan.streams + 1 };
        if (clock.monotonic() >= endsAtMs) return;
      }
      scan = { ...scan, after: null, endedAtMs: clock.now() };
    } finally {
      const { worker } = await changeLog(lifetime, (log) => (log.worker?.name === this.#name ? { scan } : null));
      this.#hasScanned ||= worker?.name === this.#name;
    }
  }

  async #visit(run: Run, due: DueList, stream: string): Promise<void> {
    const { lifetime, clock } = this.#options;
    const nowMs = clock.now();
    let restMs = 0;
    await this.#guard(run.status, stream, async () => {
      const [state, newest] = await Promise.all([lifetime.stream(stream), lifetime.lastOp(stream, I64_MAX)]);
      if (run.mayPurge && state.erasedThrough > state.cleanedUpThrough) await this.#purge(stream);
      restMs = newest > 0n ? await this.#cut(run, stream, newest) : Infinity;
    });
    if (restMs < SCAN_MS) await due.put(stream, nowMs + restMs);
  }

  async #purge(stream: string): Promise<void> {
    const cleanedUpThrough = await purge(this.#options, stream);
    await changeStream(this.#options.lifetime, stream, () => ({ cleanedUpThrough }));
  }

  /** Applies the stream's rule. The result is that of `StreamCut.run`. */
  async #cut(run: Run, stream: string, head: bigint): Promise<number> {
    const { status, ruleOf, mayDelete, mayGoOn } = run;
    const rule = await ruleOf(stream);
    if (rule === undefined) return Infinity;
    const cut = new StreamCut(this.#options, stream, head, rule);
    try {
      await cut.note();
      return mayDelete || !rule.deletes ? await cut.run(mayGoOn) : 0;
    } finally {
      run.hasWrittenFiles ||= cut.hasWrittenFiles;
      const { held } = cut;
      const { heldMs } = status;
      if (held) heldMs[held.by.kind] = Math.max(heldMs[held.by.kind], this.#options.clock.now() - held.sinceMs);
    }
  }

  /** Takes or extends the lease on the work. Returns false if another relay has it. */
  async #lease(): Promise<boolean> {
    const { clock, everyMs } = this.#options;
    const nowMs = clock.now();
    // Only a run that extends its lease stores its length, so that a short run needs no write at its end.
    const worked = this.#work && { workedMs: this.#workedMs() };
    const worker = await leaseWork(this.#options, this.#name, everyMs, ({ worker, firstRunMs }, lease) => {
      if (lease === null) return worked && { worker: { ...worker!, ...worked } };
      return { worker: { ...worker, ...worked, ...lease }, firstRunMs: firstRunMs ?? nowMs };
    });
    if (worker === null) return false;
    const sinceMs = this.#work?.sinceMs ?? clock.monotonic() - (worker.workedMs ?? 0);
    this.#work = { sinceMs, isStored: worker.workedMs !== undefined };
    return true;
  }

  /**
   * Returns a function that says whether the run may continue. When an operator corrects a rule, the run that follows
   * the old rule stops.
   */
  #watch(rules: readonly RetentionRule[], signal: AbortSignal | undefined): () => Promise<boolean> {
    const options = this.#options;
    let checkedAtMs = options.clock.monotonic();
    return async () => {
      if (signal?.aborted) return false;
      if (options.clock.monotonic() - checkedAtMs < RECHECK_MS) return true;
      if (options.archive !== null) await assertOwner(options, options.archive);
      if (!(await this.#lease()) || JSON.stringify(await options.rules?.()) !== JSON.stringify(rules)) return false;
      checkedAtMs = options.clock.monotonic();
      return true;
    };
  }

  async #guard(status: RetentionStatus, stream: string | null, work: () => Promise<unknown>): Promise<void> {
    try {
      await work();
    } catch (thrown) {
      const { code, message } = asFault(thrown);
      if (code === 'conflict') status.isOwner = false;
      if (status.problems.length === PROBLEMS_MAX) return;
      status.problems.push(message);
      this.#options.log.warn(
        { stream, reason: message },
        'retention failed: the ops stay in the database until a later run',
      );
    }
  }
}

/**
 * Adds the streams that this relay has written to the due list. Every relay does this for the one that has the lease.
 */
async function listWritten(due: DueList, ruleOf: RuleOf, signal: AbortSignal | undefined): Promise<void> {
  const written = due.written();
  for (const stream of [...written]) {
    if (signal?.aborted) return;
    written.delete(stream);
    if ((await ruleOf(stream)) !== undefined) await due.put(stream, 0);
  }
}
