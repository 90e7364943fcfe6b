import type { Broker } from '@tidemark/broker';
import type { Deduplicator } from '@tidemark/dedupe';
import { type Clock, type Logger, type Tracer, WINDOW_RECORDS_MAX, untraced } from '@tidemark/kernel';
import { decodeEvent } from '@tidemark/wire';
import { type Admitted, type Refusal, type RequestHead, type TablesRequest, admit, listTables } from './admit.ts';
import { type EndedRecord, type IngestAnswer, Tally, refuse } from './answer.ts';
import { type Decoded, type RawRecord, decode } from './decode.ts';
import { Erasures } from './erasures.ts';
import { misreading } from './misread.ts';
import { type IngestMetrics, LimitedLog, WindowNotes, noMetrics, silentLog } from './observe.ts';
import { type PrepareContext, prepare } from './prepare.ts';
import type { Tables } from './tables.ts';
import { RequestWindows, mayStore } from './window.ts';

export interface IngestParts {
  readonly deduplicator: Pick<Deduplicator, 'reserve' | 'commit' | 'release'>;
  readonly broker: Pick<Broker, 'publish' | 'bodyBytesMax' | 'leaseTerm'>;
  readonly tables: Tables;
  readonly clock: Clock;
  /** How long a claim is held. The duplicate window of the broker must be at least twice this time and a second (ING-6). */
  readonly leaseMs: number;
  /** Publishes of one window that may wait for their answers at the same time; 1: one by one. */
  readonly publishesInFlightMax?: number;
  /** Default 256. */
  readonly windowRecordsMax?: number;
  readonly log?: Logger;
  readonly metrics?: IngestMetrics;
  readonly tracer?: Tracer;
  /** Lets other requests run during long work without I/O. */
  readonly pause?: () => Promise<void>;
}

export interface IngestRequest extends RequestHead {
  readonly body: Uint8Array;
  /** Wall clock: when the request arrived. All its records get this time. */
  readonly receivedMs: number;
  /** W3C traceparent that its events continue. */
  readonly traceparent?: string | undefined;
  /** The answer also says whether a duplicate is a repeat (ING-13), and in a dry run how a record would be stored. */
  readonly hasDetails?: boolean;
}

/**
 * Puts each event into the queue once. An id is committed only after the broker has its event. A record that is answered `ok` or `duplicate`
 * is in the queue. After any other answer the client can send the same request again; `Tidemark-Outcome` says what is known about the first.
 */
export class IngestService {
  readonly #parts: Required<IngestParts>;
  readonly #log: LimitedLog;
  readonly #erasures: Erasures;

  constructor(parts: IngestParts) {
    this.#parts = {
      publishesInFlightMax: WINDOW_RECORDS_MAX,
      windowRecordsMax: WINDOW_RECORDS_MAX,
      log: silentLog,
      metrics: noMetrics,
      tracer: untraced,
      pause: () => Promise.resolve(),
      ...parts,
    };
    this.#log = new LimitedLog(this.#parts.log, parts.clock);
    this.#erasures = new Erasures(parts.broker, parts.clock);
  }

  /** Checks a request before its body arrives, so that the client of a refused one does not have to send it. */
  admit(head: RequestHead): Admitted | Refusal {
    return admit(head, this.#parts.tables);
  }

  /** The tables that the caller may insert into. */
  listTables(request: TablesRequest): IngestAnswer {
    return listTables(request, this.#parts.tables);
  }

  /** Checks the records like `ingest`, and answers in the same form, but claims, stores and counts nothing. A valid record can still be a duplicate. */
  async dryRun(request: IngestRequest): Promise<IngestAnswer> {
    const admission = this.admit(request);
    if (admission.kind === 'refused') return admission.answer;
    const decoded = await this.#decode(admission, request);
    if (decoded.kind === 'refused') return refuse(decoded.status, decoded.error);
    const context = this.#contextOf(admission, request);
    const tally = new Tally(request);
    for (const raw of windowsOf(decoded, WINDOW_RECORDS_MAX)) {
      tally.add(
        raw.map((record) => check(record, context, request)),
        raw,
      );
      if (raw.length === WINDOW_RECORDS_MAX) await this.#parts.pause();
    }
    return decoded.kind === 'single' ? tally.single() : tally.batch();
  }

  /**
   * Processes the records in windows of at most 256, one after the other; the ids of the next window are claimed while one is published. If a
   * window fails, its error is the answer, nothing of later windows is published, and their ids are released. Runs to its end even if the
   * client has gone.
   */
  async ingest(request: IngestRequest): Promise<IngestAnswer> {
    const admission = this.admit(request);
    if (admission.kind === 'refused') return admission.answer;
    const decoded = await this.#decode(admission, request);
    if (decoded.kind === 'refused') return refuse(decoded.status, decoded.error);
    const windows = this.#windowsOf(admission, request);
    const tally = new Tally(request);
    const raw = windowsOf(decoded, this.#parts.windowRecordsMax);
    const opened: (readonly RawRecord[])[] = [];
    const openNext = async () => {
      const next = raw.next();
      if (next.done === true) return null;
      opened.push(next.value);
      return windows.open(next.value);
    };
    // Windows with only rejected records do no I/O. The pause lets other requests run between them.
    const openLater = async () => (await Promise.all([openNext(), this.#parts.pause()]))[0];
    for (let window = await openNext(); window !== null;) {
      const [end, next] = await Promise.all([windows.close(window), mayStore(window) ? openLater() : null]);
      if (end.kind === 'failed') {
        if (next !== null) await windows.drop(next);
        return refuse(end.failure.status, end.failure.error, end.failure);
      }
      tally.add(end.records, opened.shift());
      window = next;
    }
    return decoded.kind === 'single' ? tally.single() : tally.batch();
  }

  /** Checks NDJSON as a whole before its first record is processed, so that nothing of a body in another format is stored. */
  async #decode({ format }: Admitted, { body }: IngestRequest): Promise<Decoded> {
    const decoded = decode(format, body);
    if (format !== 'ndjson' || decoded.kind === 'refused') return decoded;
    const error = await misreading(body, this.#parts.pause);
    return error === null ? decoded : { kind: 'refused', status: 400, error };
  }

  #windowsOf(admitted: Admitted, request: IngestRequest): RequestWindows {
    const { metrics, clock } = this.#parts;
    const notes = new WindowNotes(this.#log, metrics, clock, admitted);
    const parts = { ...this.#parts, notes, erasures: this.#erasures };
    return new RequestWindows(parts, this.#contextOf(admitted, request));
  }

  #contextOf({ tenant, table, permit }: Admitted, { receivedMs, traceparent }: IngestRequest): PrepareContext {
    const receivedTimestamp = new Date(receivedMs).toISOString();
    return { tenant, table, permit, receivedTimestamp, traceparent, bodyBytesMax: this.#parts.broker.bodyBytesMax };
  }
}

/** The records of a body in windows of at most `recordsMax`. */
function* windowsOf(
  decoded: Exclude<Decoded, { readonly kind: 'refused' }>,
  recordsMax: number,
): Generator<readonly RawRecord[]> {
  let window: RawRecord[] = [];
  for (const record of decoded.kind === 'single' ? [decoded.record] : decoded.records) {
    if (window.push(record) < recordsMax) continue;
    yield window;
    window = [];
  }
  if (window.length > 0) yield window;
}

function check(raw: RawRecord, context: PrepareContext, { hasDetails }: IngestRequest): EndedRecord {
  const prepared = prepare(raw, context);
  if (prepared.kind !== 'ready') return { end: 'rejected', op: null, rejected: prepared };
  return { end: 'valid', op: null, ...(hasDetails && { record: decodeEvent(prepared.body).data }) };
}
