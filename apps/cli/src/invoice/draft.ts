// Computes the next invoice of a folder. It needs no snapshot: an event that arrives meanwhile is on this invoice or
// the next. Only the total's definition must stay the same from the first query to the last.
import { isDeepStrictEqual } from 'node:util';
import { type JsonObject, type QueryParameters, type QueryWarning, streamName } from '@tidemark/wire';
import type { StreamEnds, Watermark } from '@tidemark/wire/responses';
import { type Api, type Read, streamRoute } from '../kit/api.ts';
import { shellOption } from '../kit/shell.ts';
import { complain, Problem, usage, withProgress } from '../kit/terminal.ts';
import {
  fetchWatermark,
  hasSameScope,
  RefusedQuery,
  requestTotal,
  type Result,
  waitAndRequest,
  warningsIn,
} from '../query/request.ts';
import { findHeldRebuild, findUnchecked, type Warning } from '../query/strict.ts';
import type { UnstoredWarning } from '../reading/unstored.ts';
import { fetchRelayTime, type WaitApis } from '../reading/wait.ts';
import { FORMAT, type Header, type Invoice, type InvoiceQuery } from './file.ts';
import { Flaws, isOfPeriod } from './flaws.ts';
import type { Ledger } from './folder.ts';
import { compareBounds, isClosed, labelOf } from './period.ts';
import { reviewInvoice } from './review.ts';
import { buildAdjustments, buildOwnRows, commonColumns, findColumns, parseFigures } from './rows.ts';
import { boundsOf, planSearch } from './search.ts';
import { checkUnbilled, type RunQuery } from './unbilled.ts';

export interface Job {
  readonly apis: WaitApis;
  readonly query: InvoiceQuery;
  readonly closeBefore: string | undefined;
  /** The value of `--accept`. */
  readonly accept: string | undefined;
  readonly isDryRun: boolean;
}

/** No event is expected in it. */
const EMPTY_RANGE = { from: '9998-02-01', to: '9998-03-01' };

/** Returns the invoice, and the warnings that must be accepted before it is saved. */
export async function draftInvoice(job: Job, ledger: Ledger): Promise<{ invoice: Invoice; warnings: Warning[] }> {
  const { apis, query } = job;
  const { headers } = ledger;
  const last = headers.at(-1);
  const closeBefore = [last?.close_before ?? [], job.closeBefore ?? []].flat().sort(compareBounds).at(-1);
  const open = headers.filter((header) => !isClosed(header.query, closeBefore));
  const source = { api: apis.fold, stream: streamName(query.tenant, query.table), kind: query.total };
  // Either clock may be ahead.
  const nowMs = Math.min(await fetchRelayTime(apis.relay, query.tenant), Date.now());
  const { result: settled, unstored } = await waitAndRequest(apis, source, parametersOf(query), {
    isStrict: true,
    async planWait(trial) {
      const cutoff = checkEnded(job, trial, nowMs) ? trial.cutoff : undefined;
      return { cutoff, ...planSearch(trial, query, { open, all: headers }) };
    },
  });

  const run: RunQuery = (parameters) => requestTotal(source, parameters, unstored);
  const flaws = new Flaws();
  const before = await fetchWatermark(source);
  const own = await run(parametersOf(query));
  await recordFlaws(run, flaws, query, warningsIn(own));
  const columns = findColumns(own);
  const adjustments = await adjustPeriods(run, flaws, columns, open, ledger);
  const erasedThrough = String(await fetchErasedThrough(apis.relay, source.stream));
  // An erasure removes the accepted events, whose counts would hide new ones.
  const baseline = last?.accepted.erased_through === erasedThrough ? last : undefined;
  const outside = await checkUnbilled(
    run,
    query,
    { first: headers[0], last: baseline },
    { nowMs, earlierUndated: last ? 0n : countEarlierUndated(own) },
  );
  const after = await fetchWatermark(source);
  if (
    !hasSameScope(settled, own) ||
    before.epoch !== after.epoch ||
    !isDeepStrictEqual(definitionOf(before), definitionOf(after))
  )
    throw new Problem(`the totals of ${query.table} were changed or rebuilt during this run: run it again`);

  flaws.addOfTable([...findUnchecked(source.stream, own, unstored), ...findHeldRebuild(after)]);
  flaws.addOfTable(unstored.warnings.filter((warning) => !isOnlyNew(warning)));
  const header: Header = {
    format: FORMAT,
    number: headers.length + 1,
    previous: ledger.checksum,
    created_at: new Date().toISOString(),
    query,
    bounds: boundsOf(own.body),
    close_before: closeBefore,
    definition: definitionOf(after),
    columns,
    accepted: {
      option: job.accept,
      counts: flaws.counts,
      ids: unstored.warnings.flatMap(({ ids = [] }) => ids),
      rejects_through: String(unstored.rejectsThrough),
      erased_through: erasedThrough,
    },
    unbilled: outside.unbilled,
  };
  const invoice = { header, rows: [...buildOwnRows(labelOf(query), columns, own.rows), ...adjustments] };
  const review = reviewInvoice(invoice, own, last);
  for (const note of review.notes) complain(`note: ${note}`);
  const newFlaws = [...unstored.warnings.filter(isOnlyNew), ...flaws.findNew(baseline?.accepted.counts ?? {})];
  return { invoice, warnings: [...newFlaws, ...outside.warnings, ...review.warnings] };
}

const parametersOf = ({ from, to, by, where, distinct }: InvoiceQuery): QueryParameters => ({
  from,
  to,
  by,
  where,
  distinct,
});

/** Returns whether the period has ended. If not, only a dry run goes on. */
function checkEnded({ query, isDryRun }: Job, trial: Result['body'], nowMs: number): boolean {
  const { to } = boundsOf(trial);
  if (Date.parse(to) <= nowMs) return true;
  const what = `the period ${labelOf(query)} has not ended`;
  if (!isDryRun) throw usage(`${what}: run this after ${to}, or give --dry-run for a draft`);
  complain(`note: ${what}, and can be billed after ${to}`);
  return false;
}

/** `checkUnbilled` counts the undated events, so their warnings are left out here. */
async function recordFlaws(
  run: RunQuery,
  flaws: Flaws,
  query: InvoiceQuery,
  all: readonly QueryWarning[],
): Promise<void> {
  const warnings = all.filter(({ cause }) => cause !== 'undated');
  // With a filter, these two causes also count undated events, in the query of every period.
  const mayRepeat = query.where && warnings.some(({ cause }) => cause === 'ungrouped' || cause === 'spellings');
  const timeless = mayRepeat ? warningsIn(await run({ where: query.where, ...EMPTY_RANGE })) : [];
  const located = warnings.map((warning) => ({ ...warning, query: parametersOf(query) }));
  flaws.addOfPeriod(labelOf(query), located, timeless.filter(isOfPeriod));
}

/** Queries each open period with its own filter, and returns the adjustments. */
function adjustPeriods(
  run: RunQuery,
  flaws: Flaws,
  columns: readonly string[],
  open: readonly Header[],
  { billed }: Ledger,
): Promise<JsonObject[]> {
  return withProgress(async (report) => {
    const adjustments: JsonObject[][] = [];
    for (const [at, { query, columns: billedColumns }] of open.entries()) {
      const period = labelOf(query);
      report(`comparing ${period} with what was billed`, at / open.length);
      const result = await run(parametersOf(query)).catch((error: unknown) => {
        if (!(error instanceof RefusedQuery)) throw error;
        const fix = `use a total that can, or give ${shellOption('close-before', query.to)}`;
        throw new Problem([...error.lines, `this total cannot adjust the period ${period}: ${fix}`], error.exitCode);
      });
      const common = commonColumns(columns, billedColumns);
      const warnings = warningsIn(result).filter((warning) => !isAbout(warning, columns) || isAbout(warning, common));
      await recordFlaws(run, flaws, query, warnings);
      adjustments.push(buildAdjustments(period, common, result.rows, billed.get(period) ?? []));
    }
    return adjustments.flat();
  });
}

/** Whether the warning is about a figure of these columns. A period needs no amounts for figures that came later. */
function isAbout({ cause, field }: QueryWarning, columns: readonly string[]): boolean {
  const ids = parseFigures(columns).flatMap((figure) => (figure.field === field ? figure.id : []));
  if (cause === 'missing') return ids.includes(`sum.${field}`);
  if (cause === 'ties') return ids.includes(`latest.${field}`);
  return cause === 'unreadable' && ids.length > 0;
}

async function fetchErasedThrough(relay: Api, table: string): Promise<bigint> {
  let sum = 0n;
  for (const stream of await relay.streamsOf(table)) {
    const ends = await relay.request<StreamEnds>('GET', `${streamRoute(stream)}/head`);
    sum += BigInt(ends.erased_through ?? 0);
  }
  return sum;
}

/** The warning counts only the undated events that may have arrived since the period began. */
function countEarlierUndated(result: Result): bigint {
  const recent = warningsIn(result).find(({ cause }) => cause === 'undated')?.count ?? 0n;
  return BigInt(result.body.undated) - recent;
}

function definitionOf({ revisions, void: voids = [] }: Read<Watermark>): Header['definition'] {
  return { revision: revisions['(totals)'] ?? null, void: voids };
}

/** Whether the search has itself left out what earlier invoices accepted. */
const isOnlyNew = ({ ids, cause }: UnstoredWarning): boolean => ids !== undefined || cause === 'deleted-rejects';
