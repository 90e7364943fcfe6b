import { JsonObject, QUERY_PARAMETERS, streamName, writeJson } from '@tidemark/wire';
import type { QueryResponse } from '@tidemark/wire/responses';
import { targetOf, targetOptions, TENANT_OPTION } from '../context/contexts.ts';
import { type HttpResponse, segment, streamRoute } from '../kit/api.ts';
import type { Call, Command } from '../kit/command.ts';
import { complain, flush, sayAll, sayRaw, usage, withProgress } from '../kit/terminal.ts';
import { csvCell } from '../reading/csv.ts';
import { Grid } from '../reading/grid.ts';
import { Doubts } from '../reading/notes.ts';
import { bodyOf, type Source, topicOf } from '../reading/pages.ts';
import { cellsOf, Columns } from '../reading/rows.ts';
import { Stall } from '../kit/queue.ts';
import { waitForEvents, waitForRebuild } from '../reading/wait.ts';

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
    csv: 'print CSV',
    ...TENANT_OPTION,
    ...targetOptions('fold', 'relay'),
  },
  notes: [
    'Warnings go to standard error. Check them before you bill.',
    'Examples:',
    '  tidemark query calls usage --by customer --order=-sum.price --limit 10',
    `  tidemark query calls usage --where '{"customer":"acme"}' --window month --distinct user`,
    '  tidemark query calls usage --from 2026-03-17 --to 2026-04-17 --arrived-to 2026-04-18 --by customer --wait --csv',
  ],
  run,
};

const TIMEOUT_MS = 600_000;

async function run(call: Call): Promise<void> {
  const [table, total] = call.args;
  if (!table || !total) throw usage('query: give a table and one of its totals; tidemark table list shows them');
  if (call.json && call.flags.has('csv')) throw usage('give --csv or --json, not both');
  const [target, waits] = [targetOf(call), call.flags.has('wait')];
  const isStream = call.values.tenant === undefined && topicOf(table) !== null;
  const [api, stream] = [target.api('fold'), isStream ? table : streamName(target.tenant, table)];
  const source = { api, stream, kind: total };
  // With --wait, this first request finds mistakes before the wait, and resolves the cutoff in the zone of the total.
  let response = await request(call, source);
  if (waits) {
    const head = await waitForEvents(target, stream, api.jsonOf<QueryResponse<bigint>>(response).cutoff);
    const stall = rebuildStall(stream);
    for (; ; await waitForRebuild(api, stream, stall)) {
      response = await request(call, source, head === null ? {} : { min_seq: String(head), wait: '25' });
      if (!api.jsonOf<QueryResponse<bigint>>(response).rebuilding) break;
    }
  }
  const rows = bodyOf(api, response).members.get('rows');
  if (!Array.isArray(rows) || !rows.every((row) => row instanceof JsonObject)) throw api.unexpectedResponse();
  const { columns, more, folded_through, partitions, last_seq = 0 } = api.jsonOf<QueryResponse<bigint>>(response);
  if (rows.length > 0) print(call, rows);
  else if (columns && call.flags.has('csv')) sayRaw([columns.map(csvCell).join()], '\r\n');
  await flush();

  if (more || !call.json) complain(`${rows.length} rows${more ? '; --limit left out more' : ''}`);
  if (rows.length === 0 && call.values['arrived-to'] && !call.values['arrived-from'])
    complain('--arrived-to excludes events that were sent or imported after it, whatever their event time');
  const doubts = new Doubts(source, { isTotal: true, hasWaited: waits });
  // The warning includes the number of undated events.
  doubts.warn(response.headers.get('tidemark-warning'));
  // A customer's token gets no seqs.
  if (folded_through === undefined) return;
  if (!call.json) doubts.sayWatermark(BigInt(folded_through), partitions !== undefined);
  doubts.sayMoved(BigInt(folded_through), BigInt(last_seq));
  await doubts.sayIncomplete(BigInt(folded_through), false);
}

const rebuildStall = (stream: string): Stall =>
  new Stall(`the rebuild of ${stream} does not advance, so nothing was printed: see tidemark fold status`);

async function request(call: Call, { api, stream, kind }: Source, wait = {}): Promise<HttpResponse> {
  const parameters = new URLSearchParams(wait);
  for (const name of QUERY_PARAMETERS) {
    const value = call.values[name.replace('_', '-')];
    if (value !== undefined) parameters.set(name, value);
  }
  const response = await withProgress((report) => {
    report(`adding up ${kind}`);
    return api.send('GET', `${streamRoute(stream)}/totals/${segment(kind)}?${parameters}`, { timeoutMs: TIMEOUT_MS });
  });
  if (response.status === 200) return response;
  // Partitions switch to a new definition one by one, and cannot be added up until all have.
  if (response.status === 503 && call.flags.has('wait') && (await waitForRebuild(api, stream, rebuildStall(stream))))
    return request(call, { api, stream, kind }, wait);
  const refusal = api.refusal(response);
  throw response.status === 400 ? usage(refusal.message) : refusal;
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
