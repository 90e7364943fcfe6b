import type { QueryScope } from '@tidemark/wire';
import type { QueryPlan } from './plan.ts';

// An event that has no place in a total, such as an undated one or a reject, is charged to the invoice in whose time it
// arrived: from `arrived_from`, or else `from`, to the cutoff. So it fails that invoice, but no later one (QRY-8).

/** The end of the range of arrival, or undefined if later arrivals can change the rows. */
export const cutoffOf = (plan: QueryPlan): string | undefined => boundsAt(plan, plan.total.arrivalAt).to;

export function scopeOf(plan: QueryPlan): QueryScope {
  const { by, timeAt, arrivalAt, rule, countsGaps } = plan.total;
  const arrivedFrom = boundsAt(plan, arrivalAt).from;
  const { from, to } = boundsAt(plan, timeAt);
  const { field, periods } = by[timeAt] ?? {};
  return {
    ...(arrivedFrom && { arrived_from: arrivedFrom }),
    ...(field && periods && from && { period: { field: field.text, zone: periods.zone, from, ...(to && { to }) } }),
    ...(rule.where !== null && { where: rule.where }),
    ...(!countsGaps && (Boolean(rule.sum?.length) || rule.where !== null) && { old_format: true }),
  };
}

/** The start of the first period of arrival that concerns the query. It may lie before `from`, as in another zone. */
export function arrivalsSinceMs(plan: QueryPlan): number {
  const { by, timeAt, arrivalAt } = plan.total;
  const since = boundsAt(plan, arrivalAt).from ?? boundsAt(plan, timeAt).from;
  const start = since && by[arrivalAt]?.periods?.startOf(since);
  return start ? Date.parse(start) : -Infinity;
}

function boundsAt({ filters }: QueryPlan, at: number): { from?: string | undefined; to?: string | undefined } {
  const filter = filters[at];
  const textOf = (ms: number) => (Number.isFinite(ms) ? new Date(ms).toISOString() : undefined);
  return filter?.kind === 'range' ? { from: textOf(filter.fromMs), to: textOf(filter.toMs) } : {};
}
