import { MemoryViews } from '../memory.ts';
import type { Mutants, Opener } from './harness.ts';
import {
  FIRST_EPOCH,
  type MarkNotes,
  NOTHING_FOLDED,
  type ParkedOp,
  type Revisions,
  type StoredMark,
  type ViewState,
  type StreamMark,
  type WatermarkState,
  NO_REVISIONS,
} from '../../port.ts';

type Saved = 'saved' | 'conflict';
type Save = Parameters<MemoryViews['saveMark']>;

class InventsMarks extends MemoryViews {
  override async mark(stream: string): Promise<StoredMark | null> {
    const invented = { watermark: NOTHING_FOLDED, epoch: FIRST_EPOCH, version: 0, revisions: NO_REVISIONS };
    const isNew = !this.store.epochs.has(stream) && stream === '0.events' && this.store.rows.size === 0;
    return isNew && this.#looks++ === 0 && !this.#saves ? invented : super.mark(stream);
  }

  override async saveMark(...save: Save): Promise<Saved> {
    this.#saves = true;
    return super.saveMark(...save);
  }

  #looks = 0;
  #saves = false;
}

/** Changes what is saved on its way to the store. */
function saving(seen: (save: Save, stored: StoredMark | null) => Save): Opener {
  class Saving extends MemoryViews {
    override async saveMark(...save: Save): Promise<Saved> {
      return super.saveMark(...seen(save, this.epochs(save[0]).shown));
    }
  }
  return (store) => new Saving(store);
}

/** Loosens the compare of compare-and-set in the shown epoch: saves although the versions differ. */
function although(loose: (stored: number, expected: number) => boolean): Opener {
  return saving(([stream, epoch, watermark, expected, ...rest], shown) => {
    const stored = shown?.version ?? 0;
    const isLoose = epoch === (shown?.epoch ?? FIRST_EPOCH) && loose(stored, expected);
    return [stream, epoch, watermark, isLoose ? stored : expected, ...rest];
  });
}

function keeping(kept: (watermark: WatermarkState) => WatermarkState): Opener {
  return saving(([stream, epoch, watermark, ...rest]) => [stream, epoch, kept(watermark), ...rest]);
}

class WritesOnConflict extends MemoryViews {
  override async saveMark(...save: Save): Promise<Saved> {
    const outcome = await super.saveMark(...save);
    const [stream, epoch, watermark] = save;
    const epochs = this.epochs(stream);
    const isShown = epochs.shown?.epoch === epoch && epochs.shown.version > 1;
    if (outcome === 'conflict' && isShown && watermark.foldedThrough === 9n)
      this.store.epochs.set(stream, { ...epochs, shown: { ...epochs.shown!, watermark } });
    return outcome;
  }
}

class SkipsVersions extends MemoryViews {
  override async saveMark(...save: Save): Promise<Saved> {
    const outcome = await super.saveMark(...save);
    const epochs = this.epochs(save[0]);
    // Wrong from the second save on, so that the exactness of a first mark is not touched.
    if (outcome === 'saved' && epochs.build === null && epochs.shown!.version === 3)
      this.store.epochs.set(save[0], { ...epochs, shown: { ...epochs.shown!, version: 4 } });
    return outcome;
  }
}

class RemembersMarks extends MemoryViews {
  readonly #seen = new Map<string, StoredMark>();

  override async mark(stream: string): Promise<StoredMark | null> {
    const mark = this.#seen.get(stream) ?? (await super.mark(stream));
    if (mark) this.#seen.set(stream, mark);
    return mark;
  }

  override async saveMark(...save: Save): Promise<Saved> {
    this.#seen.delete(save[0]);
    return super.saveMark(...save);
  }

  override async switchTo(stream: string, epoch: number): Promise<'switched' | 'conflict'> {
    this.#seen.delete(stream);
    return super.switchTo(stream, epoch);
  }
}

class FoldsCaseOfStreams extends MemoryViews {
  override async mark(stream: string): Promise<StoredMark | null> {
    return super.mark(stream.toLowerCase());
  }

  override async saveMark(stream: string, ...save: SaveRest): Promise<Saved> {
    const isListed = this.store.epochs.has('b');
    return super.saveMark(isListed || stream === 'B' ? stream : stream.toLowerCase(), ...save);
  }
}

type SaveRest = [number, WatermarkState, number, Revisions, MarkNotes?];

const doubles = (value: bigint) => BigInt(Number(value));

export const markMutants: Mutants = {
  inventsMarks: (store) => new InventsMarks(store),
  firstSaveAlwaysWins: although((stored, expected) => expected === 0 && stored === 1),
  acceptsOutdatedVersions: although((stored, expected) => stored > expected && expected > 0),
  savesWithoutAMark: although((stored) => stored === 0),
  opensAnyEpoch: saving(([stream, epoch, ...rest], shown) =>
    shown === null && rest[1] === 0 ? [stream, FIRST_EPOCH, ...rest] : [stream, epoch, ...rest],
  ),
  epochUnchecked: saving(([stream, epoch, ...rest], shown) =>
    shown !== null && epoch > shown.epoch && rest[1] === shown.version && rest[0].foldedThrough === 9n
      ? [stream, shown.epoch, ...rest]
      : [stream, epoch, ...rest],
  ),
  writesOnConflict: (store) => new WritesOnConflict(store),
  skipsVersions: (store) => new SkipsVersions(store),
  remembersMarks: (store) => new RemembersMarks(store),
  foldsCaseOfStreams: (store) => new FoldsCaseOfStreams(store),
  keepsSeqsAsDoubles: keeping((watermark) => ({
    ...watermark,
    foldedThrough: doubles(watermark.foldedThrough),
    ahead: watermark.ahead.map(({ from, to }) => ({ from: doubles(from), to: doubles(to) })),
  })),
  forgetsFirstSight: keeping((watermark) => ({
    ...watermark,
    holes: watermark.holes.map((hole) => ({ ...hole, firstSeenMs: hole.firstSeenMs % 1_000_000_000 })),
  })),
  forgetsSkipped: keeping((watermark) => ({ ...watermark, skipped: watermark.skipped.slice(1) })),
  forgetsRevisions: saving(([stream, epoch, watermark, expected, revisions, ...notes]) => {
    const kept = { ...revisions, reducers: new Map([...revisions.reducers].slice(0, 3)) };
    return [stream, epoch, watermark, expected, kept, ...notes];
  }),
  forgetsNotes: saving((save) => save.slice(0, 5) as unknown as Save),
};

class ListsStreamsByUtf16 extends MemoryViews {
  override async marks(after: string | null, limit: number): Promise<readonly ViewState[]> {
    const listed = await super.marks(after, limit);
    return listed.toSorted((a, b) => (a.stream < b.stream ? -1 : 1));
  }
}

class RepeatsTheStream extends MemoryViews {
  override async marks(after: string | null, limit: number): Promise<readonly ViewState[]> {
    const page = await super.marks(after, limit);
    return after === null || limit < 10 ? page : [...this.standings([after]), ...page];
  }
}

class IgnoresTheMarksLimit extends MemoryViews {
  override marks(after: string | null): Promise<readonly ViewState[]> {
    return super.marks(after, Infinity);
  }
}

class ListsBuilds extends MemoryViews {
  override async marks(after: string | null, limit: number): Promise<readonly ViewState[]> {
    const shown = await super.marks(after, limit);
    return shown.map((state) => ({ ...state, mark: state.build ?? state.mark }));
  }
}

class HidesBuilds extends MemoryViews {
  override async marksOf(streams: readonly string[]): Promise<readonly ViewState[]> {
    return (await super.marksOf(streams)).map((state) => ({ ...state, build: null }));
  }
}

class HidesRetiredRows extends MemoryViews {
  protected override standings(streams: readonly string[]): ViewState[] {
    return super.standings(streams).map((state) => ({ ...state, mayHaveRetiredRows: false }));
  }
}

class CountsEveryParkedOp extends MemoryViews {
  override parkedCounts(marks: readonly StreamMark[]): Promise<readonly number[]> {
    return super.parkedCounts(marks, Infinity);
  }
}

export const listingMutants: Mutants = {
  hidesBuilds: (store) => new HidesBuilds(store),
  hidesRetiredRows: (store) => new HidesRetiredRows(store),
  countsEveryParkedOp: (store) => new CountsEveryParkedOp(store),
  listsStreamsByUtf16: (store) => new ListsStreamsByUtf16(store),
  repeatsTheStream: (store) => new RepeatsTheStream(store),
  ignoresTheMarksLimit: (store) => new IgnoresTheMarksLimit(store),
  listsBuilds: (store) => new ListsBuilds(store),
};

class NamesUnreadableOps extends MemoryViews {
  override async park(stream: string, epoch: number, op: ParkedOp): Promise<void> {
    await super.park(stream, epoch, { ...op, opId: op.opId ?? '' });
  }
}

class SortsSeqsAsTexts extends MemoryViews {
  override async parked(stream: string, epoch: number, after: bigint, limit: number) {
    const ops = await super.parked(stream, epoch, after, limit);
    return ops.toSorted((a, b) => (String(a.seq) < String(b.seq) ? -1 : 1));
  }
}

class RepeatsTheParked extends MemoryViews {
  override parked(stream: string, epoch: number, after: bigint, limit: number) {
    return super.parked(stream, epoch, after === 0n ? after : after - 1n, limit);
  }
}

class IgnoresTheParkedLimit extends MemoryViews {
  override parked(stream: string, epoch: number, after: bigint) {
    return super.parked(stream, epoch, after, Infinity);
  }
}

class KeepsTheFirstParked extends MemoryViews {
  override async park(stream: string, epoch: number, op: ParkedOp): Promise<void> {
    if (!this.parkedOps(stream, epoch).has(op.seq)) await super.park(stream, epoch, op);
  }
}

class UnparksEverything extends MemoryViews {
  override async unpark(stream: string, epoch: number, seq: bigint): Promise<void> {
    if (this.parkedOps(stream, epoch).has(seq)) this.parkedOps(stream, epoch).clear();
  }
}

class ParksForEveryEpoch extends MemoryViews {
  protected override parkedOps(stream: string, epoch: number): Map<bigint, ParkedOp> {
    const isBare = this.store.rows.size === 0;
    return super.parkedOps(stream, isBare ? FIRST_EPOCH : epoch);
  }
}

export const parkedMutants: Mutants = {
  namesUnreadableOps: (store) => new NamesUnreadableOps(store),
  sortsSeqsAsTexts: (store) => new SortsSeqsAsTexts(store),
  repeatsTheParked: (store) => new RepeatsTheParked(store),
  ignoresTheParkedLimit: (store) => new IgnoresTheParkedLimit(store),
  keepsTheFirstParked: (store) => new KeepsTheFirstParked(store),
  unparksEverything: (store) => new UnparksEverything(store),
  parksForEveryEpoch: (store) => new ParksForEveryEpoch(store),
};
