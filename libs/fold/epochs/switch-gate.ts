import type { OpStore } from '@tidemark/op-store';
import type { Revisions, StoredMark, ViewState, Views } from '@tidemark/views';
import { countOf, without } from '../project/seq-ranges.ts';
import {
  type StreamRevisions,
  definitionOf,
  definitionTextIn,
  entryIn,
  hasReducersOf,
  inCurrentFormat,
  kindsOf,
  withTotals,
  withoutTotals,
  haveSameTotals,
} from '../totals/revisions.ts';
import { findUncounted, lackingOpsOf, unreadOpsOf } from '../totals/uncounted.ts';
import { type EpochStep, erasedThrough, isRebuildable } from './epoch-step.ts';

export interface SwitchGateOptions {
  readonly opStore: Pick<OpStore, 'floor'>;
  readonly timelines?: { readonly base: bigint } | undefined;
  readonly views: Views;
  readonly wanted: StreamRevisions;
  /** Without it every stream switches by itself. */
  readonly partitions?: {
    siblingsOf(stream: string): Promise<string[]>;
    reconsider(stream: string): void;
    review(stream: string): Promise<void>;
  };
}

/**
 * Keeps a build that has caught up from making things worse (FLD-7). It could do that in three ways. The log may have
 * been damaged since the shown totals counted it. The build may drop a kind that a deletion has made the last copy of
 * its events. And the totals of a split table can be added up only under one definition, so a small partition that
 * switched early would take them offline until the largest stream follows.
 *
 *     a build catches up ─▶ it notes that, with what it lacks ─▶ all builds have, and lack nothing ─▶ each switches
 *
 * The note stays although the shown epoch moves on, because busy streams are never level at the same moment. Retention
 * cannot overtake such a build: a fold reports the lower of both watermarks, and the build has passed all earlier
 * reports. So after the first switch, the others can always follow.
 */
export class SwitchGate {
  readonly #options: SwitchGateOptions;

  constructor(options: SwitchGateOptions) {
    this.#options = options;
  }

  /** Returns `switch`, `wait` or `abandon` for a build that has caught up, or null if its mark has changed. */
  async decide(stream: string, shown: StoredMark, caughtUp: StoredMark): Promise<EpochStep | null> {
    const siblings = await this.#siblingsOf(stream);
    // The shown epoch may have ops that were lost in a restore or erased, so it must go.
    const mayHaveLostOps = shown.notes?.needsRebuild === true && !shown.notes.isOnlyLate;
    const isRestore = mayHaveLostOps && (this.#options.timelines?.base ?? 0n) > 0n;
    const mustSwitch =
      erasedThrough(caughtUp) > erasedThrough(shown) ||
      (isRestore && haveSameTotals(shown, caughtUp)) ||
      hasSwitchBegun(shown, caughtUp, siblings);
    const mayLack = mustSwitch || isRestore || keepsNothing(shown);
    const build = await this.#noteCaughtUp(stream, shown, caughtUp, { mayLack, isSplit: siblings.length > 0 });
    if (build === null) return null;
    const show: EpochStep = { kind: 'switch', build, recheck: [] };
    if (mustSwitch) return show;
    const needed = onlyChangesReducers(shown, build) ? [] : siblings;
    const states = await Promise.all(needed.map((sibling) => this.#stateOf(sibling, build)));
    if (states.includes('unable')) {
      this.#options.partitions?.reconsider(stream);
      return { kind: 'abandon', build, why: 'other_stream' };
    }
    // Ops may have been deleted from another stream since its build stored its note.
    const unnoted = await Promise.all(
      needed.map(async (other) => other.build && this.#findLastCopy(other.stream, other.mark, other.build)),
    );
    const isHeld = !isRestore && (lackingOpsOf(build) > 0 || states.includes('held') || unnoted.some(Boolean));
    if (!isHeld && states.includes('unasked') && revisionOf(build) > revisionOf(shown))
      return { kind: 'abandon', build, why: 'unwanted' };
    if (!isHeld && !states.includes('behind')) return show;
    // Another build may have stored its note at the same time, so the others are read again after a new note.
    return build === caughtUp ? { kind: 'wait', build } : this.decide(stream, shown, build);
  }

  /** Whether another stream has switched to the build's totals, or may at any moment. It must then be finished. */
  async isCommitted(stream: string, shown: StoredMark, build: StoredMark): Promise<boolean> {
    const siblings = await this.#siblingsOf(stream);
    if (siblings.length === 0 || haveSameTotals(shown, build)) return false;
    if (hasSwitchBegun(shown, build, siblings)) return true;
    const states = await Promise.all(siblings.map((sibling) => this.#stateOf(sibling, build)));
    return [stateOfBuild(build), ...states].every((state) => state === 'ready');
  }

  /** A partition that gets its first op during a rebuild begins with the totals that the other streams still show. */
  async firstRevisions(stream: string): Promise<Revisions> {
    const revisions = this.#options.wanted.next(stream);
    const marks = (await this.#siblingsOf(stream)).map(({ mark }) => mark);
    const [newest] = marks.toSorted((a, b) => revisionOf(b) - revisionOf(a));
    if (newest === undefined) return revisions;
    if (marks.some((mark) => definitionTextIn(mark.revisions) === definitionTextIn(revisions))) return revisions;
    const entry = entryIn(newest.revisions);
    return withTotals(withoutTotals(revisions), entry && { ...entry, definition: inCurrentFormat(entry.definition) });
  }

  /** Writes only if there is something new to note. Returns the stored mark, or null after a conflict. */
  async #noteCaughtUp(
    stream: string,
    shown: StoredMark,
    build: StoredMark,
    { mayLack, isSplit }: { readonly mayLack: boolean; readonly isSplit: boolean },
  ): Promise<StoredMark | null> {
    const { views } = this.#options;
    const { epoch, watermark, version, revisions } = build;
    const after = build.notes?.caughtUp?.through ?? 0n;
    const through = shown.watermark.foldedThrough;
    const found = hasTotals(build) ? await findUncounted(views, stream, build, after) : [];
    // Ops that the shown epoch has not reached are compared in a later turn.
    const uncounted = without(found, [{ from: through + 1n, to: 2n ** 63n }]);
    const added = without(uncounted, [{ from: 0n, to: after }]);
    const lastCopy = await this.#findLastCopy(stream, shown, build);
    if (added.length === 0 && lastCopy === null && (!isSplit || build.notes?.caughtUp)) return build;
    const lost = mayLack || added.length === 0 ? [] : without(added, await findUncounted(views, stream, shown, after));
    const notes = {
      notFolded: new Map(),
      declared: new Map(),
      ...build.notes,
      ...(uncounted.length > 0 && { uncounted }),
      caughtUp: {
        ...build.notes?.caughtUp,
        through,
        lacking: unreadOpsOf(build) + Number(countOf(lost)),
        ...(lastCopy && { lastCopy }),
      },
    };
    const saved = await views.saveMark(stream, epoch, watermark, version, revisions, notes);
    return saved === 'saved' ? { ...build, version: version + 1, notes } : null;
  }

  /** What the switch would delete for good without a confirmation (TOT-4). Null if the build has noted that already. */
  async #findLastCopy(stream: string, shown: StoredMark, build: StoredMark): Promise<LastCopy | null> {
    const { opStore, wanted } = this.#options;
    if (build.notes?.caughtUp?.lastCopy !== undefined) return null;
    const kinds = wanted.unconfirmedDrops(stream, shown.revisions, build.revisions);
    if (kinds.length === 0) return null;
    const deleted = (await opStore.floor(stream)) - erasedThrough(build);
    return deleted > 0n ? { kinds, ops: Number(deleted) } : null;
  }

  async #stateOf({ stream, mark, build }: ViewState, ours: StoredMark): Promise<SiblingState> {
    const { opStore, wanted } = this.#options;
    if (build !== null && revisionOf(build) === revisionOf(ours)) return stateOfBuild(build);
    if (revisionOf(mark) >= revisionOf(ours)) return 'ready';
    if (isRebuildable(mark, await opStore.floor(stream))) {
      const isAsked = revisionOf({ revisions: wanted.next(stream, mark.revisions) }) >= revisionOf(ours);
      return isAsked || build !== null ? 'behind' : 'unasked';
    }
    if (haveSameTotals(mark, ours)) return 'ready';
    return wanted.removal(stream, mark.revisions)?.isConfirmed ? 'behind' : 'unable';
  }

  async #siblingsOf(stream: string): Promise<readonly ViewState[]> {
    const streams = (await this.#options.partitions?.siblingsOf(stream)) ?? [];
    return streams.length === 0 ? [] : this.#options.views.marksOf(streams);
  }
}

/**
 * `unable`: the stream needs a build, but ops were deleted from it. `unasked`: it needs one, but none will start,
 * because the table's file has an earlier revision.
 */
type SiblingState = 'ready' | 'held' | 'behind' | 'unable' | 'unasked';
type LastCopy = { readonly kinds: readonly string[]; readonly ops: number };
type Folded = Pick<StoredMark, 'revisions'>;

function stateOfBuild(build: StoredMark): SiblingState {
  if (build.notes?.caughtUp === undefined) return 'behind';
  return lackingOpsOf(build) > 0 ? 'held' : 'ready';
}

function hasSwitchBegun(shown: StoredMark, build: StoredMark, siblings: readonly ViewState[]): boolean {
  if (haveSameTotals(shown, build)) return false;
  return siblings.some(({ mark }) => revisionOf(mark) >= revisionOf(build) && !haveSameTotals(mark, shown));
}

/** Such a build does not wait: readers can mix both epochs, and the new reducers cannot continue the shown one. */
function onlyChangesReducers(shown: StoredMark, build: StoredMark): boolean {
  return haveSameTotals(shown, build) && !hasReducersOf(withoutTotals(build.revisions), shown.revisions);
}

function keepsNothing({ revisions }: Folded): boolean {
  const entry = entryIn(revisions);
  return entry !== null && kindsOf(definitionOf(entry.definition)).length === 0;
}

function hasTotals({ revisions }: Folded): boolean {
  const entry = entryIn(revisions);
  return entry !== null && definitionOf(entry.definition).totals.length > 0;
}

const revisionOf = ({ revisions }: Folded): number => entryIn(revisions)?.revision ?? -1;
