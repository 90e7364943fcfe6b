import type { FoldRules } from '@tidemark/tables';
import type { StoredMark } from '@tidemark/views';
import { isRebuildable } from '../epochs/epoch-step.ts';
import type { Obstacle, StreamFacts } from '../epochs/table-step.ts';
import type { Rules } from '../worker/partitions.ts';
import { findDroppedVoids } from './comparison.ts';
import {
  type Definition,
  definitionIn,
  entryIn,
  hasDefinition,
  haveSameTotals,
  replaces,
  revisionOf,
} from './revisions.ts';
import { describeVoids } from './void-warnings.ts';

const NO_FILE =
  'its totals stay active, but this fold-worker has no file of its table; check TIDEMARK_TABLES_DIR, or end the totals with a file that has none and a higher "revision"';
const OPS_DELETED =
  'because ops were deleted from the log, so the earlier totals stay active; undo the change, or import the events into a new table';

/**
 * Says why the epoch does not get the totals of the table's file, and what to do. Returns null if it has them, or is
 * being replaced by an epoch that has.
 */
export function describeDisagreement(
  rules: Rules | 'unknown',
  mark: StoredMark,
  obstacle: Obstacle | null,
): string | null {
  // The reader of the folder reports an invalid file.
  if (rules === 'invalid' || rules === 'unknown') return null;
  const shown = definitionIn(mark);
  if (rules === null) return shown?.totals.length ? NO_FILE : null;
  if (hasDefinition(mark, rules)) return null;
  const file = `the file of table ${JSON.stringify(rules.table)}`;
  const what = describeChange(rules, shown);
  if (replaces(rules, entryIn(mark.revisions))) {
    if (obstacle === null) return null;
    if (obstacle.why === 'last_copy') return `${file} ${unconfirmedText(rules, obstacle.kinds)}`;
    return `${what} in ${file} cannot be computed, ${OPS_DELETED}`;
  }
  if (shown === null) return null;
  const revision = revisionOf(mark);
  const fix = `set "revision" to ${revision + 1} to compute those of the file${describeLoss(rules, shown)}`;
  return rules.revision === revision
    ? `${what} in ${file} changed, but its revision did not, so the earlier ones stay active; ${fix}`
    : `${file} has revision ${rules.revision}, so the totals of revision ${revision} stay active; restore the newer file, or ${fix}`;
}

/**
 * Says how streams with different totals get the same ones again, if ops were deleted from some. Such a stream keeps
 * its totals, so the others must follow it. Returns null if no ops were deleted, or a build has yet to end.
 */
export function describeDivergence(file: FoldRules | null, streams: readonly StreamFacts[]): string | null {
  const [kept, ...alsoKept] = streams.filter(({ shown, floor }) => !isRebuildable(shown, floor));
  if (kept === undefined || streams.some(({ build }) => build !== null)) return null;
  const rival = alsoKept.find(({ shown }) => !haveSameTotals(shown, kept.shown));
  if (rival !== undefined) {
    const fix = 'import the events into a new table, or run tidemark erase and import them again';
    return `ops were deleted from both ${kept.stream} and ${rival.stream}, so neither can be rebuilt; ${fix}`;
  }
  const next = Math.max(file?.revision ?? 0, ...streams.map(({ shown }) => revisionOf(shown))) + 1;
  const fix = `undo the changes to the file since revision ${revisionOf(kept.shown)}, and set "revision" to ${next}`;
  return `ops were deleted from ${kept.stream}, so the other streams must get its totals; ${fix}`;
}

function describeChange(file: Definition, shown: Definition | null): string {
  const changedVoids = [...findDroppedVoids(shown?.void, file.void), ...findDroppedVoids(file.void, shown?.void)];
  const totals = changedVoids.length > 0 ? 'totals with the "void" list' : 'totals';
  return file.documents === shown?.documents ? `the ${totals}` : `the "documents" and ${totals}`;
}

/** Says what a higher revision of the file would drop, as the end of a sentence. Returns '' if it drops nothing. */
function describeLoss(file: Definition, shown: Definition): string {
  const voids = findDroppedVoids(shown.void, file.void);
  const totals = shown.totals.map(({ name }) => name).filter((name) => !file.totals.some((rule) => rule.name === name));
  const losses: string[] = [];
  if (voids.length > 0) losses.push(`${describeVoids(voids)}, whose events would count again`);
  if (totals.length > 0)
    losses.push(`the ${totals.length === 1 ? 'total' : 'totals'} ${totals.join(', ')}, which would be removed`);
  return losses.length === 0 ? '' : `, but this file lacks ${losses.join(', and ')}`;
}

function unconfirmedText({ table, revision }: FoldRules, kinds: readonly string[]): string {
  const named = kinds.map((kind) => (kind === table ? 'the "documents"' : `the total ${kind}`)).join(' and ');
  const fix = `repeat the tidemark table command with --yes, or add "discard": ${JSON.stringify({ revision, kinds })}`;
  return `removes ${named}, but ops were deleted from the log or are damaged, so this last copy stays active; undo the change, or to delete it for good, ${fix}`;
}
