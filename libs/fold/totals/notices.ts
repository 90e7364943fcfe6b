import { Fault, LruMap, type Sleeper } from '@tidemark/kernel';
import type { FoldRules, FoldTables, TotalRule } from '@tidemark/tables';
import { type Document, type StoredMark, type Views, textTimeWarningOf } from '@tidemark/views';
import { parseStreamName } from '@tidemark/wire';
import { erasedThrough } from '../epochs/epoch-step.ts';
import { type ErasureParts, missedErasure } from '../epochs/missed-erasure.ts';
import { canRebuild } from '../epochs/rebuilds.ts';
import { doubtsAbout, gapDoubts } from './doubts.ts';
import { totalsOf } from './epoch-totals.ts';
import { readGaps } from './gaps.ts';
import { definitionOf, definitionText, entryIn, inCurrentFormat, replaces } from './revisions.ts';
import type { Total } from './total.ts';

export interface TotalsNoticesOptions extends ErasureParts {
  readonly tables?: Pick<FoldTables, 'rulesOf' | 'isStale'> | undefined;
  readonly views: Pick<Views, 'mark' | 'parked' | 'documents' | 'kinds'>;
  readonly sleeper: Sleeper;
  readonly totalWaitMs?: number;
  /** Called with each mark that a reader gets. */
  readonly onRead: (stream: string, mark: StoredMark) => void;
}

const WAIT_MS = 10_000;
const POLL_MS = 200;
const LOG_WAIT_MS = 1000;
const STREAMS_MAX = 10_000;
const PARKED_MAX = 100;
const WARNINGS_MAX = 10;

/**
 * Tells readers and operators where the totals that a stream shows are not those of its table's file, or lack events
 * (TOT-4).
 */
export class TotalsNotices {
  readonly #options: TotalsNoticesOptions;
  /** Streams that have totals or should have, the least recently seen first. */
  readonly #seen = new Map<string, { readonly mark: StoredMark; readonly isKept: boolean }>();
  /** The end of the last erasure that a shown epoch was found to have missed. */
  readonly #erasures = new LruMap<string, bigint>(STREAMS_MAX);

  constructor(options: TotalsNoticesOptions) {
    this.#options = options;
  }

  /**
   * Remembers a shown mark for `warnings`. `isKept`: the epoch cannot be replaced, because ops were removed from the
   * log.
   */
  saw(stream: string, mark: StoredMark, isKept = false): void {
    const known = this.#seen.get(stream);
    this.#seen.delete(stream);
    if (entryIn(mark.revisions) === null && !this.#rulesOf(stream)?.totals.length) return;
    if (this.#seen.size >= STREAMS_MAX) this.#seen.delete(this.#seen.keys().next().value!);
    this.#seen.set(stream, { mark, isKept: isKept || (known?.isKept === true && known.mark.epoch === mark.epoch) });
  }

  /** What an operator should fix, each with the cure; a few of them. */
  warnings(): string[] {
    const warnings: string[] = [];
    for (const [stream, { mark, isKept }] of this.#seen) {
      const problems = [this.#disagreement(stream, mark, isKept), this.#miscount(stream, mark)].filter(
        (one) => one !== null,
      );
      warnings.push(...problems.map((problem) => `stream ${JSON.stringify(stream)}: ${problem}`));
      if (warnings.length >= WARNINGS_MAX) break;
    }
    return warnings;
  }

  /**
   * Returns true if the kind is a total in the table's file that a rebuild is about to bring. Throws `conflict` if no
   * rebuild will, since an empty result would stay wrong.
   */
  async isAwaited(stream: string, kind: string, mark: StoredMark | null): Promise<boolean> {
    if (mark !== null) this.#options.onRead(stream, mark);
    if (mark === null || !this.ruleInFile(stream, kind) || namesIn(mark).includes(kind)) return false;
    const problem = this.#disagreement(stream, mark, await this.#isKept(stream, mark));
    if (problem === null) return true;
    throw new Fault('conflict', `stream ${JSON.stringify(stream)} has no total ${JSON.stringify(kind)}: ${problem}`);
  }

  /**
   * The shown mark, once the kind is not awaited. Throws the faults of isAwaited, and `deadline` if it still is after a
   * while.
   */
  async markFor(stream: string, kind: string): Promise<StoredMark | null> {
    const { views, sleeper, totalWaitMs = WAIT_MS } = this.#options;
    for (let waitedMs = 0; ; waitedMs += POLL_MS) {
      const mark = await views.mark(stream);
      if (!(await this.isAwaited(stream, kind, mark))) return mark;
      if (waitedMs >= totalWaitMs) break;
      await sleeper.sleep(POLL_MS);
    }
    const named = `the total ${JSON.stringify(kind)} of stream ${JSON.stringify(stream)}`;
    throw new Fault('deadline', `${named} is still being computed from the log: ask again`, { retryAfterMs: 1000 });
  }

  /**
   * Returns a warning for a reader of these documents of the kind, or null if there is none. `isAll` means that the
   * kind has no other documents.
   */
  async warningOf(
    stream: string,
    kind: string,
    mark: StoredMark | null,
    documents: readonly Document[],
    isAll: boolean,
  ): Promise<string | null> {
    const total = totalIn(mark, kind);
    if (mark === null || total === null) {
      const floor = mark?.watermark.floor ?? 0n;
      const lack = `the documents may lack ops up to seq ${floor}, which were deleted or lost before they were folded`;
      return (
        (documents.length === 0 ? await this.#unknownKind(stream, kind, mark) : null) ?? (floor > 0n ? lack : null)
      );
    }
    const doubts = doubtsAbout(total, documents, isAll);
    const warnings = [
      ...(await this.problemsOf(stream, kind, mark)),
      ...(doubts.length > 0 && (documents.length > 0 || (await this.hasOps(stream, mark))) ? doubts : []),
      ...(await this.omissionsOf(stream, kind, mark)),
    ];
    return warnings.join('; ') || null;
  }

  /** Why a total of the epoch lacks ops, or is not the one in the table's file. */
  async problemsOf(stream: string, name: string, mark: StoredMark): Promise<string[]> {
    return [...(await this.miscounts(stream, mark)), await this.#outdated(stream, name, mark)].filter(
      (one) => one !== null,
    );
  }

  /** Why the totals of the epoch lack ops, or count erased ones. */
  async miscounts(stream: string, mark: StoredMark): Promise<string[]> {
    const [unread] = await Promise.all([this.#unreadOp(stream, mark), this.#lookForErasure(stream, mark)]);
    return [this.#miscount(stream, mark), unread].filter((one) => one !== null);
  }

  /** Whether the epoch has passed an op. After a restore its watermark rises without any. */
  async hasOps(stream: string, mark: StoredMark): Promise<boolean> {
    let passed = erasedThrough(mark);
    const jumps = await this.#options.timelines?.jumps(stream, passed).catch(() => []);
    for (const [from, to] of jumps ?? []) if (from <= passed + 1n) passed = to;
    return mark.watermark.foldedThrough > passed;
  }

  /** Whether a rebuild is about to replace the totals of the epoch. */
  async isReplaced(stream: string, mark: StoredMark): Promise<boolean> {
    const rules = this.#rulesOf(stream);
    const isDue = mark.notes?.needsRebuild || (rules !== null && replaces(rules, entryIn(mark.revisions)));
    return isDue && !(await this.#isKept(stream, mark));
  }

  /** Totals stay readable while the log is down, so this waits only briefly, and keeps what it found last. */
  async #lookForErasure(stream: string, mark: StoredMark): Promise<void> {
    const ended = new AbortController();
    const look = missedErasure(this.#options, stream, mark).then((missed) =>
      missed === null ? this.#erasures.delete(stream) : this.#erasures.set(stream, missed.through),
    );
    await Promise.race([look.catch(() => {}), this.#options.sleeper.sleep(LOG_WAIT_MS, ended.signal)]);
    ended.abort();
  }

  #miscount(stream: string, mark: StoredMark): string | null {
    const through = this.#erasures.get(stream) ?? 0n;
    if (through <= erasedThrough(mark) || mark.watermark.floor > through) return lackOf(mark);
    return `the totals may count events up to seq ${through}, which were erased from the log; remove them with tidemark erase ${stream} --documents-only`;
  }

  /** Which events a total of the epoch may have left out of the groups that a reader asks for. */
  async omissionsOf(stream: string, name: string, mark: StoredMark): Promise<string[]> {
    const { where, timeAt } = totalIn(mark, name)!;
    const gaps = where.length > 0 || timeAt >= 0 ? await readGaps(this.#options.views, stream, mark) : null;
    const asText = textTimeWarningOf(where);
    return [
      ...gapDoubts(gaps?.filter(({ total }) => total === name) ?? []),
      ...(asText ? [`the total's ${asText}`] : []),
    ];
  }

  ruleInFile(stream: string, name: string): TotalRule | undefined {
    return this.#rulesOf(stream)?.totals.find((rule) => rule.name === name);
  }

  /** Tells a reader who asked for another name which totals there are, or why this worker may not know them. */
  knownTotals(stream: string, mark: StoredMark | null): string {
    const rules = this.#options.tables?.rulesOf(stream) ?? null;
    if (rules === 'invalid')
      return 'this fold-worker cannot read the file of the table, so new totals are not computed: run tidemark doctor';
    const all = new Set([...(mark ? namesIn(mark) : []), ...(rules?.totals.map(({ name }) => name) ?? [])]);
    const known = all.size > 0 ? `its totals are ${[...all].join(', ')}` : 'it has no totals';
    return rules ? known : `${known}, and this fold-worker has no file of such a table in TIDEMARK_TABLES_DIR`;
  }

  /** In the stream of a table, a misspelt total would look like no usage. */
  async #unknownKind(stream: string, kind: string, mark: StoredMark | null): Promise<string | null> {
    const { views, tables } = this.#options;
    const table = parseStreamName(stream)?.table;
    if (table === undefined || kind === table || this.ruleInFile(stream, kind)) return null;
    const kinds = mark === null ? [] : await views.kinds(stream, mark.epoch);
    const isTable = tables?.rulesOf(stream) || kinds.includes(table) || (mark && entryIn(mark.revisions));
    if (!isTable || kinds.includes(kind)) return null;
    return `the stream has no total or kind ${JSON.stringify(kind.slice(0, 64))}: ${this.knownTotals(stream, mark)}`;
  }

  /** An event counts even if it is parked, but not one that the log cannot read. */
  async #unreadOp(stream: string, { epoch }: StoredMark): Promise<string | null> {
    const unread = (await this.#options.views.parked(stream, epoch, 0n, PARKED_MAX)).find(({ opId }) => opId === null);
    return unread ? `the op with seq ${unread.seq} cannot be read, and is not counted: see tidemark fold parked` : null;
  }

  /** Returns null if the file defines the total as the epoch does, or there is no file to compare with. */
  async #outdated(stream: string, kind: string, mark: StoredMark): Promise<string | null> {
    const rules = this.#options.tables?.rulesOf(stream) ?? null;
    if (rules === null) return null;
    if (rules === 'invalid' || this.#options.tables?.isStale?.(stream))
      return 'the file of the table has a mistake, so this is its earlier total: run tidemark doctor';
    const alone = ({ table, totals }: Pick<FoldRules, 'table' | 'totals'>) =>
      definitionText({ table, totals: totals.filter(({ name }) => name === kind) });
    const entry = entryIn(mark.revisions)!;
    if (alone(rules) === alone(definitionOf(entry.definition))) return null;
    const rebuilding = `this is still the total of revision ${entry.revision}, until revision ${rules.revision} is computed`;
    return this.#disagreement(stream, mark, await this.#isKept(stream, mark)) ?? rebuilding;
  }

  /** Returns null if the epoch has the totals of the file, or is being replaced by one that has. */
  #disagreement(stream: string, mark: StoredMark, isKept: boolean): string | null {
    const rules = this.#options.tables?.rulesOf(stream) ?? null;
    const entry = entryIn(mark.revisions);
    // The reader of the folder reports such a file.
    if (rules === 'invalid') return null;
    if (rules === null) return namesIn(mark).length === 0 ? null : NO_FILE;
    if (definitionText(rules) === (entry && inCurrentFormat(entry.definition))) return null;
    const file = `the file of table ${JSON.stringify(rules.table)}`;
    if (replaces(rules, entry)) return isKept ? `the totals in ${file} cannot be computed, ${OPS_DELETED}` : null;
    if (entry === null) return null;
    const cure = `set "revision" to ${entry.revision + 1} to compute those of the file`;
    return rules.revision === entry.revision
      ? `the totals in ${file} changed, but its revision did not, so the earlier ones go on; ${cure}`
      : `${file} has revision ${rules.revision}, so the totals of revision ${entry.revision} go on; bring back the newer file, or ${cure}`;
  }

  async #isKept(stream: string, mark: StoredMark): Promise<boolean> {
    return !(await canRebuild(this.#options.opStore, stream, mark));
  }

  #rulesOf(stream: string): FoldRules | null {
    const rules = this.#options.tables?.rulesOf(stream) ?? null;
    return rules === 'invalid' ? null : rules;
  }
}

const NO_FILE =
  'its totals go on, but this fold-worker has no file of its table; check TIDEMARK_TABLES_DIR, or end the totals with a file that has none and a higher "revision"';
const OPS_DELETED =
  'because ops were deleted from the log, so the earlier totals go on; undo the change, or import the events into a new table';

/** Returns null if the totals of the epoch have every event up to its watermark. */
function lackOf(mark: StoredMark): string | null {
  const { watermark, notes } = mark;
  if (namesIn(mark).length === 0) return null;
  if (watermark.floor > 0n)
    return `the totals lack events up to seq ${watermark.floor}, which were deleted before they were counted; run tidemark erase and import them again`;
  if (notes?.needsRebuild)
    return 'the totals lack an event that came late, or have one that a restore lost; they are being rebuilt, unless ops were deleted from the log';
  return null;
}

export function totalIn(mark: StoredMark | null, name: string): Total | null {
  return mark !== null && namesIn(mark).includes(name) ? totalsOf(mark.revisions)!.all.get(name)! : null;
}

const names = new LruMap<string, readonly string[]>(1000);

/** Returns the names of the epoch's totals, even if this process could not compute them. */
function namesIn({ revisions }: StoredMark): readonly string[] {
  const definition = entryIn(revisions)?.definition;
  if (definition === undefined) return [];
  return names.getOrInsert(definition, () => definitionOf(definition).totals.map(({ name }) => name));
}
