// The warnings of `tidemark query --wait` and their advice, from the code of the command. Nothing here waits, so the
// events that the command would wait for get a warning too.
import { findUnstored, listAdvice, type Warning, warningsIn } from '@tidemark/billing/warnings';
import { Concerns } from '@tidemark/fold/concerns';
import { counted } from '@tidemark/kernel/counted';
import { type HttpResponse, json } from '@tidemark/service-kit/plain';
import { parseStreamName, type QueryParameters } from '@tidemark/wire';
import type { QueryResponse, TenantIntake } from '@tidemark/wire/responses';
import type { ConsoleSettings } from './config.ts';
import { CALL_MS_MAX, forward, refusal } from './forward.ts';
import { type Get, Refused, relayReader, unless } from './relay-reader.ts';

/** Events pass a healthy queue much faster. */
const QUEUED_MS_MAX = 5000;

/**
 * Responds to `/warnings?stream=S`. With `total` and the parameters of a query, it has the warnings of that result.
 * With `outside`, it has those about events that are not in the table's log, such as rejects.
 */
export async function respondWithWarnings(
  path: string,
  authorization: string | undefined,
  settings: ConsoleSettings,
): Promise<HttpResponse> {
  const given = Object.fromEntries(new URLSearchParams(/^\/warnings\?(.*)/.exec(path)?.[1]));
  const { stream = '', total, outside, ...query } = given;
  const topic = parseStreamName(stream);
  if (topic === null) return refusal(404, 'only a table has warnings');
  const deadline = AbortSignal.timeout(CALL_MS_MAX);
  const getFrom =
    (service: string): Get =>
    async (route) => {
      if (deadline.aborted) throw new Refused(`the search was stopped after ${CALL_MS_MAX / 1000} s`, 422);
      const { status, body } = await forward(service, { method: 'GET', path: route, authorization }, settings);
      if (status !== 200) throw new Refused(reasonIn(body), status);
      return JSON.parse(body, exactIntegers);
    };

  const warnings: Warning[] = [];
  let concerns = new Concerns();
  try {
    if (total !== undefined) {
      const totals = `/v1/streams/${encodeURIComponent(stream)}/totals/${encodeURIComponent(total)}`;
      const body = await getFrom('fold-worker')<QueryResponse<bigint>>(
        `${totals}?${new URLSearchParams({ ...query, limit: '1' })}`,
      );
      warnings.push(...warningsIn({ rows: [], body, warning: null }));
      concerns = new Concerns(body.scope, body.cutoff, query['where']);
    }
    if (outside !== undefined) warnings.unshift(...(await findOutside(getFrom('relay'), topic, concerns)));
  } catch (error) {
    if (!(error instanceof Refused)) throw error;
    warnings.push({ message: `not fully checked, so check with tidemark query --wait: ${error.message}` });
  }
  const values = { tenant: topic.tenant === '0' ? undefined : topic.tenant };
  const origin = { call: { args: [topic.table, total ?? 'TOTAL'], values }, stream, query: query as QueryParameters };
  const advised = warnings.map((warning) => ({ message: warning.message, advice: listAdvice(warning, origin) }));
  return json(JSON.stringify({ warnings: advised }));
}

async function findOutside(get: Get, topic: { tenant: string; table: string }, concerns: Concerns): Promise<Warning[]> {
  const { tenant } = topic;
  let isDenied = false;
  const relay = relayReader(get, () => (isDenied = true));
  const queue = await unless(403, get<TenantIntake>(`/v1/intake/${encodeURIComponent(tenant)}`));
  const warnings: Warning[] = [...(await findUnstored({ ...topic, relay, concerns, report() {} })).warnings];
  if (isDenied)
    warnings.push({ message: `dead letters were not checked: this token lacks observe on tenant ${tenant}` });
  if (queue !== null && Number(queue.oldest_ms) > QUEUED_MS_MAX)
    warnings.push({
      message: `the queue of tenant ${tenant} holds ${counted(queue.pending, 'event')}, not counted yet`,
    });
  return warnings;
}

function exactIntegers(_name: string, value: unknown, context?: { readonly source: string }): unknown {
  return Number.isInteger(value) && !Number.isSafeInteger(value) ? context?.source : value;
}

function reasonIn(body: string): string {
  try {
    return String((JSON.parse(body) as { error: unknown }).error);
  } catch {
    return body.slice(0, 300);
  }
}
