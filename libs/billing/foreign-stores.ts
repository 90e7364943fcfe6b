// Notices services that work on another queue or on other views than those of the relay's log. Each of them is healthy
// by itself, so the totals lack events without any other sign.
import { highest } from '@tidemark/kernel';
import { counted } from '@tidemark/kernel/counted';
import { partitionNames, type QueryWarning } from '@tidemark/wire';
import type { TableIntake } from '@tidemark/wire/responses';
import type { Read, UsageResult } from './result.ts';
import type { Search, UnstoredWarning } from './search.ts';
import type { RelayReader, Services } from './services.ts';

/** A timeline begins at its time in microseconds. No stream gets that far by counting. */
const TIMELINE_SEQ_MIN = 10n ** 15n;

const DRAIN = 'drain that queue (docs/operating/alerts.md#tidemarkqueuewaiting)';

/** Names the other brokers that the relay's stores know of. This needs no running ingest. */
export function unreadWarnings({ tenant, concerns, reviewed }: Search, intake: Read<TableIntake>): UnstoredWarning[] {
  const warnings = (intake.unread_queues ?? []).map(({ broker, events }): UnstoredWarning => {
    const place = `another broker (${broker}), which the relay does not read`;
    const message =
      events === null
        ? `ingest has used ${place} and cannot check: start it, or delete ${broker}.json in the relay's data folder`
        : `tenant ${tenant} has ${counted(BigInt(events), 'event')} in ${place}: correct ingest's settings, and ${DRAIN}`;
    return { cause: 'queue-losses', count: BigInt(events ?? 1), message };
  });
  const time = intake.stranded_at;
  if (time === undefined) return warnings;
  const id = `stranded ${time}`;
  // A queue that was lost with its waiting events looks like another broker, and has its own warning.
  const isLoss = intake.queue_losses.some((loss) => Date.parse(loss) + 1000 > Date.parse(time));
  if (isLoss || Date.parse(time) < concerns.sinceMs || reviewed?.ids.has(id)) return warnings;
  const what = `at ${time}, an ingest with the same id store had events in another broker, which no relay read`;
  const fix = `correct its settings, ${DRAIN}, and then accept this; ranges that begin later get no warning`;
  return [...warnings, { cause: 'queue-losses', count: 1n, message: `${what}: ${fix}`, ids: [id] }];
}

/** Ingest is asked first, so that a relay with the same queue cannot report an earlier end. */
export async function findForeignQueue(
  { ingest, relay }: Pick<Services, 'ingest'> & { readonly relay: Pick<RelayReader, 'fetchIntake'> },
  tenant: string,
  table: string,
): Promise<QueryWarning[]> {
  const written = await ingest?.fetchQueue(tenant);
  if (!ingest || !written) return [];
  const { queue: read } = await relay.fetchIntake(tenant, table);
  if (read === undefined) return [];
  if (read !== null) {
    const mayBeSame = read.identity === written.identity || read.identity === null || written.identity === null;
    // A copy of a queue has the same identity.
    if (mayBeSame && BigInt(read.end) >= BigInt(written.end)) return [];
  }
  const what = `the ingest at ${ingest.url} writes the events of tenant ${tenant} to a queue that the relay does not read`;
  return [{ message: `${what}: correct its address or its settings, and ${DRAIN}` }];
}

/** Finds a watermark in a timeline that the relay's log does not have. */
export async function findForeignViews(
  { relay }: { readonly relay: Pick<RelayReader, 'fetchEnds'> },
  stream: string,
  { folded_through = 0, partitions = [] }: UsageResult['body'],
): Promise<QueryWarning[]> {
  const streams = [stream, ...partitionNames(stream, partitions.length)];
  for (const [at, watermark] of [folded_through, ...partitions].map(BigInt).entries()) {
    if (watermark < TIMELINE_SEQ_MIN) continue;
    const { head, bases = [] } = await relay.fetchEnds(streams[at]!);
    if (watermark <= highest(BigInt(head), BigInt(bases.at(-1) ?? 0))) continue;
    const what = `the totals of ${stream} were folded from a restored copy of the log, such as that of a drill`;
    const fix = 'give its fold-worker other views, and empty these (docs/operating/repair.md#start-with-empty-views)';
    return [{ message: `${what}: ${fix}` }];
  }
  return [];
}
