// Finds events that no invoice would bill, because their time is missing, before the first period, or far ahead.
import { highest } from '@tidemark/kernel';
import { counted } from '@tidemark/kernel/counted';
import type { QueryParameters } from '@tidemark/wire';
import { complain } from '../kit/terminal.ts';
import { countOf, RefusedQuery, type Result } from '../query/request.ts';
import type { Warning } from '../query/strict.ts';
import type { Header, InvoiceQuery, Unbilled } from './file.ts';
import { type Filter, intersectFilters, isSameFilter } from './filter.ts';
import { beyondKnown } from './flaws.ts';
import { compareBounds, formatDate, startOfMonth } from './period.ts';

export type RunQuery = (parameters: QueryParameters) => Promise<Result>;

type Counts = Record<'undated' | 'before_2002' | 'future', bigint>;

/** Which events are counted: those of the filter without a time, before `pastTo`, or from `futureFrom` on. */
interface Selection {
  readonly where: Filter;
  readonly pastTo: string;
  readonly futureFrom: string;
}

/** Unset clocks and wrong units give earlier dates than this, such as the years 1, 1970, 2000 and 2001. */
const HISTORY_FROM = '2002-01-01';
const YEAR_MS = 366 * 86_400_000;
const NONE: Counts = { undated: 0n, before_2002: 0n, future: 0n };
const FIX = 'correct the sender, and send such events again with the right time and a new id';
const HISTORY_FIX = 'they may be late, or moved by a new zone; resend them with new ids only if their time is wrong';

/**
 * Returns the counts to save, and a warning for each that has grown since the last invoice. `earlierUndated` events
 * arrived before the period, and do not concern a first invoice.
 */
export async function checkUnbilled(
  run: RunQuery,
  { where, from }: InvoiceQuery,
  { first, last }: Record<'first' | 'last', Header | undefined>,
  { nowMs, earlierUndated }: { nowMs: number; earlierUndated: bigint },
): Promise<{ unbilled: Unbilled; warnings: Warning[] }> {
  const start = first?.query.from ?? from;
  const hasHistory = compareBounds(start, HISTORY_FROM) > 0;
  const pastTo = hasHistory ? HISTORY_FROM : start;
  let selection: Selection = { where, pastTo, futureFrom: formatDate(nowMs + YEAR_MS) };
  let found = await unlessRefused(countSelected(run, selection));
  if (found === null) {
    // A total by month takes only the first of a month as a bound.
    selection = { ...selection, futureFrom: startOfMonth(nowMs + YEAR_MS, 1) };
    found = await countSelected(run, selection);
  }
  const known = last ? await countKnown(run, last, selection) : { ...NONE, undated: earlierUndated };
  const warnings = [
    ...warnOf('undated', 'without a readable time', found.undated, known.undated, { where }),
    ...warnOf('misdated', `dated before ${pastTo}`, found.before_2002, known.before_2002, { where, to: pastTo }),
    ...warnOf('misdated', `dated ${selection.futureFrom} or later`, found.future, known.future, {
      where,
      from: selection.futureFrom,
    }),
  ];

  const history = hasHistory ? await countHistory(run, where, start) : 0n;
  const knownHistory = last && isSameFilter(last.query.where, where) ? last.unbilled.history : null;
  const ofHistory = { where, from: HISTORY_FROM, to: start };
  if (history !== null && knownHistory !== null)
    warnings.push(
      ...warnOf(
        'misdated',
        `dated before the first period on ${start}`,
        history,
        BigInt(knownHistory),
        ofHistory,
        HISTORY_FIX,
      ),
    );
  else if (history) complain(`note: billing begins on ${start}, and leaves out ${counted(history, 'earlier event')}`);

  const unbilled: Unbilled = {
    undated: String(found.undated),
    before_2002: String(found.before_2002),
    history: history === null ? null : String(history),
    future: String(found.future),
    future_from: selection.futureFrom,
  };
  return { unbilled, warnings };
}

export const countEvents = ({ rows }: Result): bigint => rows.reduce((sum, row) => sum + countOf(row), 0n);

async function countSelected(run: RunQuery, { where, pastTo, futureFrom }: Selection): Promise<Counts> {
  const future = await run({ where, from: futureFrom });
  const past = await run({ where, to: pastTo });
  return { undated: BigInt(past.body.undated), before_2002: countEvents(past), future: countEvents(future) };
}

/**
 * Returns the saved counts, less the events that have left the selection with a new filter or as time passed. Those
 * would otherwise hide as many new events.
 */
async function countKnown(run: RunQuery, { query, unbilled }: Header, selection: Selection): Promise<Counts> {
  const where = intersectFilters(query.where, selection.where);
  const hasAny = [unbilled.undated, unbilled.before_2002, unbilled.future].some((count) => count !== '0');
  if (!hasAny || where === null) return NONE;
  const earlier = { ...selection, where: query.where, futureFrom: unbilled.future_from };
  const inEarlier = await unlessRefused(countSelected(run, earlier));
  if (inEarlier === null) return NONE;
  const inBoth = await countSelected(run, { ...selection, where });
  const remaining = (name: keyof Counts): bigint => {
    const left = highest(0n, inEarlier[name] - inBoth[name]);
    return highest(0n, BigInt(unbilled[name]) - left);
  };
  return { undated: remaining('undated'), before_2002: remaining('before_2002'), future: remaining('future') };
}

async function countHistory(run: RunQuery, where: Filter, start: string): Promise<bigint | null> {
  const result = await unlessRefused(run({ where, from: HISTORY_FROM, to: start }));
  if (result !== null) return countEvents(result);
  complain(`note: one query cannot count the events before ${start}, so only those before 2002 count as misdated`);
  return null;
}

function warnOf(
  cause: string,
  which: string,
  count: bigint,
  known: bigint,
  query: QueryParameters,
  fix = FIX,
): Warning[] {
  const message = `the invoices leave out ${counted(count, 'event')} ${which}: ${fix}`;
  return beyondKnown({ cause, count, message, query }, known);
}

function unlessRefused<T>(query: Promise<T>): Promise<T | null> {
  return query.catch((error: unknown) => {
    if (error instanceof RefusedQuery) return null;
    throw error;
  });
}
