// The bounds of a period stay as the user wrote them, so that a date follows a corrected zone of the total.
import { type RecordTime, readTimeBound } from '@tidemark/wire';
import { BillingError } from './error.ts';

/** `to` is exclusive. */
export interface BillingPeriod {
  readonly from: string;
  readonly to: string;
}

/** No event is expected in it, and it fits the periods of every total. */
export const EMPTY_RANGE: BillingPeriod = { from: '9998-02-01', to: '9998-03-01' };

/** A month ends first at UTC+14. */
const EARLIEST_OFFSET_MS = 14 * 3_600_000;

/** What rows call the period. */
export const labelOf = ({ from, to }: BillingPeriod): string => `${from}/${to}`;

export const formatDate = (ms: number): string => new Date(ms).toISOString().slice(0, 10);

/** Reads `--month`, or `--from` and `--to`. */
export function parsePeriod(
  { month, from, to }: Readonly<Record<string, string | undefined>>,
  nowMs: number,
): BillingPeriod {
  if (month !== undefined && from === undefined && to === undefined) return parseMonth(month, nowMs);
  if (month !== undefined || from === undefined || to === undefined)
    throw new BillingError('usage', 'give either --month, such as 2026-04 or last, or both --from and --to');
  parseBound(from, '--from');
  parseBound(to, '--to');
  return { from, to };
}

export function parseBound(text: string, name = 'a bound'): RecordTime {
  const time = readTimeBound(text);
  if (time === null)
    throw new BillingError('usage', `${name}: expected a date such as 2026-04-17, not ${JSON.stringify(text)}`);
  return time;
}

/** Negative if `a` is earlier. Unless both have an offset, their wall clock times are compared. */
export function compareBounds(a: string, b: string): number {
  const first = parseBound(a);
  const second = parseBound(b);
  const shiftMs = first.offsetMs === null || second.offsetMs === null ? 0 : first.offsetMs - second.offsetMs;
  return first.wallMs - second.wallMs - shiftMs;
}

/** Whether they are the same instant, whatever zone the total has. */
export function isSameBound(a: string, b: string): boolean {
  const hasOffset = (text: string): boolean => parseBound(text).offsetMs !== null;
  return hasOffset(a) === hasOffset(b) && compareBounds(a, b) === 0;
}

export const isSamePeriod = (a: BillingPeriod, b: BillingPeriod): boolean =>
  isSameBound(a.from, b.from) && isSameBound(a.to, b.to);

export const isClosed = ({ to }: BillingPeriod, closeBefore: string | undefined): boolean =>
  closeBefore !== undefined && compareBounds(to, closeBefore) <= 0;

/** The period that most likely follows: a month if one is `requested`, or else one of the same length. */
export function guessNextPeriod({ from, to }: BillingPeriod, requested?: BillingPeriod): BillingPeriod {
  if (requested && periodOptions(requested).month && /^\d{4}-\d\d-01$/.test(to))
    return { from: to, to: startOfMonth(Date.parse(to), 1) };
  const start = new Date(parseBound(from).wallMs);
  const { wallMs, offsetMs } = parseBound(to);
  const end = new Date(wallMs);
  const months = 12 * (end.getUTCFullYear() - start.getUTCFullYear()) + end.getUTCMonth() - start.getUTCMonth();
  const isMonthly = months > 0 && start.getUTCDate() === end.getUTCDate();
  const nextMs = isMonthly ? end.setUTCMonth(end.getUTCMonth() + months) : 2 * wallMs - start.getTime();
  const text = new Date(nextMs - (offsetMs ?? 0)).toISOString();
  return { from: to, to: offsetMs === null ? text.replace(/(T00:00:00)?\.000Z$/, '') : text };
}

/** The options that select the period. */
export function periodOptions({ from, to }: BillingPeriod): Record<string, string> {
  const month = from.slice(0, 7);
  return from === `${month}-01` && to === startOfMonth(Date.parse(from), 1) ? { month } : { from, to };
}

/** The option that closes the periods that have ended by then, quoted for a shell. */
export const closingOption = (bound: string): string => `--close-before ${bound.includes(' ') ? `'${bound}'` : bound}`;

/** The first day of the month that lies `months` after that of the time, in UTC. */
export function startOfMonth(ms: number, months: number): string {
  const date = new Date(ms);
  return formatDate(date.setUTCMonth(date.getUTCMonth() + months, 1));
}

/**
 * `last` is the latest month that has ended anywhere. A job that starts a few hours too early is therefore refused, and
 * does not print the invoice of the month before.
 */
function parseMonth(month: string, nowMs: number): BillingPeriod {
  if (month !== 'last' && !/^[12]\d{3}-(0[1-9]|1[0-2])$/.test(month))
    throw new BillingError('usage', `--month: expected a month such as 2026-04, or last, not ${JSON.stringify(month)}`);
  const from = month === 'last' ? startOfMonth(nowMs + EARLIEST_OFFSET_MS, -1) : `${month}-01`;
  return { from, to: startOfMonth(Date.parse(from), 1) };
}
