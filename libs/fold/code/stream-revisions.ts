import type { FoldTables } from '@tidemark/tables';
import {
  NO_REVISIONS,
  type ProjectionsEntry,
  type ReducerRevisions,
  type Revisions,
  type StoredMark,
  type TotalsEntry,
} from '@tidemark/views';
import { NO_PROJECTIONS, type Projections } from '../projections/projections.ts';
import { type RevisionOrder, compareRevisions } from '../reducers/reducer.ts';
import {
  type Removal,
  definitionOf,
  definitionText,
  definitionTextIn,
  findRemoval,
  hasDefinition,
  hasReducersOf,
  inCurrentFormat,
  isBehind,
  isOfLaterRelease,
  kindsOf,
  replaces,
  shownRevisions,
} from '../totals/revisions.ts';
import { type Code, NO_CODE } from './code.ts';

interface StreamRules extends Pick<FoldTables, 'rulesOf'> {
  /** Whether the stream is a partition whose table may have a partition key. */
  mayBeKeyed?(stream: string): boolean;
}

/** What one worker would fold each stream with: its reducers and projections, and the totals of the table. */
export class StreamRevisions {
  readonly projections: Projections;
  readonly code: Code;
  readonly #reducers: ReducerRevisions;
  readonly #tables: StreamRules | undefined;

  constructor(reducers: ReducerRevisions, tables?: StreamRules, projections = NO_PROJECTIONS, code = NO_CODE) {
    this.code = code;
    this.projections = projections;
    this.#reducers = reducers;
    this.#tables = tables;
  }

  /**
   * Returns the revisions of a new epoch after one with `folded`. Its totals are carried over, unless the table's file
   * has a higher revision. So are its projections, if this worker has no module.
   */
  next(stream: string, folded: Revisions = NO_REVISIONS): Revisions {
    const carried = folded.projections && { ...folded.projections, removed: [] };
    const projections = this.code.hasModule ? this.#nextProjections(stream, folded) : carried;
    return { reducers: this.#reducers, totals: this.#nextTotals(stream, folded), ...(projections && { projections }) };
  }

  /** A table that is split by id gets none. A partition keeps those that it has, even if the file loses its key. */
  #nextProjections(stream: string, folded: Revisions): ProjectionsEntry | undefined {
    const next = this.projections.next(stream);
    return !next?.isKeyed || folded.projections?.isKeyed || this.#tables?.mayBeKeyed?.(stream) ? next : undefined;
  }

  #nextTotals(stream: string, folded: Revisions): TotalsEntry | null {
    const rules = this.#tables?.rulesOf(stream) ?? null;
    const entry = folded.totals;
    if (rules === null || rules === 'invalid' || !replaces(rules, entry))
      return entry && { definition: inCurrentFormat(entry.definition), revision: entry.revision, removed: [] };
    // An unchanged definition keeps its stored text, because SQL views compare that text between streams.
    const definition = hasDefinition({ revisions: folded }, rules) ? definitionTextIn(folded) : definitionText(rules);
    return { definition, revision: rules.revision, removed: [] };
  }

  /** Returns null unless this worker differs from the epoch only by kinds that the table's file has removed. */
  removal(stream: string, folded: Revisions): Removal | null {
    const rules = this.#tables?.rulesOf(stream) ?? null;
    if (rules === null || rules === 'invalid' || !hasReducersOf(this.#reducers, folded)) return null;
    return findRemoval(rules, folded);
  }

  /** The kinds that an epoch with `next` lacks, and that the table's file does not allow to be deleted for good. */
  unconfirmedDrops(stream: string, folded: Revisions, next: Revisions): string[] {
    if (next.totals === null) return [];
    const after = definitionOf(next.totals.definition);
    const entry = folded.totals;
    const before = entry === null ? [after.table] : kindsOf(definitionOf(entry.definition));
    const rules = this.#tables?.rulesOf(stream);
    const confirmed = rules === 'invalid' ? [] : (rules?.discard ?? []);
    return before.filter((kind) => !kindsOf(after).includes(kind) && !confirmed.includes(kind));
  }

  /** How this worker compares to an epoch of the stream. Its module is newer than any other code (PRJ-4). */
  order(stream: string, mark: StoredMark): RevisionOrder {
    return this.#compare(this.next(stream, mark.revisions), mark);
  }

  /** Like `order`, but without the totals, which any worker can continue. */
  codeOrder(stream: string, mark: StoredMark): RevisionOrder {
    return this.#compare({ ...this.next(stream, mark.revisions), totals: mark.revisions.totals }, mark);
  }

  /** Whether the epoch has a reducer that this worker lacks, or has only in a lower revision. */
  lacksReducersOf({ revisions }: Pick<StoredMark, 'revisions'>): boolean {
    return isBehind(compareRevisions(this.#reducers, revisions.reducers));
  }

  #compare(next: Revisions, mark: StoredMark): RevisionOrder {
    const order = compareRevisions(shownRevisions(next), shownRevisions(mark.revisions));
    if (!this.code.hasModule || isOfLaterRelease(mark)) return order;
    return order === 'same' && this.code.runs(mark) ? 'same' : 'newer';
  }
}
