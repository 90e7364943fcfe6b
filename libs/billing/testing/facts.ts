// Builds the facts of an honest month, which a test then changes.
import { parseAccepted } from '../accept.ts';
import { NO_STRAYS } from '../count-strays.ts';
import { decideInvoice, INVOICE_CAUSES } from '../decide.ts';
import type { InvoiceFacts, Strays, Usage } from '../facts.ts';
import type { Invoice, InvoiceQuery } from '../file.ts';
import { labelOf, parsePeriod } from '../period.ts';
import type { InvoiceRow } from '../rows.ts';
import { NONE_UNSTORED, type Unstored } from '../unstored.ts';

/** One row as `[customer, count, sum.price]`. */
export type Line = readonly [customer: string | null, count: number, price: string | null];

export type UsageChanges = Partial<Omit<Usage, 'rows'>> & { readonly lines?: readonly Line[] };

export interface Month extends UsageChanges {
  readonly query?: Partial<InvoiceQuery>;
  readonly accept?: string;
  readonly closeBefore?: string;
  readonly columns?: readonly string[];
  readonly response?: Partial<InvoiceFacts['response']>;
  /** How the month before differs from what was billed for it. */
  readonly previous?: UsageChanges;
  readonly strays?: Partial<Strays>;
  readonly unstored?: Partial<Unstored>;
  readonly watermark?: Partial<InvoiceFacts['watermark']>;
  readonly erasedThrough?: string;
  readonly isBeingReplaced?: boolean;
  readonly nowMs?: number;
}

export const COLUMNS = ['period', 'adjustment', 'customer', 'count', 'sum.price'];
const ONE_CALL: readonly Line[] = [['acme', 1, '1.50']];

/** Returns the facts of the last month. The earlier ones, from January 2025 on, are billed whatever their verdict. */
export function factsOf(...months: readonly Month[]): InvoiceFacts {
  const invoices = months.slice(0, -1).map((_, at) => decideInvoice(factsOf(...months.slice(0, at + 1))).invoice);
  const month = months.at(-1) ?? {};
  const period = parsePeriod({ month: `2025-0${months.length}` }, 0);
  const { accept, closeBefore } = month;
  const query = { tenant: '0', table: 'calls', total: 'usage', by: 'customer', ...period, ...month.query };
  const scope = { period: { field: 'time', zone: 'UTC', from: `${period.from}T00:00Z`, to: `${period.to}T00:00Z` } };
  const history = month.strays?.history === undefined ? 0n : month.strays.history;
  return {
    job: { query, closeBefore, accept, accepted: parseAccepted(accept, INVOICE_CAUSES), isDryRun: false },
    ledger: {
      headers: invoices.map(({ header }) => header),
      billed: groupRows(invoices),
      checksum: invoices.length === 0 ? null : 'checksum',
    },
    nowMs: month.nowMs ?? Date.parse('2026-01-01'),
    createdAt: '2026-01-01T00:00:00.000Z',
    closeBefore,
    response: { more: false, undated: 0, warnings: [], scope, definition: '{"by":["customer"]}', ...month.response },
    columns: month.columns ?? COLUMNS,
    own: usageOf(labelOf(period), month),
    open: (closeBefore ? [] : invoices).map(({ header }, at) => {
      const changes = at === invoices.length - 1 ? month.previous : undefined;
      return { header, ...usageOf(labelOf(header.query), { ...months[at], ...months[at + 1]?.previous, ...changes }) };
    }),
    strays: {
      found: NO_STRAYS,
      dropped: NO_STRAYS,
      left: NO_STRAYS,
      history,
      historyOfLast: history,
      start: '2025-01-01',
      pastTo: '2002-01-01',
      futureFrom: '2027-01-02',
      ...month.strays,
    },
    recentHistory: 0n,
    unstored: { ...NONE_UNSTORED, ...month.unstored },
    watermark: { revisions: { '(totals)': 1 }, build: null, ...month.watermark },
    erasedThrough: month.erasedThrough ?? '0',
    isBeingReplaced: month.isBeingReplaced ?? false,
    hasRestatedRows: false,
  };
}

function usageOf(
  period: string,
  { lines = ONE_CALL, warnings = [], timeless = [], leftOut = 0n }: UsageChanges,
): Usage {
  const rows = lines.map(([customer, count, price]) => ({
    period,
    keys: [customer],
    amounts: { count: String(count), 'sum.price': price },
  }));
  return { rows, warnings, timeless, leftOut };
}

function groupRows(invoices: readonly Invoice[]): Map<string, InvoiceRow[]> {
  return Map.groupBy(
    invoices.flatMap(({ rows }) => rows),
    ({ period }) => period,
  );
}
