import { z } from 'zod';
import {
  type Settings,
  SettingsProblem,
  address,
  olderTablesSettings,
  sharedSettings,
  integer,
} from '@tidemark/service-kit/plain';
import { ingestStoreSettings } from '@tidemark/stores/settings';

export const ingestSettings = {
  ...sharedSettings,
  INGEST_ADDR: address.prefault('127.0.0.1:8788').describe('listen address'),
  ...olderTablesSettings,
  INGEST_SECRETS_DIR: z
    .string()
    .min(1)
    .optional()
    .describe("folder of senders' signing secrets, one per file; unset: `secrets`, beside the tables folder"),
  ...ingestStoreSettings,
  INGEST_DEDUPE_LEASE_SECS: integer({ min: 1, max: 3600, default: 30 }).describe(
    "seconds a request holds its claimed ids. Twice this plus one must fit the queue's 2-minute dedupe window: at most 59, or 57 with `dynamodb` (5 seconds of clock skew)",
  ),
  INGEST_QUEUE_BYTES: z
    .string()
    .regex(/^[1-9]\d{0,17}$/, 'must be a number of bytes above 0')
    .transform(BigInt)
    .optional()
    .describe(
      "size limit of a tenant's queue, unless its `tenant.json` has a `budget`; a full queue causes a 503; " +
        'unset: 50 GiB, and 1 GiB on NATS, which reserves this space and another tenth for dead letters',
    ),
};

export type IngestSettings = Settings<typeof ingestSettings>;

const GIB = 1024n ** 3n;

/** Most queues use only the space that they need. NATS reserves the whole budget when the queue is opened. */
export function queueBytes({ INGEST_QUEUE_BYTES, TIDEMARK_BROKER }: IngestSettings): bigint {
  return INGEST_QUEUE_BYTES ?? (TIDEMARK_BROKER === 'nats' ? GIB : 50n * GIB);
}

/** How much the clocks of services that share a table of ids may differ (DDP-7). */
const SKEW_MS = 5000;

/**
 * Refuses a lease that is too long for the duplicate window of the broker (ING-6). A client that waits as long as it is
 * asked to can publish its event again up to two leases after the first reserve, and a second later because waits are
 * whole seconds. The broker must still recognise it.
 */
export function refuseLongLease(
  leaseMs: number,
  duplicateWindowMs: number,
  dedupe: IngestSettings['INGEST_DEDUPE'],
): void {
  const skewMs = dedupe === 'dynamodb' ? SKEW_MS : 0;
  const latestRetryMs = leaseMs + Math.ceil(leaseMs / 1000) * 1000 + 1000 + skewMs;
  if (latestRetryMs <= duplicateWindowMs) return;
  const secondsMax = Math.floor((duplicateWindowMs - 1000 - skewMs) / 2000);
  throw new SettingsProblem([
    `INGEST_DEDUPE_LEASE_SECS: must be at most ${secondsMax}: a retry may come ${latestRetryMs / 1000} s after the first try, ` +
      `and the broker drops repeats for ${duplicateWindowMs / 1000} s`,
  ]);
}
