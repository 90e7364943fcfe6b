import { MARKERS } from '@tidemark/kernel/texts';
import { quoted, tableOf } from '@tidemark/wire/checks';
import type { Identity } from '@tidemark/wire/responses';
import { type Finding, warning } from '../health/findings.ts';
import type { Survey } from '../health/survey.ts';
import type { Api } from '../kit/api.ts';

/** Names the consumers that were created without authentication, if the relay has it now. */
export async function checkOwners(relay: Api, consumers: Survey['consumers']): Promise<Finding[]> {
  const ownerless = (consumers ?? []).filter(
    (row) => row.kind === 'consumer' && row.owner === null && !MARKERS.includes(row.name),
  );
  if (ownerless.length === 0) return [];
  const caller = await relay.request<Identity>('GET', '/v1/caller');
  if (caller.name === null) return [];
  // A consumer of a split table has several rows.
  const findings = new Map<string, Finding>();
  for (const row of ownerless) {
    const stream = tableOf(row);
    const what = `the consumer ${row.name} of ${stream} has no owner, so every reader can make it skip ops`;
    const fix = `tidemark consumers create ${quoted(stream)} ${row.name} --from 0 --owner CALLER`;
    findings.set(what, warning('consumers', what, `name its worker's token, which keeps the cursor: ${fix}`));
  }
  return [...findings.values()];
}
