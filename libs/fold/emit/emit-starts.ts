/**
 * Says from which event on an epoch emits (PRJ-5). Its predecessors have judged the events before that.
 *
 * The starts are rows of the kind `(emits) KIND`. The row ANY_KEY has the start of all keys, and shows that the epoch
 * emits. A key has a row of its own if it begins earlier, because it had failed in an earlier epoch, or later, because
 * a void was told for a state that was ahead of the others.
 */
import { highest, lowest } from '@tidemark/kernel';
import { type Member, type StoredMark, type Views, notesOf } from '@tidemark/views';
import { I64_MAX } from '@tidemark/wire';
import { ANY_KEY, failuresOf, mayHaveFailed } from '../projections/failures.ts';
import { type Projections, projectedKinds } from '../projections/projections.ts';
import { startsKindOf } from '../projections/starts-kind.ts';
import { RecordTrace, type TracedRecord, type YieldNow, seqChange } from './record-trace.ts';
import { droppingVanished } from './vanished-keys.ts';

/** Returns the seq of the first event of a key. */
export type Starts = (key: string) => bigint;

const FIELD = 'body';
/** Has the first cause of the records that a restore has lost, for all keys and for each that had caught up. */
const LOST = 'lost';
/** In the shown epoch it has the start of the last build that was given up, with that build's epoch as its order. */
const REPLACED = 'replaced';
/** In a build it has the seq through which the keys of voided events were told. */
const SEARCHED = 'searched';
/** In a build it has the cause of the newest record that the log had before the void was told. */
const RECORDED = 'recorded';
const PAGE_KEYS = 500;

/** The seq through which the states of the epoch are complete. */
export const statesThrough = ({ notes, watermark }: StoredMark): bigint => notes?.pausedAt ?? watermark.foldedThrough;

export const hasNoStates = (mark: StoredMark): boolean => statesThrough(mark) <= (mark.notes?.erasedThrough ?? 0n);

/** A build that follows an erasure takes nothing from the shown epoch, whose states had the erased events. */
export const continues = (build: StoredMark, shown: StoredMark): boolean =>
  (build.notes?.erasedThrough ?? 0n) <= (shown.notes?.erasedThrough ?? 0n);

/** Returns the shown mark as of the seq at which the build has compared the states. Later events are judged again. */
export function asOfVoids(shown: StoredMark, build: StoredMark): StoredMark {
  const pausedAt = build.notes?.voidsAt;
  return pausedAt === undefined ? shown : { ...shown, notes: { ...notesOf(shown), pausedAt } };
}

/** The starts of one projection in the epochs of one stream. */
export class EmitStarts {
  readonly trace: RecordTrace;
  readonly #views: Views;
  readonly #stream: string;
  readonly #kind: string;

  constructor(views: Views, stream: string, kind: string) {
    this.#views = views;
    this.#stream = stream;
    this.#kind = kind;
    this.trace = new RecordTrace(views, stream, startsKindOf(kind));
  }

  /** Returns the starts of these keys, or null if the epoch has none. */
  async read(epoch: number, keys: readonly string[] = []): Promise<Starts | null> {
    const rows = await this.#views.registers(this.#stream, epoch, startsKindOf(this.#kind), FIELD, withAny(keys));
    const ofAny = rows.get(ANY_KEY);
    return ofAny === undefined ? null : (key) => (rows.get(key) ?? ofAny).version.lamport;
  }

  /**
   * Returns the first events of these keys that the shown epoch has not judged, or whose records a restore has lost.
   * Returns null if the epoch does not emit.
   */
  async readUnjudged(shown: StoredMark, keys: readonly string[] = []): Promise<Starts | null> {
    const starts = projectedKinds(shown.revisions).includes(this.#kind) ? await this.read(shown.epoch, keys) : null;
    if (starts === null) return null;
    const failures = mayHaveFailed(shown.notes, this.#kind)
      ? await this.#views.registers(this.#stream, shown.epoch, failuresOf(this.#kind), FIELD, withAny(keys))
      : undefined;
    const next = statesThrough(shown) + 1n;
    const failedAt = (key: string): bigint => failures?.get(key)?.version.seq ?? next;
    const lostAt = shown.notes?.lostCommits?.from ?? next;
    const unjudged: Starts = (key) => highest(starts(key), lowest(next, lostAt, failedAt(ANY_KEY), failedAt(key)));
    const lost = await this.#views.registers(this.#stream, shown.epoch, startsKindOf(this.#kind), LOST, withAny(keys));
    const lostFrom = (key: string): bigint => BigInt(lost.get(key)?.value ?? I64_MAX);
    return (key) => lowest(unjudged(key), lostFrom(ANY_KEY), lostFrom(key));
  }

  /** Of two starts of a key, the later one stays. */
  async write(epoch: number, keys: readonly string[], starts: Starts): Promise<void> {
    const changes = keys.map((key) => seqChange(startsKindOf(this.#kind), key, FIELD, starts(key)));
    if (changes.length > 0) await this.#views.apply(this.#stream, epoch, changes);
  }

  /** Makes later builds judge the events again, from the earliest cause of these lost records on. */
  async noteLost(epoch: number, records: readonly Omit<TracedRecord, 'seq'>[]): Promise<void> {
    const changes = [...Map.groupBy(records, ({ key }) => key)].map(([key, ofKey]) => {
      const first = ofKey.reduce((low, { cause }) => lowest(low, cause), I64_MAX);
      return seqChange(startsKindOf(this.#kind), key, LOST, first, I64_MAX - first);
    });
    if (changes.length > 0) await this.#views.apply(this.#stream, epoch, changes);
  }

  /** Call it before a build is given up. If `emit` began with that build, it begins there in the next one too. */
  async passOn(shown: StoredMark, build: StoredMark): Promise<void> {
    const start = (await this.read(build.epoch))?.(ANY_KEY) ?? (await this.readPassedOn(shown, build));
    if (start !== null) await this.#writeOfAny(shown.epoch, REPLACED, start, BigInt(build.epoch));
  }

  /** Returns null unless the build right before this one has passed on its start. A cancelled rollout does not. */
  async readPassedOn(shown: StoredMark, build: StoredMark): Promise<bigint | null> {
    const row = await this.#readOfAny(shown.epoch, REPLACED);
    return row?.version.lamport === BigInt(build.epoch - 1) ? BigInt(row.value) : null;
  }

  async readSearched(epoch: number): Promise<bigint | 'all'> {
    const through = BigInt((await this.#readOfAny(epoch, SEARCHED))?.value ?? 0);
    return through === I64_MAX ? 'all' : through;
  }

  noteSearched(epoch: number, through: bigint | 'all'): Promise<void> {
    return this.#writeOfAny(epoch, SEARCHED, through === 'all' ? I64_MAX : through);
  }

  async readRecorded(epoch: number): Promise<bigint> {
    return BigInt((await this.#readOfAny(epoch, RECORDED))?.value ?? 0);
  }

  noteRecorded(epoch: number, cause: bigint): Promise<void> {
    return this.#writeOfAny(epoch, RECORDED, cause);
  }

  /** Stores in the build what `readUnjudged` returns, and the trace. */
  async handOver(shown: StoredMark, build: StoredMark, yieldNow?: YieldNow): Promise<void> {
    const ofAny = await this.readUnjudged(shown);
    if (ofAny === null) return;
    const epochs = { shown, build, through: statesThrough(build) };
    const dropVanished = droppingVanished(this.#views, this.#stream, this.#kind, epochs);
    for (const kind of [failuresOf(this.#kind), startsKindOf(this.#kind)]) {
      let after: string | null = null;
      do {
        const page = await this.#views.documents(this.#stream, kind, after, PAGE_KEYS);
        const keys = page.documents.map(({ id }) => id);
        const starts = (await this.readUnjudged(shown, keys)) ?? ofAny;
        const differing = keys.filter((key) => starts(key) !== ofAny(ANY_KEY));
        const kept = await dropVanished(differing.map((key) => ({ key, cause: starts(key) })));
        const keptKeys = kept.map(({ key }) => key);
        await this.write(build.epoch, keptKeys, starts);
        after = page.next;
        await yieldNow?.();
      } while (after !== null);
    }
    await this.trace.handOver(shown.epoch, build.epoch, yieldNow, dropVanished);
    // After another worker's switch, the pages were those of the wrong epoch.
    if ((await this.#views.mark(this.#stream))?.epoch === shown.epoch) await this.write(build.epoch, [ANY_KEY], ofAny);
  }

  async #readOfAny(epoch: number, field: string): Promise<Member | undefined> {
    const rows = await this.#views.registers(this.#stream, epoch, startsKindOf(this.#kind), field, [ANY_KEY]);
    return rows.get(ANY_KEY);
  }

  #writeOfAny(epoch: number, field: string, seq: bigint, order = seq): Promise<void> {
    return this.#views.apply(this.#stream, epoch, [seqChange(startsKindOf(this.#kind), ANY_KEY, field, seq, order)]);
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
  yieldNow?: YieldNow,
): Promise<void> {
  const emitting = ours.ofEpoch(build.revisions)?.filter(({ emit }) => emit !== undefined);
  // A worker without the build's code cannot tell which kinds emit.
  const kinds = emitting?.map(({ kind }) => kind) ?? projectedKinds(build.revisions);
  const shown = kinds.length > 0 ? await views.mark(stream) : null;
  if (shown === null || shown.epoch >= build.epoch || !continues(build, shown)) return;
  for (const kind of kinds)
    await new EmitStarts(views, stream, kind).handOver(asOfVoids(shown, build), build, yieldNow);
}

/** Call it before a build is given up, so that no event is left untold if this worker's code begins another. */
export async function passOnStarts(views: Views, ours: Projections, stream: string, build: StoredMark): Promise<void> {
  const emitting = [...ours.of(stream).values()].filter(({ emit }) => emit !== undefined);
  const shown = emitting.length > 0 ? await views.mark(stream) : null;
  if (shown === null || shown.epoch >= build.epoch) return;
  for (const { kind } of emitting) await new EmitStarts(views, stream, kind).passOn(shown, build);
}

const withAny = (keys: readonly string[]): string[] => [...new Set([ANY_KEY, ...keys])];
