/**
 * Says from which event on an epoch emits (PRJ-5). Its predecessors have judged the events before that.
 *
 * The starts are rows of the kind `(emits) KIND`. The row ANY_KEY has the start of all keys, and shows that the epoch
 * emits. A key has a row of its own if it had failed in an earlier epoch, and so begins earlier.
 */
import { highest, lowest } from '@tidemark/kernel';
import type { StoredMark, Views } from '@tidemark/views';
import { ANY_KEY, failuresOf, mayHaveFailed } from './failures.ts';
import { type Projections, projectedKinds } from './projections.ts';
import { type RecordTrace, RecordTraces, seqChange } from './record-trace.ts';

/** Returns the seq of the first event of a key. */
export type Starts = (key: string) => bigint;

/** Whether two epochs give each event the same records. */
export type HaveSameRules = (a: StoredMark, b: StoredMark) => boolean;

const PREFIX = '(emits) ';
const FIELD = 'body';
/** Has the start of a key that has caught up in an earlier epoch with the same rules. */
const CAUGHT_UP = 'caught-up';
const PAGE_KEYS = 500;

export const startsKindOf = (kind: string): string => PREFIX + kind;

export const isStartsKind = (kind: string): boolean => kind.startsWith(PREFIX);

/** The seq through which the states of the epoch are complete. */
export const statesThrough = ({ notes, watermark }: StoredMark): bigint => notes?.pausedAt ?? watermark.foldedThrough;

export const hasNoStates = (mark: StoredMark): boolean => statesThrough(mark) <= (mark.notes?.erasedThrough ?? 0n);

/** A build that follows an erasure takes nothing from the shown epoch, whose states had the erased events. */
export const continues = (build: StoredMark, shown: StoredMark): boolean =>
  (build.notes?.erasedThrough ?? 0n) <= (shown.notes?.erasedThrough ?? 0n);

/** The starts of one projection in the epochs of one stream. */
export class EmitStarts {
  readonly traces: RecordTraces;
  readonly #views: Views;
  readonly #stream: string;
  readonly #kind: string;

  constructor(views: Views, stream: string, kind: string) {
    this.#views = views;
    this.#stream = stream;
    this.#kind = kind;
    this.traces = new RecordTraces(views, stream, startsKindOf(kind));
  }

  /** Returns the starts of these keys, or null if the epoch has none. */
  async read(epoch: number, keys: readonly string[] = []): Promise<Starts | null> {
    const rows = await this.#views.registers(this.#stream, epoch, startsKindOf(this.#kind), FIELD, withAny(keys));
    const ofAny = rows.get(ANY_KEY);
    return ofAny === undefined ? null : (key) => (rows.get(key) ?? ofAny).version.lamport;
  }

  /**
   * Returns the first events of these keys that the shown epoch has not judged, or null if it does not emit. A build
   * with the same rules also gets those whose records a restore has lost. Other rules would repeat history there.
   */
  async readUnjudged(shown: StoredMark, hasSameRules: boolean, keys: readonly string[] = []): Promise<Starts | null> {
    const starts = projectedKinds(shown.revisions).includes(this.#kind) ? await this.read(shown.epoch, keys) : null;
    if (starts === null) return null;
    const failures = mayHaveFailed(shown.notes, this.#kind)
      ? await this.#views.registers(this.#stream, shown.epoch, failuresOf(this.#kind), FIELD, withAny(keys))
      : undefined;
    const next = statesThrough(shown) + 1n;
    const failedAt = (key: string): bigint => failures?.get(key)?.version.seq ?? next;
    const lostAt = shown.notes?.lostCommits?.from ?? next;
    const unjudged: Starts = (key) => highest(starts(key), lowest(next, lostAt, failedAt(ANY_KEY), failedAt(key)));
    const { lostFrom, afterErasure = 0n } = hasSameRules ? await this.traces.read(shown.epoch) : {};
    if (lostFrom === undefined) return unjudged;
    // A key that had failed has caught up after the records of later events.
    const catchUps = await this.#readCatchUps(shown.epoch, keys);
    return (key) => lowest(lostFrom, unjudged(key), highest(catchUps.get(key) ?? lostFrom, afterErasure));
  }

  /** Returns the starts of those keys that have caught up under the epoch's rules. */
  async #readCatchUps(epoch: number, keys: readonly string[]): Promise<Map<string, bigint>> {
    const catchUps = new Map<string, bigint>();
    for (const field of [FIELD, CAUGHT_UP]) {
      const rows = await this.#views.registers(this.#stream, epoch, startsKindOf(this.#kind), field, withAny(keys));
      for (const [key, { version }] of rows) if (key !== ANY_KEY) catchUps.set(key, version.lamport);
    }
    return catchUps;
  }

  /** Of two starts of a key, the later one stays. */
  async write(epoch: number, keys: readonly string[], starts: Starts, field = FIELD): Promise<void> {
    const changes = keys.map((key) => seqChange(startsKindOf(this.#kind), key, field, starts(key)));
    if (changes.length > 0) await this.#views.apply(this.#stream, epoch, changes);
  }

  /** Stores in the build what `readUnjudged` returns. */
  async handOver(shown: StoredMark, build: StoredMark, hasSameRules: boolean): Promise<void> {
    const ofAny = await this.readUnjudged(shown, hasSameRules);
    if (ofAny === null) return;
    for (const kind of [failuresOf(this.#kind), startsKindOf(this.#kind)]) {
      let after: string | null = null;
      do {
        const page = await this.#views.documents(this.#stream, kind, after, PAGE_KEYS);
        const keys = page.documents.map(({ id }) => id);
        const starts = (await this.readUnjudged(shown, hasSameRules, keys)) ?? ofAny;
        const earlier = keys.filter((key) => starts(key) < ofAny(ANY_KEY));
        await this.write(build.epoch, earlier, starts);
        if (hasSameRules) await this.#handOverCatchUps(shown, build, keys);
        after = page.next;
      } while (after !== null);
    }
    await this.#handOverTrace(shown, build, hasSameRules);
    // After another worker's switch, the pages were those of the wrong epoch.
    if ((await this.#views.mark(this.#stream))?.epoch === shown.epoch) await this.write(build.epoch, [ANY_KEY], ofAny);
  }

  /** Returns the first event that a build with the same rules may judge again, or 0 if the epoch does not emit. */
  async readSince(epoch: number, { since }: RecordTrace): Promise<bigint> {
    return since ?? (await this.read(epoch))?.(ANY_KEY) ?? 0n;
  }

  async #handOverCatchUps(shown: StoredMark, build: StoredMark, keys: readonly string[]): Promise<void> {
    const catchUps = await this.#readCatchUps(shown.epoch, keys);
    await this.write(build.epoch, [...catchUps.keys()], (key) => catchUps.get(key)!, CAUGHT_UP);
  }

  async #handOverTrace(shown: StoredMark, build: StoredMark, hasSameRules: boolean): Promise<void> {
    const trace = await this.traces.read(shown.epoch);
    const next = hasSameRules
      ? { ...trace, since: await this.readSince(shown.epoch, trace) }
      : { ...trace, since: undefined, afterErasure: undefined, foreign: trace.newest };
    for (const member of ['newest', 'foreign', 'timeline', 'erasure', 'since', 'afterErasure'] as const)
      if (next[member]) await this.traces.write(build.epoch, member, next[member]);
  }
}

/**
 * Makes a build emit from where the shown epoch has stopped. Call it right before the switch. What the shown epoch
 * judges in between is judged again, and the log keeps the first record.
 */
export async function handOverStarts(
  views: Views,
  ours: Projections,
  stream: string,
  build: StoredMark,
  haveSameRules: HaveSameRules,
): Promise<void> {
  const emitting = ours.ofEpoch(build.revisions)?.filter(({ emit }) => emit !== undefined);
  // A worker without the build's code cannot tell which kinds emit.
  const kinds = emitting?.map(({ kind }) => kind) ?? projectedKinds(build.revisions);
  const shown = kinds.length > 0 ? await views.mark(stream) : null;
  if (shown === null || shown.epoch >= build.epoch || !continues(build, shown)) return;
  for (const kind of kinds)
    await new EmitStarts(views, stream, kind).handOver(shown, build, haveSameRules(shown, build));
}

const withAny = (keys: readonly string[]): string[] => [...new Set([ANY_KEY, ...keys])];
