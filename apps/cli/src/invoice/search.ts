import { Concerns } from '@tidemark/fold/concerns';
import { EXIT, Problem } from '../kit/terminal.ts';
import type { Result } from '../query/request.ts';
import type { WaitPlan } from '../reading/wait.ts';
import type { Header, InvoiceQuery } from './file.ts';
import type { Period } from './period.ts';

/** The instants at which the range of a query begins and ends. */
export function boundsOf({ scope, cutoff }: Result['body']): Period {
  const { from, to } = scope?.period ?? { from: scope?.arrived_from, to: cutoff };
  if (from !== undefined && to !== undefined) return { from, to };
  const needs = 'a token with the permissions read and observe, and services of 0.4.0 or newer';
  throw new Problem(`an invoice needs ${needs}: tidemark doctor shows both`, EXIT.denied);
}

/**
 * Plans one search outside the log for the new period and all `open` ones. It has no cutoff, so the next invoice can
 * skip whatever this search has passed.
 */
export function planSearch(
  trial: Result['body'],
  query: InvoiceQuery,
  { open, all }: Record<'open' | 'all', readonly Header[]>,
): Pick<WaitPlan, 'concerns' | 'reviewed'> {
  const { scope = {} } = trial;
  const periods = [...open, { query, bounds: boundsOf(trial) }];
  // A filter is searched from the earliest period that has it, whose entry comes last.
  const starts = new Map(periods.toReversed().map((period) => [period.query.where, period.bounds.from]));
  const byFilter = Array.from(starts, ([where, from]) => {
    const range = scope.period ? { period: { ...scope.period, from } } : { arrived_from: from };
    return new Concerns({ ...scope, ...range }, undefined, where);
  });
  return {
    concerns: {
      sinceMs: Math.min(...byFilter.map(({ sinceMs }) => sinceMs)),
      needsRecord: (arrivedMs) => byFilter.some((concerns) => concerns.needsRecord(arrivedMs)),
      includes: (arrivedMs, text) => byFilter.some((concerns) => concerns.includes(arrivedMs, text)),
    },
    reviewed: {
      ids: new Set(all.flatMap(({ accepted }) => accepted.ids)),
      rejectsThrough: BigInt(all.at(-1)?.accepted.rejects_through ?? 0),
    },
  };
}
