import type { PublishOutcome } from '@tidemark/broker';
import { type Clock, type Fault, type Logger, LogLimiter } from '@tidemark/kernel';
import type { Admitted } from './admit.ts';
import type { Prepared, RejectReason } from './prepare.ts';
import type { BadSignature } from './senders/signatures.ts';
import { ENDS, type RequestFailure, type RecordEnd } from './settle.ts';

/**
 * Each record counts once under the `metric` of its end. In addition it can count as `missing_id`, `commit_failed`,
 * and `different` for a duplicate whose content is not that of the stored event.
 */
export type RecordEvent = (typeof ENDS)[RecordEnd]['metric'] | 'missing_id' | 'commit_failed' | 'different';

/** How the publishes of a window ended. */
export interface Publication {
  /**
   * The outcomes of the events, in order. One that was not sent has none. An outcome is also `unknown` if the broker
   * throws, since the event may be stored.
   */
  readonly outcomes: readonly (PublishOutcome['kind'] | undefined)[];
  /** What the broker said about the first event that ended the window. Null if none did. */
  readonly detail: string | null;
}

export interface IngestMetrics {
  count(event: RecordEvent, tenant: string, table: string, records: number): void;
  /** Why records were rejected. */
  rejected(reason: RejectReason, tenant: string, table: string, records: number): void;
  /** A record was stored in the table of rejects; its repeats do not count. */
  kept(reason: RejectReason, tenant: string, table: string): void;
  /** A request to a table with a secret was refused for its signature. */
  unsigned(reason: BadSignature['reason'], tenant: string, table: string): void;
  /** How publishes ended. */
  published(outcome: PublishOutcome['kind'], tenant: string, table: string, events: number): void;
  /** Time from when the records of a window were read until their ids were committed. */
  window(ms: number): void;
}

export const silentLog: Logger = { info: () => {}, warn: () => {}, error: () => {} };

export const noMetrics: IngestMetrics = {
  count: () => {},
  rejected: () => {},
  kept: () => {},
  unsigned: () => {},
  published: () => {},
  window: () => {},
};

const LOG_EVERY_MS = 60_000;

/**
 * Writes a line about the same table and problem once a minute. Its field `left_out` is the number of lines that were
 * suppressed since the last.
 */
export class LimitedLog implements Logger {
  readonly #log: Logger;
  readonly #limiter: LogLimiter;

  constructor(log: Logger, clock: Clock) {
    this.#log = log;
    this.#limiter = new LogLimiter(clock, LOG_EVERY_MS);
  }

  info(fields: object, message: string): void {
    this.#write('info', fields, message);
  }

  warn(fields: object, message: string): void {
    this.#write('warn', fields, message);
  }

  error(fields: object, message: string): void {
    this.#write('error', fields, message);
  }

  #write(level: keyof Logger, fields: { readonly tenant?: string; readonly table?: string }, message: string): void {
    const leftOut = this.#limiter.admit(JSON.stringify([fields.tenant, fields.table, level, message]));
    if (leftOut === null) return;
    this.#log[level](leftOut === 0 ? fields : { ...fields, left_out: leftOut }, message);
  }
}

/**
 * Logs and counts what happens to the windows of one request: one line per window and problem, never one per record.
 */
export class WindowNotes {
  readonly #log: Logger;
  readonly #metrics: IngestMetrics;
  readonly #tenant: string;
  readonly #table: string;
  /** Null if the table reads no ids. */
  readonly #idField: string | null;
  readonly #clock: Clock;
  /** Start times of the windows that have not ended. They end in their order. */
  readonly #startedMs: number[] = [];

  constructor(
    log: Logger,
    metrics: IngestMetrics,
    clock: Clock,
    { tenant, table }: Pick<Admitted, 'tenant' | 'table'>,
  ) {
    this.#log = log;
    this.#metrics = metrics;
    this.#clock = clock;
    this.#tenant = tenant;
    this.#table = table.name;
    this.#idField = table.dedupe ? table.idField.text : null;
  }

  prepared(records: readonly Prepared[]): void {
    this.#startedMs.push(this.#clock.monotonic());
    const reasons = records.flatMap((record) => (record.kind === 'rejected' ? [record.reason] : []));
    for (const [reason, rejected] of countsOf(reasons))
      this.#metrics.rejected(reason, this.#tenant, this.#table, rejected);
    const missing = records.filter((record) =>
      record.kind === 'ready' ? record.id === null : record.reason === 'missing_id',
    ).length;
    if (missing === 0) return;
    this.#count('missing_id', missing);
    if (this.#idField === null) return;
    this.#log.warn(this.#fields({ id_field: this.#idField, records: missing }), 'records without dedupe id');
  }

  /** The window was given up before any of it was sent. */
  dropped(records: readonly Prepared[]): void {
    this.#startedMs.shift();
    this.#countEnds(records.map(({ kind }) => (kind === 'rejected' ? kind : 'unsent')));
  }

  reserveFailed(records: readonly Prepared[], fault: Fault): void {
    this.dropped(records);
    const level = fault.code === 'unavailable' ? 'warn' : 'error';
    this.#log[level](this.#fields({ err: fault }), 'dedupe store cannot reserve ids; these events were not queued');
  }

  ended(
    records: readonly { readonly end: RecordEnd; readonly content?: string }[],
    publication: Publication,
    failure: RequestFailure | null,
  ): void {
    const endedMs = this.#clock.monotonic();
    this.#metrics.window(endedMs - (this.#startedMs.shift() ?? endedMs));
    for (const [outcome, events] of countsOf(publication.outcomes))
      if (outcome !== undefined) this.#metrics.published(outcome, this.#tenant, this.#table, events);
    const ends = records.map(({ end }) => end);
    this.#countEnds(ends);
    const different = records.filter(({ end, content }) => content === 'different' && ENDS[end].metric === 'duplicate');
    if (different.length > 0) {
      this.#count('different', different.length);
      this.#log.info(this.#fields({ records: different.length }), 'duplicates with other content were dropped');
    }
    if (failure === null) return;
    const level = failure.status === 500 ? 'error' : ends.includes('in_flight') ? 'info' : 'warn';
    this.#log[level](this.#fields({ detail: publication.detail, outcome: failure.outcome }), failure.error);
  }

  commitFailed(records: number, fault: Fault): void {
    this.#count('commit_failed', records);
    this.#log.error(this.#fields({ records, err: fault }), 'dedupe store cannot commit ids; the events are stored');
  }

  releaseFailed(records: number, fault: Fault): void {
    this.#log.warn(
      this.#fields({ records, err: fault }),
      'dedupe store cannot release ids; a retry must wait until their lease ends',
    );
  }

  #countEnds(ends: readonly RecordEnd[]): void {
    for (const [metric, records] of countsOf(ends.map((end) => ENDS[end].metric))) this.#count(metric, records);
  }

  #count(event: RecordEvent, records: number): void {
    this.#metrics.count(event, this.#tenant, this.#table, records);
  }

  #fields(more: object): object {
    return { tenant: this.#tenant, table: this.#table, ...more };
  }
}

/** How often each value occurs. */
function countsOf<T>(values: readonly T[]): ReadonlyMap<T, number> {
  const counts = new Map<T, number>();
  for (const value of values) counts.set(value, (counts.get(value) ?? 0) + 1);
  return counts;
}
