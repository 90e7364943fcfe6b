import { createHash } from 'node:crypto';
import { FOLDER_PROBLEM } from '@tidemark/kernel';
import type { TablesReport } from '@tidemark/wire/responses';
import { type FoldRules, changesFold } from './fold-rules.ts';

export type { TablesReport };

export const WITHOUT_FOLDER: TablesReport = { folder: null, problems: [], rules: {} };

const PROBLEMS_MAX = 100;

export function tablesReport(
  folder: string,
  problems: readonly string[],
  inUse: Iterable<readonly [stream: string, rules: FoldRules]>,
): TablesReport {
  const rules: Record<string, string> = {};
  // The reports of ingest and the fold-worker are compared, and ingest does not know the tables of emitted records.
  for (const [stream, fold] of inUse)
    if (!fold.emitted && (changesFold(fold) || fold.indexed.length > 0)) rules[stream] = fingerprintOf(fold);
  return { folder, problems: problems.slice(0, PROBLEMS_MAX), rules };
}

function fingerprintOf({ revision, indexed, totals, documents, void: voids = [] }: FoldRules): string {
  return createHash('sha256')
    .update(JSON.stringify([revision, indexed, totals, ...(documents === false ? [documents] : []), ...voids]))
    .digest('hex')
    .slice(0, 16);
}

/** The problem of a folder that could be read before. */
export const folderProblem = (thrown: unknown): string =>
  `${FOLDER_PROBLEM}cannot be read (${(thrown as { code?: string }).code ?? 'unknown reason'})`;
