import { isDeepStrictEqual } from 'node:util';
import { Concerns } from '@tidemark/fold/concerns';
import { counted } from '@tidemark/kernel/counted';
import { JsonNumber, JsonObject, QUERY_PARAMETERS, parsePartitionName, streamName, writeJson } from '@tidemark/wire';
import type { QueryResponse, QueryWarning, Watermark } from '@tidemark/wire/responses';
import { targetOf, targetOptions, TENANT_OPTION } from '../context/contexts.ts';
import { type Api, type HttpResponse, type Read, segment, streamRoute } from '../kit/api.ts';
import type { Call, Command } from '../kit/command.ts';
import { retrying } from '../kit/retrying-api.ts';
import { complain, EXIT, flush, sayAll, sayRaw, usage, withProgress } from '../kit/terminal.ts';
import { csvCell } from '../reading/csv.ts';
import { Grid } from '../reading/grid.ts';
import { DocumentWarnings } from '../reading/notes.ts';
import { bodyOf, type Source, topicOf } from '../reading/pages.ts';
import { cellsOf, Columns } from '../reading/rows.ts';
import { Stall } from '../kit/queue.ts';
import type { Unstored } from '../reading/unstored.ts';
import { type WaitApis, waitApisOf, waitForEvents, waitForRebuild } from '../reading/wait.ts';
import { judge, parseAccepted } from './strict.ts';

export const query: Command = {
  summary: 'aggregate a total: over a range, by window or field, with top N and distinct counts',
  args: 'TABLE|STREAM TOTAL',
  refusesRepeats: true,
  options: {
    'from TIME': "start of the range; a date is midnight in the total's zone",
    'to TIME': 'end of the range, exclusive',
    'arrived-from TIME': 'only events that arrived since then, such as the previous cutoff',
    'arrived-to TIME': 'the cutoff: only events that arrived before it',
    'window PERIOD': 'one row per minute, hour, day or month',
    'by LIST': 'group by these fields, spelled as in the table file',
    'distinct LIST': 'count distinct values of these fields',
    'where JSON': 'a value, null or a list for each field, such as {"customer":"acme"}',
    'order RESULT': 'such as count; descending with --order=-sum.price',
    'limit N': 'print only the first N rows',
    wait: 'first wait until the cutoff is a minute old and queued events are folded; needs read and observe',
    strict: 'exit with 1 if the result may be incomplete; implies --wait',
    'accept LIST': 'with --strict: pass despite reviewed causes, up to a count, such as rejects=2,undated=1',
    csv: 'print CSV',
    ...TENANT_OPTION,
    ...targetOptions('fold', 'relay'),
  },
  notes: [
    'Warnings go to standard error. Only with --strict do they change the exit code, so use it in a billing job.',
    'Examples:',
    '  tidemark query calls usage --by customer --order=-sum.price --limit 10',
    `  tidemark query calls usage --where '{"customer":"acme"}' --window month --distinct user`,
    '  tidemark query calls usage --from 2026-03-17 --to 2026-04-17 --arrived-to 2026-04-18 --by customer --strict --csv',
  ],
  run,
};

interface Result {
  /** With every digit of their amounts. */
  readonly rows: readonly JsonObject[];
  readonly body: Omit<Read<QueryResponse<bigint>>, 'rows'>;
  /** The header `Tidemark-Warning`. */
  readonly warning: string | null;
}

const TIMEOUT_MS = 600_000;
const NOTES_TIMEOUT_MS = 3000;

async function run(call: Call): Promise<number> {
  const [table, total] = call.args;
  if (!table || !total) throw usage('query: give a table and one of its totals; tidemark table list shows them');
  if (call.json && call.flags.has('csv')) throw usage('give --csv or --json, not both');
  const isStrict = call.flags.has('strict');
  if (!isStrict && call.values.accept !== undefined) throw usage('--accept needs --strict');
  const accepted = parseAccepted(call.values.accept);
  const target = targetOf(call);
  const isStream = call.values.tenant === undefined && topicOf(table) !== null;
  const stream = isStream ? table : streamName(target.tenant, table);
  if (isStrict && parsePartitionName(stream) !== null)
    throw usage(`--strict: ${stream} has only a part of the events; give the name of its table`);
  const apis = waits(call) ? waitApisOf(target) : null;
  const source = { api: apis?.fold ?? retrying(target.api('fold')), stream, kind: total };

  const { result, unstored } =
    apis === null ? { result: await request(call, source), unstored: null } : await waitAndRequest(call, source, apis);
  await printResult(call, result);
  const { body } = result;
  const warnings = [...(unstored?.warnings ?? []), ...warningsIn(result)];
  // The rows are printed, so optional notes are not worth a retry.
  const doubts = new DocumentWarnings(
    { ...source, api: target.api('fold') },
    { isTotal: true, hasWaited: apis !== null },
  );
  if (!isStrict) for (const { message } of warnings) doubts.warn(message);
  // A customer's token gets no seqs.
  if (body.folded_through !== undefined) {
    const foldedThrough = BigInt(body.folded_through);
    if (!call.json) doubts.sayWatermark(foldedThrough, body.partitions !== undefined);
    doubts.sayMoved(foldedThrough, BigInt(body.last_seq ?? 0));
    if (!isStrict)
      await doubts.sayIncomplete(foldedThrough, false, {
        knowsLacks: body.warnings !== undefined,
        timeoutMs: NOTES_TIMEOUT_MS,
      });
  }
  if (!isStrict) return EXIT.ok;
  return judge([...warnings, ...uncheckedIn(stream, result, unstored), ...(await findHeldRebuild(source))], accepted);
}

/** The rebuild may have been meant to repair the total. */
async function findHeldRebuild({ api, stream }: Source): Promise<QueryWarning[]> {
  const { build } = await api.request<Watermark>('GET', `${streamRoute(stream)}/watermark`);
  if (!build?.lacking_ops) return [];
  const what = `a rebuild is held back, because ${build.lacking_ops} of this result's ops are unreadable or deleted`;
  return [{ cause: 'held-rebuild', count: BigInt(build.lacking_ops), message: `${what}: tidemark status has the fix` }];
}

const waits = ({ flags }: Call): boolean => flags.has('wait') || flags.has('strict');

async function waitAndRequest(
  call: Call,
  source: Source,
  apis: WaitApis,
): Promise<{ result: Result; unstored: Unstored }> {
  const { api, stream } = source;
  // This first request finds mistakes before the wait, and resolves the bounds in the zones of the total.
  let result = await request(call, source);
  for (;;) {
    const { scope, cutoff } = result.body;
    const { head, ...unstored } = await waitForEvents(
      apis,
      stream,
      new Concerns(scope, cutoff, call.values.where),
      cutoff,
    );
    const stall = rebuildStall(stream);
    // An operator's rebuild may be the repair of a wrong total.
    if (call.flags.has('strict')) await waitForRebuild(api, stream, stall);
    for (; ; await waitForRebuild(api, stream, stall)) {
      result = await request(call, source, head === null ? {} : { min_seq: String(head), wait: '25' });
      if (!result.body.rebuilding) break;
    }
    const { body } = result;
    // A changed total may have another zone or `where`, so that other events concern it.
    const isSameScope = scope === undefined || body.scope === undefined || isDeepStrictEqual(scope, body.scope);
    if (isSameScope && cutoff === body.cutoff) return { result, unstored };
  }
}

/** A customer's token, and any token at a fold-worker of 0.3.0, gets only the header. */
function warningsIn({ body: { warnings }, warning: message }: Result): QueryWarning[] {
  if (warnings === undefined) return message === null ? [] : [{ message }];
  return warnings.map(({ count, ...rest }) => (count === undefined ? rest : { ...rest, count: BigInt(count) }));
}

/** Reasons why the absence of warnings proves nothing. */
function uncheckedIn(stream: string, { body }: Result, unstored: Unstored | null): QueryWarning[] {
  const { scope, warnings, more } = body;
  if (warnings === undefined || unstored?.isRelayOld)
    return [{ message: 'services of 0.3.0 cannot tell whether a result is complete: upgrade all services' }];
  if (more) return [{ message: '--limit left out rows: raise it, or leave it out' }];
  if (!scope?.old_format) return [];
  const what = 'version 0.2.0 began this total, so it cannot tell whether events lack an amount';
  return [{ cause: 'old-format', count: 1n, message: `${what}: run tidemark fold rebuild ${stream}` }];
}

const rebuildStall = (stream: string): Stall =>
  new Stall(`the rebuild of ${stream} does not advance, so nothing was printed: see tidemark fold status`);

async function request(call: Call, { api, stream, kind }: Source, wait = {}): Promise<Result> {
  const parameters = new URLSearchParams(wait);
  for (const name of QUERY_PARAMETERS) {
    const value = call.values[name.replace('_', '-')];
    if (value !== undefined) parameters.set(name, value);
  }
  const response = await withProgress((report) => {
    report(`adding up ${kind}`);
    return api.send('GET', `${streamRoute(stream)}/totals/${segment(kind)}?${parameters}`, { timeoutMs: TIMEOUT_MS });
  });
  if (response.status === 200) return parseResult(api, response);
  // Partitions switch to a new definition one by one, and cannot be added up until all have.
  if (response.status === 503 && waits(call) && (await waitForRebuild(api, stream, rebuildStall(stream))))
    return request(call, { api, stream, kind }, wait);
  const refusal = api.refusal(response);
  throw response.status === 400 ? usage(refusal.message) : refusal;
}

/** Parses the rows only once, since they can take many megabytes. */
function parseResult(api: Api, response: HttpResponse): Result {
  const members = new Map(bodyOf(api, response).members);
  const rows = members.get('rows');
  if (!Array.isArray(rows) || !rows.every((row) => row instanceof JsonObject)) throw api.unexpectedResponse();
  members.delete('rows');
  const body = api.jsonOf<QueryResponse<bigint>>({ ...response, text: writeJson(new JsonObject(members)) });
  return { rows, body, warning: response.headers.get('tidemark-warning') };
}

async function printResult(call: Call, { rows, body: { columns, more } }: Result): Promise<void> {
  if (rows.length > 0) print(call, rows);
  else if (columns && call.flags.has('csv')) sayRaw([columns.map(csvCell).join()], '\r\n');
  await flush();
  if (more || !call.json) complain(`${counted(rows.length, 'row')}${more ? '; --limit left out more' : ''}`);
  if (rows.every(hasNoEvents) && call.values['arrived-to'] && !call.values['arrived-from'])
    complain('--arrived-to excludes events that were sent or imported after it, whatever their event time');
}

function hasNoEvents({ members }: JsonObject): boolean {
  const count = members.get('count');
  return count instanceof JsonNumber && count.text === '0';
}

function print({ json, flags }: Call, objects: readonly JsonObject[]): void {
  if (json) return sayAll(objects.map((row) => writeJson(row)));
  const rows = objects.map(cellsOf);
  const { isTTY, columns } = process.stdout;
  if (!flags.has('csv')) return sayAll(new Grid(isTTY ? columns || 80 : Infinity, 'total').linesOf(rows));
  const { names } = new Columns(rows, 'total');
  const lines = [[...names.values()], ...rows.map((row) => [...names.keys()].map((at) => row.get(at) ?? null))];
  // The quotes tell the group of the empty text from the group null.
  const texts = lines.map((cells) => cells.map((cell) => (cell === '' ? '""' : csvCell(cell))).join());
  sayRaw(texts, '\r\n');
}
