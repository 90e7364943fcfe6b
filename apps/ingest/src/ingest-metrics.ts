import type { IngestMetrics } from '@tidemark/ingest';
import type { Metrics } from '@tidemark/service-kit';
import type { SweepMetrics } from '@tidemark/stores/dedupe';

/** docs/operating/metrics.md explains the values of `event` and `reason`. */
export function ingestMetrics(metrics: Metrics): IngestMetrics {
  const records = metrics.counter('tidemark_ingest_records_total', 'Received records, by result.', [
    'tenant',
    'table',
    'event',
  ]);
  const rejects = metrics.counter('tidemark_ingest_rejected_total', 'Rejected records, by reason.', [
    'tenant',
    'table',
    'reason',
  ]);
  const publishes = metrics.counter(
    'tidemark_ingest_published_total',
    'Events by queue response: `stored`, `duplicate`, `full`, ' +
      '`too_large`, `sealed`, `unavailable` or `unknown` (may be stored).',
    ['tenant', 'table', 'outcome'],
  );
  const kept = metrics.counter(
    'tidemark_ingest_rejects_kept_total',
    'Records stored as rejects, by reason; repeats do not count.',
    ['tenant', 'table', 'reason'],
  );
  const unsigned = metrics.counter(
    'tidemark_ingest_signatures_refused_total',
    'Requests refused for their signature: `header` (missing or malformed), `time` or `mismatch`.',
    ['tenant', 'table', 'reason'],
  );
  const windows = metrics.histogram(
    'tidemark_ingest_window_seconds',
    "Time from reading a window's records to committing their ids, without failed windows.",
    [0.001, 0.005, 0.02, 0.1, 0.5, 2, 10, 60],
  );
  return {
    count: (event, tenant, table, n) => records.inc({ tenant, table, event }, n),
    rejected: (reason, tenant, table, n) => rejects.inc({ tenant, table, reason }, n),
    kept: (reason, tenant, table) => kept.inc({ tenant, table, reason }),
    unsigned: (reason, tenant, table) => unsigned.inc({ tenant, table, reason }),
    published: (outcome, tenant, table, n) => publishes.inc({ tenant, table, outcome }, n),
    window: (ms) => windows.observe(ms / 1000),
  };
}

/** Metrics of the dedupe store on DynamoDB. */
export function dedupeTableMetrics(metrics: Metrics) {
  const requests = metrics.counter('tidemark_dedupe_dynamodb_requests_total', 'DynamoDB dedupe calls, by outcome.', [
    'operation',
    'outcome',
  ]);
  const seconds = metrics.histogram(
    'tidemark_dedupe_dynamodb_request_seconds',
    'DynamoDB dedupe latency, including retries.',
    [0.005, 0.01, 0.02, 0.05, 0.1, 0.25, 1],
    ['operation'],
  );
  const unprocessed = metrics.counter(
    'tidemark_dedupe_dynamodb_unprocessed_items_total',
    'Commit items retried because DynamoDB left them unprocessed.',
  );
  const shortCircuits = metrics.counter(
    'tidemark_dedupe_dynamodb_short_circuits_total',
    'Reserves refused by the circuit breaker, after five consecutive failures.',
  );
  const hashed = metrics.counter('tidemark_dedupe_hashed_ids_total', 'Overlong ids stored as hashes.', ['table']);
  return {
    request: (operation: string, outcome: string, ms: number) => {
      requests.inc({ operation, outcome });
      seconds.observe({ operation }, ms / 1000);
    },
    unprocessed: (items: number) => unprocessed.inc(items),
    shortCircuit: () => shortCircuits.inc(),
    hashedId: (table: string) => hashed.inc({ table }),
  };
}

/** What the sweeps of the embedded store of ids delete. */
export function sweepMetrics(metrics: Metrics): SweepMetrics {
  const swept = metrics.counter(
    'tidemark_dedupe_swept_ids_total',
    'Ids deleted by the sweep: `expired`, or `unreadable` (not written by this store).',
    ['reason'],
  );
  return { swept: (reason, ids) => swept.inc({ reason }, ids) };
}
