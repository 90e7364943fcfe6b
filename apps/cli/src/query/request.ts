import { isDeepStrictEqual } from 'node:util';
import { JsonNumber, JsonObject, type QueryParameters, writeJson } from '@tidemark/wire';
import type { QueryResponse, QueryWarning, Watermark } from '@tidemark/wire/responses';
import { readWarningHeader } from '@tidemark/wire/warning-header';
import { type Api, type HttpResponse, type Read, segment, streamRoute } from '../kit/api.ts';
import { Stall } from '../kit/queue.ts';
import { EXIT, Problem, withProgress } from '../kit/terminal.ts';
import { bodyOf, type Source } from '../reading/pages.ts';
import { type WaitApis, type Waited, type WaitPlan, waitForEvents, waitForRebuild } from '../reading/wait.ts';

export interface Result {
  /** With every digit of their amounts. */
  readonly rows: readonly JsonObject[];
  readonly body: Omit<Read<QueryResponse<bigint>>, 'rows'>;
  /** The header `Tidemark-Warning`. */
  readonly warning: string | null;
}

/** The total cannot answer this query exactly, or the query is too large. */
export class RefusedQuery extends Problem {}

const TIMEOUT_MS = 600_000;

/** With `wait`, the result has the ops through its `head`, and the request outlasts the switch after a rebuild. */
export async function requestTotal(
  source: Source,
  parameters: QueryParameters,
  wait?: Pick<Waited, 'head'>,
): Promise<Result> {
  const { api, stream, kind } = source;
  const query = new URLSearchParams(wait && wait.head !== null ? { min_seq: String(wait.head), wait: '25' } : {});
  for (const [name, value] of Object.entries(parameters)) if (value !== undefined) query.set(name, value);
  const response = await withProgress((report) => {
    report(`adding up ${kind}`);
    return api.send('GET', `${streamRoute(stream)}/totals/${segment(kind)}?${query}`, { timeoutMs: TIMEOUT_MS });
  });
  if (response.status === 200) return parseResult(api, response);
  // Partitions switch to a new definition one by one, and cannot be added up until all have.
  if (response.status === 503 && wait && (await waitForRebuild(api, stream, rebuildStall(stream))))
    return requestTotal(source, parameters, wait);
  const refusal = api.refusal(response);
  if (response.status === 400) throw new RefusedQuery(refusal.lines, EXIT.usage);
  throw response.status === 422 ? new RefusedQuery(refusal.lines) : refusal;
}

/** Waits for queued events and for a rebuild, and then queries. `planWait` gets the response to a trial query. */
export async function waitAndRequest(
  apis: WaitApis,
  source: Source,
  parameters: QueryParameters,
  { isStrict, planWait }: { isStrict: boolean; planWait: (trial: Result['body']) => Promise<WaitPlan> },
): Promise<{ result: Result; unstored: Waited }> {
  const { api, stream } = source;
  // This first request finds mistakes before the wait, and resolves the bounds in the zones of the total.
  let result = await requestTotal(source, parameters, { head: null });
  for (;;) {
    const trial = result;
    const unstored = await waitForEvents(apis, stream, await planWait(trial.body));
    const stall = rebuildStall(stream);
    // An operator's rebuild may be the repair of a wrong total.
    if (isStrict) await waitForRebuild(api, stream, stall);
    result = await requestTotal(source, parameters, unstored);
    while (result.body.rebuilding) {
      await waitForRebuild(api, stream, stall);
      result = await requestTotal(source, parameters, unstored);
    }
    if (hasSameScope(trial, result)) return { result, unstored };
  }
}

/** A changed total may have another zone or `where`, so that other events concern it. */
export const hasSameScope = ({ body: a }: Result, { body: b }: Result): boolean =>
  isDeepStrictEqual(a.scope, b.scope) && a.cutoff === b.cutoff;

export const fetchWatermark = ({ api, stream }: Source): Promise<Read<Watermark>> =>
  api.request<Watermark>('GET', `${streamRoute(stream)}/watermark`);

/** A customer's token gets only the header. */
export function warningsIn({ body: { warnings }, warning: message }: Result): QueryWarning[] {
  if (warnings === undefined) return message === null ? [] : [{ message }];
  return warnings.map(({ count, ...rest }) => (count === undefined ? rest : { ...rest, count: BigInt(count) }));
}

/** The number of events in a row. */
export function countOf({ members }: JsonObject): bigint {
  const count = members.get('count');
  if (count instanceof JsonNumber) return BigInt(count.text);
  throw new Problem('a row of the response has no count: check --fold');
}

const rebuildStall = (stream: string): Stall =>
  new Stall(`the rebuild of ${stream} does not advance, so nothing was printed: see tidemark fold status`);

/** Parses the rows only once, since they can take many megabytes. */
function parseResult(api: Api, response: HttpResponse): Result {
  const members = new Map(bodyOf(api, response).members);
  const rows = members.get('rows');
  if (!Array.isArray(rows) || !rows.every((row) => row instanceof JsonObject)) throw api.unexpectedResponse();
  members.delete('rows');
  const body = api.jsonOf<QueryResponse<bigint>>({ ...response, text: writeJson(new JsonObject(members)) });
  return { rows, body, warning: readWarningHeader(response.headers) };
}
