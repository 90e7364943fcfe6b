import { createHash } from 'node:crypto';
import { FOLDER_PROBLEM } from '@tidemark/kernel';
import type { FoldRules } from './fold-rules.ts';

/**
 * What a service makes of its folder, as `GET /v1/table-files` shows it. Ingest and the fold-worker must agree on
 * `rules`.
 */
export interface TablesReport {
  /** Null if the service has no folder. */
  readonly folder: string | null;
  /** Each begins with its file, such as `acme/tables/orders.json: `. */
  readonly problems: readonly string[];
  /** A fingerprint of the rules in use for each table with totals or indexes, by stream. */
  readonly rules: Readonly<Record<string, string>>;
  /** The Stripe tables whose secret is still the one that `table add` wrote. Only ingest reports them. */
  readonly placeholders?: readonly TableSecret[];
  /** The tables with a signing key that is short enough to guess. Only ingest reports them. */
  readonly short_keys?: readonly TableSecret[];
}

interface TableSecret {
  readonly stream: string;
  /** The name of the secret's file. */
  readonly secret: string;
}

export const WITHOUT_FOLDER: TablesReport = { folder: null, problems: [], rules: {} };

const PROBLEMS_MAX = 100;

export function tablesReport(
  folder: string,
  problems: readonly string[],
  inUse: Iterable<readonly [stream: string, rules: FoldRules]>,
): TablesReport {
  const rules: Record<string, string> = {};
  for (const [stream, one] of inUse)
    if (one.totals.length > 0 || one.indexed.length > 0) rules[stream] = fingerprintOf(one);
  return { folder, problems: problems.slice(0, PROBLEMS_MAX), rules };
}

function fingerprintOf({ revision, indexed, totals }: FoldRules): string {
  return createHash('sha256')
    .update(JSON.stringify([revision, indexed, totals]))
    .digest('hex')
    .slice(0, 16);
}

/** The problem of a folder that could be read before. */
export const folderProblem = (thrown: unknown): string =>
  `${FOLDER_PROBLEM}cannot be read (${(thrown as { code?: string }).code ?? 'unknown reason'})`;
