// Compares a new invoice with the one before it.
import { isDeepStrictEqual } from 'node:util';
import { counted } from '@tidemark/kernel/counted';
import { shortened } from '@tidemark/kernel/shortened';
import { writeJson } from '@tidemark/wire';
import { findAdjustments, type Header, type Invoice, writeRows } from './file.ts';
import { isSameFilter } from './filter.ts';
import { closingOption, isClosed, labelOf } from './period.ts';
import type { Result, Warning } from './result.ts';
import { commonColumns, countIn } from './rows.ts';

export interface Review {
  /** They fail the invoice unless they are accepted. */
  readonly warnings: Warning[];
  readonly notes: string[];
}

const ROWS_SHOWN = 3;

/** `own` is the response for the invoice's own period, and `last` the previous invoice. */
export function reviewInvoice(invoice: Invoice, own: Result['body'], last: Header | undefined): Review {
  const { header } = invoice;
  const change = last ? describeChange(header, last) : null;
  const hasNewFilter = last !== undefined && !isSameFilter(header.query.where, last.query.where);
  const warnings = [...(last ? findLosses(header, last) : []), ...reviewAdjustments(invoice, change)];
  const notes: string[] = [];
  if (countIn(invoice.rows.filter(({ period }) => period === labelOf(header.query))) === 0n) {
    const message = describeEmpty(header, own);
    // A query that has billed before may simply have met a quiet period.
    const isProven = last !== undefined && last.query.total === header.query.total && !hasNewFilter;
    if (isProven) notes.push(message);
    else warnings.push({ cause: 'empty', count: 1n, message });
  }
  if (change !== null) notes.push(`since the last invoice, ${change}`);
  if (hasNewFilter) notes.push('--where differs from that of the last invoice; earlier periods keep their own filters');
  return { warnings, notes };
}

/** Finds the effects of a changed total that no later adjustment could put right. */
function findLosses({ columns, bounds, close_before: closeBefore }: Header, last: Header): Warning[] {
  const kept = commonColumns(last.columns, columns);
  const lost = last.columns.filter((column) => !kept.includes(column));
  const messages = lost.map(
    (column) => `the total no longer has ${column}, so this period would never be billed for it`,
  );
  if (isClosed(last.query, closeBefore) && bounds.from !== last.bounds.to) {
    const what = `the closed period was billed until ${last.bounds.to}, but this one begins at ${bounds.from}`;
    const effect = `events in between are ${bounds.from > last.bounds.to ? 'not billed' : 'billed again'}`;
    messages.push(`${what}, so ${effect}: to bill them once, leave out --close-before`);
  }
  return messages.map((message) => ({ cause: 'changed', count: 1n, message }));
}

function reviewAdjustments(invoice: Invoice, change: string | null): Warning[] {
  const { header } = invoice;
  // Late events can only raise a count.
  const changed = findAdjustments(invoice).filter((row) => change !== null || countIn([row]) <= 0n);
  if (changed.length === 0) return [];
  const why = change === null ? 'that late events do not explain, as after an erasure or a restore' : `after ${change}`;
  const shown = writeRows({ header, rows: changed.slice(0, ROWS_SHOWN) }).map((row) => shortened(writeJson(row)));
  const fix = `--dry-run shows all; to leave earlier periods as billed, give ${closingOption(header.query.from)}`;
  const message = `${counted(changed.length, 'adjustment')} ${why}: ${shown.join(' ')}; ${fix}`;
  return [{ cause: 'changed', count: BigInt(changed.length), message }];
}

function describeEmpty({ query }: Header, body: Result['body']): string {
  const what = `${query.total} has no events in ${labelOf(query)}`;
  if (body.scope?.period) return `${what}: check the period${query.where ? ', --where' : ''} and the sender`;
  const fix = 'to bill imported events by their own time, define it with tidemark table total and --time FIELD';
  return `${what}, and counts them by arrival: ${fix}`;
}

function describeChange({ query, definition }: Header, last: Header): string | null {
  if (query.total !== last.query.total) return `the total changed from ${last.query.total} to ${query.total}`;
  if (!isDeepStrictEqual(definition.void, last.definition.void)) return "the table's voids changed";
  return definition.revision === last.definition.revision
    ? null
    : `the totals changed to revision ${definition.revision}`;
}
