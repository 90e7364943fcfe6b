import { asFault, type Clock, type Logger } from '@tidemark/kernel';
import { RESTATED_MARKER } from '@tidemark/kernel/texts';
import { CONSUMER_PAGE_MAX } from '@tidemark/op-store';
import type { Consumers } from '@tidemark/relay';
import type { Metrics } from '@tidemark/service-kit';
import type { ConsumerStatus } from '@tidemark/wire/responses';

/** For each alert, this many of the worst affected consumers get series of their own. */
const SHOWN_MAX = 100;
const PAUSE_MS_MIN = 10_000;
/** A slow survey is repeated less often, so that it keeps the store busy a twentieth of the time at most. */
const PAUSE_FACTOR = 20;

interface Options {
  readonly metrics: Metrics;
  readonly clock: Clock;
  readonly log: Pick<Logger, 'warn'>;
}

interface Seen extends ConsumerStatus {
  /** How long the consumer's cursor has stood still, or 0 if it has no lag. */
  readonly stalledMs: number;
}

type Gauge = ReturnType<Metrics['gauge']>;
type Shown = readonly [gauge: Gauge, value: (consumer: Seen) => number];

/**
 * Registers gauges of all consumers and webhooks of the log. Reading the metrics starts a survey, whose result the next
 * reader gets: a store that hangs must not take the other metrics with it, and a relay that nobody watches reads
 * nothing.
 */
export function watchConsumers(consumers: Pick<Consumers, 'list'>, options: Options): void {
  const gauges = new ConsumerGauges(consumers, options);
  options.metrics.gaugeOf(
    'tidemark_consumers_age_seconds',
    'Age of the consumer gauges. A scrape refreshes them for the next, at most every 10 s, unless the store fails.',
    () => {
      gauges.refreshIfDue();
      return gauges.ageMs / 1000;
    },
  );
}

class ConsumerGauges {
  readonly #consumers: Pick<Consumers, 'list'>;
  readonly #options: Options;
  readonly #count: Gauge;
  readonly #ofEmitted: Gauge;
  readonly #gauges: readonly Shown[];
  #surveyedAtMs: number;
  /** Infinity while a survey is running. */
  #nextAtMs = -Infinity;
  #isFailing = false;

  constructor(consumers: Pick<Consumers, 'list'>, options: Options) {
    const { metrics, clock } = options;
    this.#consumers = consumers;
    this.#options = options;
    this.#surveyedAtMs = clock.monotonic();
    this.#count = metrics.gauge('tidemark_consumers', 'Consumers and webhooks of the log.', ['kind']);
    this.#ofEmitted = metrics.gauge(
      'tidemark_consumers_of_emitted',
      'Consumers and webhooks of the records that a projection has emitted to the table, in all tenants.',
      ['table'],
    );
    this.#gauges = gaugesOfEach(metrics);
  }

  get ageMs(): number {
    return this.#options.clock.monotonic() - this.#surveyedAtMs;
  }

  refreshIfDue(): void {
    if (this.#options.clock.monotonic() >= this.#nextAtMs) void this.#refresh();
  }

  /** Never rejects. After a failure the gauges keep their values, so that no alert ends by mistake. */
  async #refresh(): Promise<void> {
    const { clock, log } = this.#options;
    const startedMs = clock.monotonic();
    this.#nextAtMs = Infinity;
    try {
      await this.#survey();
      this.#surveyedAtMs = startedMs;
      this.#isFailing = false;
    } catch (thrown) {
      if (!this.#isFailing) log.warn({ reason: asFault(thrown).message }, 'the consumer gauges cannot be updated');
      this.#isFailing = true;
    }
    const tookMs = clock.monotonic() - startedMs;
    this.#nextAtMs = startedMs + Math.max(PAUSE_MS_MIN, this.#isFailing ? tookMs : PAUSE_FACTOR * tookMs);
  }

  async #survey(): Promise<void> {
    const counts = { consumer: 0, webhook: 0 };
    const emittedTables: string[] = [];
    let shown: Seen[] = [];
    let after: string | null = null;
    do {
      const { consumers, next } = await this.#consumers.list(after, CONSUMER_PAGE_MAX);
      const nowMs = this.#options.clock.now();
      for (const { kind } of consumers) counts[kind]++;
      emittedTables.push(...consumers.flatMap(({ emitted }) => emitted?.table ?? []));
      // A series of zeros means a misspelt stream, but a split table may well have empty ones.
      const watched = consumers.filter(({ head, partitions }) => head > 0n || partitions === undefined);
      shown = worstOf([...shown, ...watched.map((consumer) => seenAt(consumer, nowMs))]);
      after = next;
    } while (after !== null);
    for (const [kind, count] of Object.entries(counts)) this.#count.set({ kind }, count);
    this.#ofEmitted.reset();
    for (const table of emittedTables) this.#ofEmitted.inc({ table });
    for (const [gauge, valueOf] of this.#gauges) {
      gauge.reset();
      for (const consumer of shown) gauge.set({ stream: consumer.stream, consumer: consumer.name }, valueOf(consumer));
    }
  }
}

function gaugesOfEach(metrics: Metrics): Shown[] {
  const cursor = metrics.gauge('tidemark_consumer_cursor', 'The last processed seq.', ['stream', 'consumer']);
  const lag = metrics.gauge('tidemark_consumer_lag_ops', 'Ops above the cursor.', ['stream', 'consumer']);
  const stalled = metrics.gauge(
    'tidemark_consumer_stalled_seconds',
    'Time since the cursor last moved; 0 without lag.',
    ['stream', 'consumer'],
  );
  const held = metrics.gauge('tidemark_consumer_held', '1: a worker or relay has the lease.', ['stream', 'consumer']);
  const failed = metrics.gauge(
    'tidemark_consumer_failed_attempts',
    'Consecutive failed webhook requests; `tidemark consumers` shows the reason.',
    ['stream', 'consumer'],
  );
  const parked = metrics.gauge('tidemark_consumer_parked_batches', "Batches refused by a webhook's receiver.", [
    'stream',
    'consumer',
  ]);
  return [
    [cursor, (consumer) => Number(consumer.cursor)],
    [lag, (consumer) => Number(consumer.lag)],
    [stalled, (consumer) => consumer.stalledMs / 1000],
    [held, (consumer) => Number(consumer.holder !== null)],
    [failed, (consumer) => consumer.failure?.attempts ?? 0],
    [parked, (consumer) => consumer.parked.length],
  ];
}

function seenAt(consumer: ConsumerStatus, nowMs: number): Seen {
  return { ...consumer, stalledMs: consumer.lag > 0n ? Math.max(0, nowMs - Date.parse(consumer.moved_at)) : 0 };
}

function worstOf(all: readonly Seen[]): Seen[] {
  const top = (by: (consumer: Seen) => number): Seen[] => all.toSorted((a, b) => by(b) - by(a)).slice(0, SHOWN_MAX);
  const withoutOps = all.filter(({ head }) => head === 0n).slice(0, SHOWN_MAX);
  // Markers in tables without totals never move and cause no alert, so they must not displace other consumers.
  const stalled = [false, true].flatMap((isMarker) =>
    top(({ name, stalledMs }) => ((name === RESTATED_MARKER) === isMarker ? stalledMs : 0)),
  );
  return [...new Set([...stalled, ...top(({ parked }) => parked.length), ...withoutOps])];
}
