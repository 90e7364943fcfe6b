// Says which records outside a table's log are searched for.
import { Concerns } from '@tidemark/fold/concerns';
import type { QueryWarning } from '@tidemark/wire';
import type { InvoiceHeader, InvoiceQuery } from './file.ts';
import { boundsOf, type UsageResult } from './result.ts';
import type { Progress, RelayReader } from './services.ts';

export interface Search {
  readonly relay: Pick<
    RelayReader,
    'fetchEndsIfAllowed' | 'fetchIntake' | 'listDeadLetters' | 'fetchDeadLetter' | 'readOps'
  >;
  readonly tenant: string;
  readonly table: string;
  readonly concerns: Pick<Concerns, 'sinceMs' | 'needsRecord' | 'includes' | 'isAhead'>;
  /** What earlier searches have found, which is not reported again. */
  readonly reviewed?: { readonly ids: ReadonlySet<string>; readonly rejectsThrough: bigint };
  readonly report: Progress;
}

export interface UnstoredWarning extends QueryWarning {
  /** Identifies each of the things that it counts, so that a later search can skip them. */
  readonly ids?: readonly string[];
  readonly hasNoRecords?: boolean;
}

/** Ingest stamps an event before it queues it, and its clock may be behind. */
export const ARRIVAL_LAG_MS = 60_000;

/** Plans one search outside the log for the new period and all `open` ones. */
export function planSearch(
  trial: UsageResult['body'],
  query: InvoiceQuery,
  { open, all }: Record<'open' | 'all', readonly InvoiceHeader[]>,
): Pick<Search, 'concerns' | 'reviewed'> {
  const { scope = {} } = trial;
  const periods = [...open, { query, bounds: boundsOf(trial) }];
  // A filter is searched from the earliest period that has it, whose entry comes last.
  const starts = new Map(periods.toReversed().map((period) => [period.query.where, period.bounds.from]));
  const byFilter = Array.from(starts, ([where, from]) => {
    const range = scope.period ? { period: { ...scope.period, from } } : { arrived_from: from };
    return new Concerns({ ...scope, ...range }, trial.cutoff, where);
  });
  return {
    concerns: {
      sinceMs: Math.min(...byFilter.map(({ sinceMs }) => sinceMs)),
      needsRecord: (arrivedMs) => byFilter.some((concerns) => concerns.needsRecord(arrivedMs)),
      includes: (arrivedMs, text) => byFilter.some((concerns) => concerns.includes(arrivedMs, text)),
      isAhead: (arrivedMs, text) => byFilter.some((concerns) => concerns.isAhead(arrivedMs, text)),
    },
    reviewed: {
      ids: new Set(all.flatMap(({ accepted }) => accepted.ids)),
      rejectsThrough: BigInt(all.at(-1)?.accepted.rejects_through ?? 0),
    },
  };
}
