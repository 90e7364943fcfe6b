import { Fault, type Logger, LruMap, asFault, highest } from '@tidemark/kernel';
import type { FoldTables } from '@tidemark/tables';
import type { StoredMark } from '@tidemark/views';
import { parsePartitionName } from '@tidemark/wire';
import { EmitStarts, type Starts, continues, hasNoStates, statesThrough } from './emit-starts.ts';
import { ANY_KEY } from '../projections/failures.ts';
import { EmittedTables, type EmittedTablesOptions, emittedStreamOf } from './emitted-tables.ts';
import { LoggedStarts, readLoggedStart } from './logged-starts.ts';
import { NO_PROJECTIONS, type Projections } from '../projections/projections.ts';
import type { EmittedRecord } from '../projections/state-fold.ts';
import { type StoredRecordsOptions, findLoss, findNewestCause, traceRecords } from './stored-records.ts';

export interface EmitterOptions extends Omit<EmittedTablesOptions, 'timelines'>, StoredRecordsOptions {
  readonly tables?: Pick<FoldTables, 'rulesOf'> | undefined;
  readonly projections?: Projections | undefined;
  readonly log: Pick<Logger, 'warn'>;
  /** False if the states of the kind may be wrong. That they have paused is no reason. */
  readonly mayEmit?: (stream: string, kind: string, mark: StoredMark) => Promise<boolean>;
}

/** Takes the records of the projections that have `emit`. */
export interface Emission {
  /** Called before the first event. */
  prepare(kind: string): Promise<void>;
  /** Called before states are stored, also if their events gave no record. After false the projections pause. */
  emit(kind: string, records: readonly EmittedRecord[]): Promise<boolean>;
}

/** The shown epoch of a stream, and the build that is to replace it. */
export interface Epochs {
  readonly stream: string;
  readonly shown: StoredMark;
  readonly build: StoredMark;
  /** The revisions of the table's file that the two have. */
  readonly revisions: Readonly<Record<'shown' | 'build', number>>;
}

/** Why the projections of a shown epoch have paused. */
interface Hold {
  readonly epoch: number;
  /** The projection that they wait for. */
  readonly kind: string;
  readonly attempt: number;
  /** On the monotonic clock. */
  readonly retryAtMs: number;
  /** Null if the reads of the states say it already. */
  readonly problem: Problem | null;
}

type Problem = Pick<Fault, 'code' | 'message'>;

const STREAMS_MAX = 10_000;
const RETRY_MS_MIN = 100;
const RETRY_MS_MAX = 5000;
/** So many take about three seconds. */
const LASTING_ATTEMPTS = 5;
/** A hold that is not tried again for so long was ended by another worker, or by a rebuild. */
const ENDED_MS = 30_000;

/**
 * Decides what becomes of the records that projections return (PRJ-5). There are two rules:
 *
 * 1. A record is in the log before its state is stored. So a worker that dies returns it again, and one that skips an
 *    event knows that its record is stored. If a record cannot be appended now, the projections pause before it.
 * 2. Only the shown epoch appends. A build drops the records of events that the shown epoch has judged, and pauses at
 *    any other. It goes on when the shown epoch has passed that event, or when it is shown itself. The only
 *    exception are the records of a void, which a build appends right before it is shown.
 */
export class Emitter {
  readonly #options: EmitterOptions;
  readonly #tables: EmittedTables;
  readonly #logged: LoggedStarts;
  /** Each has the name of its stream, or is one of those that `voidsOf` and `startOf` name, which pause nothing. */
  readonly #holds = new Map<string, Hold>();
  /** The epoch of each stream's build that has paused at a record. */
  readonly #pausedBuilds = new LruMap<string, number>(STREAMS_MAX);

  constructor(options: EmitterOptions) {
    this.#options = options;
    this.#tables = new EmittedTables(options);
    this.#logged = new LoggedStarts(options);
  }

  /** `mark` is the stored one at which a tally begins. */
  begin(stream: string, mark: StoredMark): Emission {
    if (this.#pausedBuilds.get(stream) === mark.epoch) this.#pausedBuilds.delete(stream);
    return {
      // The present is the moment at which a build begins, however long it takes.
      prepare: async (kind) => void (hasNoStates(mark) && (await this.#prepare(stream, mark, kind))),
      emit: (kind, records) => this.#emit(stream, mark, kind, records),
    };
  }

  /** Returns the cause of the stream's newest record, or 0. */
  findNewestCause(stream: string, shown: StoredMark, kind: string): Promise<bigint> {
    return findNewestCause(this.#options, stream, shown, kind);
  }

  /** Appends what a void has changed. After false, call it again later. */
  async emitForVoids({ stream, shown, revisions }: Epochs, kind: string, records: EmittedRecord[]): Promise<boolean> {
    // The states in the old stream of a split table are refused.
    if ((await this.#options.layouts.of(stream)) !== null) return true;
    // If another fold is ahead, handlers know more than these shown states, and the op ids may hide no repeat.
    const told = await this.#logged.readTold(stream, kind);
    if (told !== null && revisions.shown < told && told <= revisions.build) return true;
    const outcome =
      this.#findClash(stream, kind) ?? (await this.#tables.append(stream, shown, kind, records).catch(asFault));
    if (!(outcome instanceof Fault) && parsePartitionName(stream) !== null) {
      const { trace } = new EmitStarts(this.#options.views, stream, kind);
      await trace.add(shown.epoch, { newestOfVoid: highest(0n, ...outcome.seqs) });
    }
    return this.#holdVoidsAtFault(stream, shown, kind, outcome);
  }

  /** Call it when all records of a void are appended. After false, call it again later. */
  async endVoids({ stream, shown, revisions }: Epochs, kind: string): Promise<boolean> {
    const outcome = await this.#logged.noteTold(stream, kind, revisions.build).catch(asFault);
    return this.#holdVoidsAtFault(stream, shown, kind, outcome);
  }

  /** Returns the kinds of the epoch that emit, if this worker has their code. */
  kindsIn({ revisions }: StoredMark): string[] {
    const { projections = NO_PROJECTIONS } = this.#options;
    return (projections.ofEpoch(revisions) ?? []).flatMap(({ kind, emit }) => (emit === undefined ? [] : kind));
  }

  /** Copies the starts of the epoch into the log. After false, call it again later. */
  async logStarts(stream: string, mark: StoredMark): Promise<boolean> {
    let areLogged = true;
    for (const kind of this.kindsIn(mark)) {
      const starts = await new EmitStarts(this.#options.views, stream, kind).read(mark.epoch);
      if (starts !== null && !(await this.#logStart(stream, mark, kind, starts(ANY_KEY)))) areLogged = false;
    }
    return areLogged;
  }

  /** Call it after a turn. Returns when the paused projections of the stream need another, or null. */
  nextAttempt(stream: string, shown: StoredMark): number | null {
    const hold = this.#holdOf(stream, shown);
    if (hold === undefined) this.#holds.delete(stream);
    return hold?.retryAtMs ?? null;
  }

  /** Returns why the projections have paused, if only an operator can end that. */
  refusalOf(stream: string, shown: StoredMark): string | null {
    const ofVoids = this.#holds.get(voidsOf(stream));
    const problem = (ofVoids?.epoch === shown.epoch ? ofVoids : this.#holdOf(stream, shown))?.problem;
    return problem && needsOperator(problem) ? problem.message : null;
  }

  /** Whether the last attempt has paused the epoch's projections. */
  isHeld(stream: string, { epoch }: StoredMark): boolean {
    return this.#holds.get(stream)?.epoch === epoch || this.#pausedBuilds.get(stream) === epoch;
  }

  /** Whether it is too early for another attempt. */
  rests(stream: string, { epoch }: StoredMark): boolean {
    const hold = this.#holds.get(stream);
    return hold?.epoch === epoch && this.#options.clock.monotonic() < hold.retryAtMs;
  }

  /** Says for each stream why its projections have paused, unless that may be over in a moment. */
  problems(): string[] {
    const nowMs = this.#options.clock.monotonic();
    for (const [stream, { retryAtMs }] of this.#holds) if (nowMs > retryAtMs + ENDED_MS) this.#holds.delete(stream);
    return [...this.#holds.values()].flatMap(({ problem, attempt }) =>
      problem && (needsOperator(problem) || attempt >= LASTING_ATTEMPTS) ? [problem.message] : [],
    );
  }

  /** Returns false after a fault. */
  #holdVoidsAtFault(stream: string, shown: StoredMark, kind: string, outcome: unknown): boolean {
    if (outcome instanceof Fault) {
      const what = `the void of ${stream} waits until ${kind} can emit to ${emittedStreamOf(stream, kind)}`;
      return this.#hold(stream, shown, kind, explained(what, outcome), voidsOf(stream));
    }
    this.#holds.delete(voidsOf(stream));
    return true;
  }

  #holdOf(stream: string, shown: StoredMark): Hold | undefined {
    const hold = this.#holds.get(stream);
    return hold?.epoch === shown.epoch && shown.notes?.pausedAt !== undefined ? hold : undefined;
  }

  async #emit(stream: string, mark: StoredMark, kind: string, records: readonly EmittedRecord[]): Promise<boolean> {
    const keys = records.map(({ key }) => key);
    // The build is read first, so that one that is shown between the two reads is not missed.
    const build = await this.#options.views.build(stream);
    const { shown, starts } = await this.#readStarts(stream, mark, kind, keys);
    if (starts === null) return false;
    // An event that a client pushes to the old stream of a split table has no state to go on from.
    const layout = records.length > 0 ? await this.#options.layouts.of(stream) : null;
    const due = records.filter(({ key, seq }) => seq >= starts(key) && (layout === null || seq <= layout.through));
    if (shown.epoch !== mark.epoch) {
      const pauses = due.length > 0 || mark.notes?.needsRebuild === true;
      if (pauses) this.#pausedBuilds.set(stream, mark.epoch);
      return !pauses;
    }
    // Wrong states pause even without a record, because the right ones may have one.
    if (shown.notes?.needsRebuild || (await this.#options.mayEmit?.(stream, kind, shown)) === false)
      return this.#hold(stream, shown, kind, null);
    // Other workers are telling a void, which the table file of this worker may still lack. They may repeat a key,
    // and must then find the same state.
    if (build?.notes?.voidsAt !== undefined) return this.#hold(stream, shown, kind, null);
    // A further record would pass the lost ones.
    if ((await findLoss(this.#options, stream, shown, kind)) !== null) return this.#hold(stream, shown, kind, null);
    const hold = (problem: Problem): false => {
      const what = `the projections of ${stream} wait until ${kind} can emit to ${emittedStreamOf(stream, kind)}`;
      return this.#hold(stream, shown, kind, explained(what, problem));
    };
    const clash = this.#findClash(stream, kind);
    if (clash !== null) return hold(clash);
    if (due.length > 0) {
      const appended = await this.#tables.append(stream, shown, kind, due).catch(asFault);
      if (appended instanceof Fault) return hold(appended);
      const traced = due.map(({ key, seq: cause }, at) => ({
        seq: appended.seqs[at]!,
        cause,
        key: cause < starts(ANY_KEY) ? key : ANY_KEY,
      }));
      if (!(await traceRecords(this.#options, stream, shown, kind, traced, appended.ownErasure)))
        return this.#hold(stream, shown, kind, null);
    }
    if (this.#holds.get(stream)?.kind === kind) this.#holds.delete(stream);
    return true;
  }

  #findClash(stream: string, kind: string): Fault | null {
    const rules = this.#options.tables?.rulesOf(emittedStreamOf(stream, kind)) ?? null;
    return rules === null || (rules !== 'invalid' && rules.emitted) ? null : new Fault('conflict', HAS_FILE);
  }

  /** If these views are behind a start in the log, another fold has judged the events in between. */
  async #prepare(stream: string, mark: StoredMark, kind: string): Promise<void> {
    const { opStore, views } = this.#options;
    const { shown } = await this.#readStarts(stream, mark, kind, []);
    const rows = new EmitStarts(views, stream, kind);
    if (shown.epoch >= mark.epoch || (await rows.read(shown.epoch)) === null) return;
    const logged = await readLoggedStart(opStore, stream, kind);
    // After a loss of records, the states go back behind a start that these views may have logged themselves.
    const { judged = 0n } = await rows.trace.readEnds(shown.epoch);
    if (logged > highest(statesThrough(shown), judged) + 1n) await rows.write(shown.epoch, [ANY_KEY], () => logged);
  }

  /** `starts` is null if the epoch of `mark` is retired. */
  async #readStarts(stream: string, mark: StoredMark, kind: string, keys: readonly string[]) {
    const { views } = this.#options;
    const shown = (await views.mark(stream)) ?? mark;
    if (shown.epoch > mark.epoch) return { shown, starts: null };
    const rows = new EmitStarts(views, stream, kind);
    const follows = shown.epoch < mark.epoch && continues(mark, shown);
    const unjudged = follows ? await rows.readUnjudged(shown, keys) : null;
    if (unjudged !== null) return { shown, starts: unjudged };
    let starts: Starts | null = await rows.read(mark.epoch, keys);
    if (starts === null) {
      const passedOn = follows ? await rows.readPassedOn(shown, mark) : null;
      const found = passedOn ?? (await this.#findFirst(stream, follows ? shown : mark, kind));
      const first = highest(found, await readLoggedStart(this.#options.opStore, stream, kind));
      // Another worker may have stored a start since, and then the records that have led to this one.
      const stored = await rows.read(mark.epoch, keys);
      starts = stored ?? (() => first);
      if (stored === null) await rows.write(mark.epoch, [ANY_KEY], starts);
    }
    // The views may be lost before this build is shown.
    if (follows) await this.#logStart(stream, mark, kind, starts(ANY_KEY));
    return { shown, starts };
  }

  /** A failure is reported, but pauses nothing, because a pause would not keep the start any safer. */
  async #logStart(stream: string, mark: StoredMark, kind: string, start: bigint): Promise<boolean> {
    const name = startOf(stream, kind);
    if (start <= (mark.notes?.erasedThrough ?? 0n) + 1n || this.#logged.has(stream, kind, start)) return true;
    // The build that follows a restore may have to begin earlier.
    if (mark.notes?.needsRebuild || (await findLoss(this.#options, stream, mark, kind)) !== null) return true;
    const problem = await this.#logged.raise(stream, kind, start).catch(asFault);
    if (problem instanceof Fault) {
      const what = `the log lacks where ${kind} of ${stream} began to emit, so empty views would repeat its history`;
      return this.#hold(stream, mark, kind, explained(what, problem), name);
    }
    this.#holds.delete(name);
    return true;
  }

  /** Returns the start of a projection that has not emitted in these views. */
  async #findFirst(stream: string, folded: StoredMark, kind: string): Promise<bigint> {
    if (!hasNoStates(folded)) return statesThrough(folded) + 1n;
    return highest((folded.notes?.erasedThrough ?? 0n) + 1n, await this.findNewestCause(stream, folded, kind));
  }

  #hold(stream: string, { epoch }: StoredMark, kind: string, problem: Problem | null, name = stream): false {
    const { clock, log } = this.#options;
    const last = this.#holds.get(name);
    const attempt = last?.epoch === epoch ? last.attempt + 1 : 0;
    const retryAtMs = clock.monotonic() + Math.min(RETRY_MS_MAX, RETRY_MS_MIN * 2 ** attempt);
    if (problem !== null && problem.message !== last?.problem?.message)
      log.warn({ stream, reason: problem.message }, 'a projection cannot emit: it tries again, and no record is lost');
    this.#holds.set(name, { epoch, kind, attempt, retryAtMs, problem });
    return false;
  }
}

const voidsOf = (stream: string): string => JSON.stringify(['voids', stream]);

const startOf = (stream: string, kind: string): string => JSON.stringify(['start', stream, kind]);

const explained = (what: string, { code, message }: Problem): Problem => ({ code, message: `${what}: ${message}` });

const needsOperator = ({ code }: Problem): boolean => code === 'conflict' || code === 'misconfigured';

const HAS_FILE =
  'that table has a file without a valid "emitted": true, so senders could post into it: ' +
  'remove the file, or rename the projection';
