import { REIMPORT_FIX } from '@tidemark/kernel/texts';
import type { FoldRules } from '@tidemark/tables';
import type { StoredMark } from '@tidemark/views';
import { isRebuildable } from '../epochs/epoch-step.ts';
import type { RebuildObstacle, StreamEpochFacts } from '../epochs/table-step.ts';
import type { Rules } from '../epochs/partitions.ts';
import { findDroppedVoids, haveSameVoids, isSameVoid } from '../totals/comparison.ts';
import {
  type Definition,
  definitionIn,
  hasDefinition,
  haveSameTotals,
  isSameTotal,
  kindsOf,
  replaces,
  revisionOf,
} from '../totals/revisions.ts';
import { describeVoids } from '../totals/void-warnings.ts';

const NO_FILE =
  'its totals stay active, but this fold-worker has no file of its table; check TIDEMARK_TABLES_DIR, or end the totals with a file that has none and a higher "revision"';
const OPS_DELETED =
  'because ops were deleted from the log, so the earlier totals stay active; undo the change, or import the events into a new table';
const IMPORT_AGAIN =
  `import the events into a new table, or ${REIMPORT_FIX}; ` +
  'the erasure deletes all events, documents and totals of the table';

/**
 * Says why the epoch does not get the totals of the table's file, and what to do. Returns null if it has them, or is
 * being replaced by an epoch that has.
 */
export function describeDisagreement(
  rules: Rules | 'unknown',
  mark: StoredMark,
  obstacle: RebuildObstacle | null,
): string | null {
  // The reader of the folder reports an invalid file.
  if (rules === 'invalid' || rules === 'unknown') return null;
  const shown = definitionIn(mark);
  if (rules === null) return shown?.totals.length ? NO_FILE : null;
  if (hasDefinition(mark, rules)) return null;
  const file = `the file of table ${JSON.stringify(rules.table)}`;
  const what = describeChange(rules, shown);
  if (replaces(rules, mark.revisions.totals)) {
    if (obstacle === null) return null;
    if (obstacle.why === 'last_copy') return `${file} ${unconfirmedText(rules, obstacle.kinds)}`;
    return `${what} in ${file} cannot be computed, ${OPS_DELETED}`;
  }
  if (shown === null) return null;
  const revision = revisionOf(mark);
  const loss = describeLoss(rules, [shown], 'this file');
  const fix = `set "revision" to ${revision + 1} to compute those of the file${loss}`;
  return rules.revision === revision
    ? `${what} in ${file} changed, but its revision did not, so the earlier ones stay active; ${fix}`
    : `${file} has revision ${rules.revision}, so the totals of revision ${revision} stay active; restore the newer file, or ${fix}`;
}

/**
 * Says how streams with different totals get the same ones again, if ops were deleted from some. Such a stream keeps
 * its totals, so the others must follow it. Returns null if no ops were deleted, or a build has yet to end.
 */
export function describeDivergence(file: FoldRules | null, streams: readonly StreamEpochFacts[]): string | null {
  const kept = streams.filter(({ shown, floor }) => !isRebuildable(shown, floor));
  const [first] = kept;
  if (first === undefined || streams.some(({ build }) => build !== null)) return null;
  const known = [file, ...streams.map(({ shown }) => definitionIn(shown))].filter((definition) => definition !== null);
  const table = known[0]?.table;
  if (table === undefined) return null;
  const definitionOf = ({ shown }: StreamEpochFacts): Definition => definitionIn(shown) ?? { table, totals: [] };
  const earlier = revisionOf(first.shown);
  const next = Math.max(file?.revision ?? 0, ...streams.map(({ shown }) => revisionOf(shown))) + 1;
  const loss = describeLoss(definitionOf(first), known, `revision ${earlier}`);

  const rival = kept.find(({ shown }) => !haveSameTotals(shown, first.shown));
  if (rival === undefined) {
    const undo = `undo the changes to the file since revision ${earlier}, and set "revision" to ${next}`;
    const fix = loss === '' ? undo : `${undo}${loss}; to avoid that, import the events into a new table instead`;
    return `ops were deleted from ${first.stream}, so the other streams must get its totals; ${fix}`;
  }

  const problem = `ops were deleted from both ${first.stream} and ${rival.stream}, so neither can be rebuilt`;
  const kinds = findDifferingKinds(definitionOf(first), kept.map(definitionOf));
  if (kinds === null) return `${problem}; ${IMPORT_AGAIN}`;
  const reduced = `use the file of revision ${earlier} without ${describeKinds(table, kinds)}`;
  const confirm = `set "revision" to ${next}, and add "discard": ${JSON.stringify({ revision: next, kinds })}`;
  return `${problem}; to delete only what differs, for good, ${reduced}, ${confirm}${loss}; otherwise ${IMPORT_AGAIN}`;
}

/** Returns the kinds without which all definitions equal the first, or null if their void entries differ. */
function findDifferingKinds(first: Definition, all: readonly Definition[]): string[] | null {
  if (all.some((other) => !haveSameVoids(first.void, other.void))) return null;
  const isShared = (kind: string): boolean =>
    all.every((other) => kindsOf(other).includes(kind) && isSameTotal(first, other, kind));
  return [...new Set(all.flatMap(kindsOf))].filter((kind) => !isShared(kind));
}

function describeChange(file: Definition, shown: Definition | null): string {
  const totals = haveSameVoids(file.void, shown?.void) ? 'totals' : 'totals with the "void" list';
  return file.documents === shown?.documents ? `the ${totals}` : `the "documents" and ${totals}`;
}

/** Says what `file` would drop from the `replaced` definitions, as the end of a sentence, or '' if it drops nothing. */
function describeLoss(file: Definition, replaced: readonly Definition[], subject: string): string {
  const dropped = replaced.flatMap((definition) => findDroppedVoids(definition.void, file.void));
  const voids = dropped.filter((entry, index) => dropped.findIndex((other) => isSameVoid(entry, other)) === index);
  const names = new Set(replaced.flatMap((definition) => definition.totals.map(({ name }) => name)));
  const totals = [...names].filter((name) => !file.totals.some((rule) => rule.name === name));
  const losses: string[] = [];
  if (voids.length > 0) losses.push(`${describeVoids(voids)}, whose events would count again`);
  if (totals.length > 0)
    losses.push(`the ${totals.length === 1 ? 'total' : 'totals'} ${totals.join(', ')}, which would be removed`);
  return losses.length === 0 ? '' : `, but ${subject} lacks ${losses.join(', and ')}`;
}

function describeKinds(table: string, kinds: readonly string[]): string {
  return kinds.map((kind) => (kind === table ? 'the "documents"' : `the total ${kind}`)).join(' and ');
}

function unconfirmedText({ table, revision }: FoldRules, kinds: readonly string[]): string {
  const named = describeKinds(table, kinds);
  const fix = `repeat the tidemark table command with --yes, or add "discard": ${JSON.stringify({ revision, kinds })}`;
  return `removes ${named}, but ops were deleted from the log or are damaged, so this last copy stays active; undo the change, or to delete it for good, ${fix}`;
}
