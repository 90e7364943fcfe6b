import { Fault } from '@tidemark/kernel';
import type { MarkNotes, StoredMark, Views, WatermarkState } from '@tidemark/views';
import { compareRevisions } from './reducers/reducer.ts';
import type { FoldMetrics } from './report.ts';
import { isCovered, knows, union } from './watermark.ts';

export interface MarkSaverOptions {
  readonly views: Views;
  readonly metrics: Pick<FoldMetrics, 'conflict'>;
  /** Digests of this worker's declarations, by domain. */
  readonly declared: ReadonlyMap<string, string>;
  readonly onSaved: (stream: string, mark: StoredMark) => void;
}

/** An op that the mark passes and no reducer covers. */
export interface Uncovered {
  readonly seq: bigint;
  readonly domain: string;
}

/** Each conflict means that another worker advanced the mark. After this many in a row, the stream is left to the others for now. */
const CONFLICTS_MAX = 20;

/** Stores marks by compare-and-set, so that workers that fold the same stream merge what they know (FLD-5). */
export class MarkSaver {
  readonly #options: MarkSaverOptions;

  constructor(options: MarkSaverOptions) {
    this.#options = options;
  }

  /**
   * Resolves to a stored mark that knows everything in `watermark`, which was folded on top of `mark`. When another worker saved in between,
   * both are merged. Null: the epoch is neither shown nor built any more, or its mark was deleted, or newer reducers took it over; what was
   * folded is then of no use.
   *
   * `uncovered`: the ops between `mark` and `watermark` that no reducer covers. Each is counted once, by the worker whose mark passes it first.
   * `late`: seqs of ops that took effect although `mark` had passed them.
   */
  async save(
    stream: string,
    mark: StoredMark,
    watermark: WatermarkState,
    uncovered: readonly Uncovered[] = [],
    late: readonly bigint[] = [],
  ): Promise<StoredMark | null> {
    const { views, metrics, declared, onSaved } = this.#options;
    const { epoch, revisions } = mark;
    let next = watermark;
    let version = mark.version;
    let notes = withNotes(mark.notes, declared, uncovered, late);
    for (let conflicts = 0; conflicts < CONFLICTS_MAX; conflicts++) {
      if ((await views.saveMark(stream, epoch, next, version, revisions, notes)) === 'saved') {
        const saved = { watermark: next, epoch, version: version + 1, revisions, ...(notes && { notes }) };
        onSaved(stream, saved);
        return saved;
      }
      metrics.conflict();
      const stored = await this.#stored(stream, epoch);
      if (stored === null || stored.version < version) return null;
      if (compareRevisions(revisions, stored.revisions) !== 'same') return null;
      if (knows(stored.watermark, watermark)) return stored;
      version = stored.version;
      next = union(next, stored.watermark);
      const uncounted = uncovered.filter(({ seq }) => !isCovered(stored.watermark, { from: seq, to: seq }));
      notes = withNotes(stored.notes, declared, uncounted, late);
    }
    throw contended(stream);
  }

  /** Notes that an op which the mark had passed took effect now. Call it when the changes of the op are stored. */
  async noteLate(stream: string, epoch: number, seq: bigint): Promise<void> {
    await this.#note(stream, epoch, (notes) => withNotes(notes, this.#options.declared, [], [seq]));
  }

  /** Notes that the epoch has ops which the log has lost. False: it is retired. */
  noteLostOps(stream: string, epoch: number): Promise<boolean> {
    const { declared } = this.#options;
    return this.#note(stream, epoch, (notes) => ({ notFolded: new Map(), declared, ...notes, hasLostOps: true }));
  }

  async #note(stream: string, epoch: number, change: (notes?: MarkNotes) => MarkNotes | undefined): Promise<boolean> {
    const { views, metrics, onSaved } = this.#options;
    for (let conflicts = 0; conflicts < CONFLICTS_MAX; conflicts++) {
      const mark = await this.#stored(stream, epoch);
      if (mark === null) return false;
      const { watermark, version, revisions } = mark;
      const notes = change(mark.notes);
      if ((await views.saveMark(stream, epoch, watermark, version, revisions, notes)) === 'saved') {
        onSaved(stream, { ...mark, version: version + 1, ...(notes && { notes }) });
        return true;
      }
      metrics.conflict();
    }
    throw contended(stream);
  }

  async #stored(stream: string, epoch: number): Promise<StoredMark | null> {
    const { views } = this.#options;
    const shown = await views.mark(stream);
    if (shown?.epoch === epoch) return shown;
    const build = await views.build(stream);
    if (build?.epoch === epoch) return build;
    // Between the two reads the build may have become the shown epoch.
    const again = await views.mark(stream);
    return again?.epoch === epoch ? again : null;
  }
}

function contended(stream: string): Fault {
  const named = `the mark of stream ${JSON.stringify(stream)}`;
  return new Fault('unavailable', `${named} was not saved: other workers saved it ${CONFLICTS_MAX} times in between`);
}

/** Late ops whose seqs a mark keeps. Subscribers that missed more get a new snapshot. */
const LATE_MAX = 100;

/** Clients choose domains freely, so their number and length are bounded. */
const DOMAINS_MAX = 20;
const DOMAIN_UNITS_MAX = 100;
const OTHER_DOMAINS = '(further domains)';

/**
 * The notes with these ops counted. Digests that the epoch began with stay, so that a declaration which changed without a higher revision is
 * noticed for as long as the epoch is shown.
 */
export function withNotes(
  notes: MarkNotes | undefined,
  ours: ReadonlyMap<string, string>,
  uncovered: readonly Uncovered[],
  late: readonly bigint[] = [],
): MarkNotes | undefined {
  const notFolded = new Map(notes?.notFolded);
  for (const { domain } of uncovered) {
    const name = domain.slice(0, DOMAIN_UNITS_MAX).toWellFormed();
    const counted = notFolded.has(name) || notFolded.size < DOMAINS_MAX ? name : OTHER_DOMAINS;
    notFolded.set(counted, (notFolded.get(counted) ?? 0) + 1);
  }
  const declared = new Map([...ours, ...(notes?.declared ?? [])]);
  const { count, seqs } = notes?.late ?? { count: 0, seqs: [] };
  const allLate = { count: count + late.length, seqs: [...seqs, ...late].slice(-LATE_MAX) };
  const isNoted = notes?.hasLostOps === true || notes?.erasedThrough !== undefined;
  if (notFolded.size + declared.size + allLate.count === 0 && !isNoted) return undefined;
  return { ...notes, notFolded, declared, ...(allLate.count > 0 && { late: allLate }) };
}
