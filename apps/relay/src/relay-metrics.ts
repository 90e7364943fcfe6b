import type { IntakeOptions, StreamWriter, StreamWriterOptions, WakeupsOptions } from '@tidemark/relay';
import type { Metrics } from '@tidemark/service-kit';

export function wakeupsMetrics(metrics: Metrics): WakeupsOptions['metrics'] {
  const waiting = metrics.gauge(
    'tidemark_tail_readers',
    'Waiting long polls and event streams. RELAY_TAIL_READERS limits them.',
  );
  const woken = metrics.counter(
    'tidemark_tail_wakeups_total',
    'Appends that woke readers, noticed by `append` (this relay), `store` (Postgres), `broker` ' +
      '(another relay) or `poll`. Unexpectedly many `poll` mean that notifications are lost.',
    ['source'],
  );
  const delivered = metrics.histogram(
    'tidemark_tail_delivery_seconds',
    'Latency from noticing an append to delivering it.',
    [0.0005, 0.001, 0.002, 0.005, 0.01, 0.05, 0.2, 1, 5],
  );
  return {
    waiting: (readers) => waiting.set(readers),
    woken: (source) => woken.inc({ source }),
    delivered: (ms) => delivered.observe(ms / 1000),
  };
}

export function liveTailMetrics(metrics: Metrics) {
  const dropped = metrics.counter('tidemark_tail_dropped_total', 'Event streams closed for stalled clients.');
  return { dropped: () => dropped.inc() };
}

export function cursorMetrics(metrics: Metrics) {
  const above = metrics.counter(
    'tidemark_cursors_above_head_total',
    'Pulls and event streams with a cursor above the head.',
  );
  return { aboveHead: () => above.inc() };
}

export function pushMetrics(metrics: Metrics): StreamWriterOptions['metrics'] {
  const rounds = metrics.histogram(
    'tidemark_push_round_pushes',
    'Pushes batched per append; above 1 they shared a transaction.',
    [1, 2, 4, 8, 16, 32, 64, 128, 256],
    [],
  );
  const late = metrics.counter('tidemark_push_late_total', 'Pushes that timed out during their write.');
  return { round: (pushes) => rounds.observe(pushes), late: () => late.inc() };
}

export function watchPushes({ load }: Pick<StreamWriter, 'load'>, metrics: Metrics): void {
  metrics.gaugeOf(
    'tidemark_push_queue_pushes',
    'Queued and in-flight pushes. RELAY_QUEUE_PUSHES limits them.',
    () => load.pushes,
  );
  metrics.gaugeOf(
    'tidemark_push_queue_bytes',
    'Bytes of queued and in-flight pushes. RELAY_QUEUE_BYTES limits them.',
    () => load.bytes,
  );
}

export function intakeMetrics(metrics: Metrics): IntakeOptions['metrics'] {
  const appended = metrics.counter('tidemark_intake_appended_total', 'Events that became ops.');
  const repeated = metrics.counter(
    'tidemark_intake_repeated_total',
    'Events redelivered after becoming ops; harmless.',
  );
  const parked = metrics.counter(
    'tidemark_intake_parked_total',
    'Events dead-lettered because they cannot become ops; investigate them.',
  );
  return {
    appended: (count) => appended.inc(count),
    repeated: (count) => repeated.inc(count),
    parked: () => parked.inc(),
  };
}

/** Registers the metrics of a log in DynamoDB. docs/operating/metrics.md explains how a round can end. */
export function dynamodbMetrics(metrics: Metrics) {
  const rounds = metrics.counter('tidemark_dynamodb_rounds_total', 'Append transactions, by outcome.', ['end']);
  const ops = metrics.histogram('tidemark_dynamodb_round_ops', 'Ops per stored transaction.', [1, 2, 4, 8, 16, 32, 49]);
  const holes = metrics.counter(
    'tidemark_dynamodb_hole_seqs_total',
    'Missing ops found by reads: `burned` (will never be written), `legacy` (passed, ' +
      'because the counter was lost) or `held` (a page ended before it).',
    ['end'],
  );
  const collisions = metrics.counter(
    'tidemark_dynamodb_claim_collisions_total',
    'Ops stored without a claim, because its key belongs to another op id, or it ' +
      'names the seq of another op. These are not deduplicated.',
  );
  return {
    round: (end: string, count: number) => {
      rounds.inc({ end });
      if (end === 'stored') ops.observe(count);
    },
    hole: (end: string, seqs: number) => holes.inc({ end }, seqs),
    collision: () => collisions.inc(),
  };
}
