// Compares a new invoice with the one before it.
import { isDeepStrictEqual } from 'node:util';
import { counted } from '@tidemark/kernel/counted';
import { type JsonObject, writeJson } from '@tidemark/wire';
import { shellOption } from '../kit/shell.ts';
import { shortened } from '../kit/terminal.ts';
import { countOf, type Result } from '../query/request.ts';
import type { Warning } from '../query/strict.ts';
import type { Header, Invoice } from './file.ts';
import { isSameFilter } from './filter.ts';
import { isClosed, labelOf } from './period.ts';
import { periodOf } from './rows.ts';
import { countEvents } from './unbilled.ts';

export interface Review {
  /** They fail the invoice unless they are accepted. */
  readonly warnings: Warning[];
  readonly notes: string[];
}

const ROWS_SHOWN = 3;

export const findAdjustments = ({ header, rows }: Invoice): JsonObject[] =>
  rows.filter((row) => periodOf(row) !== labelOf(header.query));

/** `own` is the result for the invoice's own period, and `last` the previous invoice. */
export function reviewInvoice(invoice: Invoice, own: Result, last: Header | undefined): Review {
  const { query, bounds, close_before: closeBefore } = invoice.header;
  const empty = countEvents(own) === 0n ? [describeEmpty(invoice.header, own)] : [];
  if (last === undefined)
    return { warnings: empty.map((message) => ({ cause: 'empty', count: 1n, message })), notes: [] };

  const notes = [...empty];
  const change = describeChange(invoice.header, last);
  if (change !== null) notes.push(`since the last invoice, ${change}`);
  if (!isSameFilter(query.where, last.query.where))
    notes.push('--where differs from that of the last invoice; earlier periods keep their own filters');
  if (isClosed(last.query, closeBefore) && bounds.from !== last.bounds.to) {
    const what = `the closed period was billed until ${last.bounds.to}, but this one begins at ${bounds.from}`;
    notes.push(`${what}, so events in between are ${bounds.from > last.bounds.to ? 'not billed' : 'billed again'}`);
  }
  // Late events can only raise a count.
  const changed = findAdjustments(invoice).filter((row) => change !== null || countOf(row) <= 0n);
  if (changed.length === 0) return { warnings: [], notes };
  const why = change === null ? 'that late events do not explain, as after an erasure or a restore' : `after ${change}`;
  const shown = changed.slice(0, ROWS_SHOWN).map((row) => shortened(writeJson(row)));
  const fix = `--dry-run shows all; to leave earlier periods as billed, give ${shellOption('close-before', query.from)}`;
  const message = `${counted(changed.length, 'adjustment')} ${why}: ${shown.join(' ')}; ${fix}`;
  return { warnings: [{ cause: 'changed', count: BigInt(changed.length), message }], notes };
}

function describeEmpty({ query }: Header, { body }: Result): string {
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
