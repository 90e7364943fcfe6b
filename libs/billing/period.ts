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

/** Reads `--month` with an optional `--day`, or `--from` and `--to`. */
export function parsePeriod(
  { month, day, from, to }: Readonly<Record<string, string | undefined>>,
  nowMs: number,
): BillingPeriod {
  if (month !== undefined && from === undefined && to === undefined) return parseMonth(month, parseDay(day), nowMs);
  if (month !== undefined || from === undefined || to === undefined)
    throw new BillingError('usage', 'give either --month, such as 2026-04 or last, or both --from and --to');
  if (day !== undefined) throw new BillingError('usage', '--day: works only with --month, so leave it out');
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

/** The period that most likely follows: a monthly cycle like the `requested` one, or else one of the same length. */
export function guessNextPeriod({ from, to }: BillingPeriod, requested?: BillingPeriod): BillingPeriod {
  const { wallMs, offsetMs } = parseBound(to);
  const wanted = requested && findCycle(requested);
  if (wanted?.months === 1) {
    const next = monthlyPeriod(wallMs, wanted.day);
    if (next.from === to) return next;
  }
  const cycle = findCycle({ from, to });
  const nextMs = cycle ? moveToDay(wallMs, cycle.months, cycle.day) : 2 * wallMs - parseBound(from).wallMs;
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
export const startOfMonth = (ms: number, months: number): string => formatDate(moveToDay(ms, months, 1));

/** Moves a time by `months`, and then to that day of its month, or to the last day of a shorter month. */
function moveToDay(ms: number, months: number, day: number): number {
  const date = new Date(ms);
  date.setUTCMonth(date.getUTCMonth() + months + 1, 0);
  return date.setUTCDate(Math.min(day, date.getUTCDate()));
}

/** Returns the period from that day of the time's month to that day of the next month. */
function monthlyPeriod(ms: number, day: number): BillingPeriod {
  return { from: formatDate(moveToDay(ms, 0, day)), to: formatDate(moveToDay(ms, 1, day)) };
}

/** Returns the billing day and the length of a period that lasts whole months. Returns null for any other period. */
function findCycle({ from, to }: BillingPeriod): { day: number; months: number } | null {
  const start = new Date(parseBound(from).wallMs);
  const end = new Date(parseBound(to).wallMs);
  const months = 12 * (end.getUTCFullYear() - start.getUTCFullYear()) + end.getUTCMonth() - start.getUTCMonth();
  // Of two months in a row, one has 31 days. So one bound of a monthly period is on the billing day itself.
  const day = Math.max(start.getUTCDate(), end.getUTCDate());
  const isOnDay = (bound: Date): boolean => moveToDay(bound.getTime(), 0, day) === bound.getTime();
  return months > 0 && isOnDay(start) && isOnDay(end) ? { day, months } : null;
}

function parseDay(text = '1'): number {
  const day = /^\d\d?$/.test(text) ? Number(text) : 0;
  if (day >= 1 && day <= 31) return day;
  throw new BillingError('usage', `--day: expected a number from 1 to 31, not ${JSON.stringify(text)}`);
}

/**
 * `last` is the latest period that has ended anywhere. A job that starts a few hours too early is therefore refused,
 * and does not print the invoice of the period before.
 */
function parseMonth(month: string, day: number, nowMs: number): BillingPeriod {
  if (month !== 'last' && !/^[12]\d{3}-(0[1-9]|1[0-2])$/.test(month))
    throw new BillingError('usage', `--month: expected a month such as 2026-04, or last, not ${JSON.stringify(month)}`);
  if (month !== 'last') return monthlyPeriod(Date.parse(month), day);
  const todayMs = nowMs + EARLIEST_OFFSET_MS;
  const hasEndedThisMonth = moveToDay(todayMs, 0, day) <= todayMs;
  return monthlyPeriod(moveToDay(todayMs, hasEndedThisMonth ? -1 : -2, day), day);
}
