// Cuts the records of one call of `post` into requests.
import { Fault, INGEST_BODY_BYTES_MAX, RESULTS_MAX } from '@tidemark/kernel';
import { Members } from './response-json.ts';
import {
  type HttpResponse,
  type RetryBudget,
  type Request,
  type Service,
  ServiceError,
  utf8Length,
} from './service.ts';
import type { Uplink } from './uplink.ts';

export interface EventPostOptions<Outcome> {
  readonly service: Service;
  readonly uplink: Uplink;
  /** The request without its body. */
  readonly request: Request;
  /** Whether to try again after this failure. */
  readonly repeats: (error: ServiceError) => boolean;
  readonly read: (result: Members) => Outcome;
}

export interface Refused {
  readonly kind: 'refused';
  readonly reason: string;
}

/** A record as a line of NDJSON. */
interface Line {
  readonly text: string;
  readonly bytes: number;
}

export class Post<Outcome> {
  /** The outcomes, in the order of the records. */
  readonly outcomes: (Outcome | Refused)[] = [];
  readonly #options: EventPostOptions<Outcome>;
  /** How many records, from the first one, may be stored. */
  #unsure = 0;

  constructor(options: EventPostOptions<Outcome>) {
    this.#options = options;
  }

  /** Rejects with a ServiceError whose outcome is that of the records which have none of their own. */
  async send(records: readonly string[]): Promise<void> {
    for (const lines of batchesOf(records)) {
      // The record is not sent, because a service may close the connection while such a body arrives, and its 413 would
      // be lost.
      if ((lines[0] as Line).bytes > INGEST_BODY_BYTES_MAX)
        this.outcomes.push({ kind: 'refused', reason: `the record is larger than ${INGEST_BODY_BYTES_MAX} bytes` });
      else await this.#store(lines);
    }
  }

  /** Sends the batch in pieces that the uplink can carry. */
  async #store(batch: readonly Line[]): Promise<void> {
    const { service, uplink, request } = this.#options;
    const end = this.outcomes.length + batch.length;
    while (this.outcomes.length < end) {
      const left = batch.slice(this.outcomes.length - end);
      const patience = service.patience(request.signal);
      let piece = left;
      try {
        do piece = uplink.fitting(left);
        while (!(await this.#attempt(piece, patience)));
      } catch (error) {
        if (!(error instanceof ServiceError)) throw error;
        await this.#afterRefusal(piece, error);
      }
    }
  }

  /** False if it failed, and it is time for the next attempt. Throws if there is none. */
  async #attempt(lines: readonly Line[], patience: RetryBudget): Promise<boolean> {
    const { service, uplink, request, repeats, read } = this.#options;
    const body = lines.map(({ text }) => text).join('');
    const bytes = lines.reduce((sum, line) => sum + line.bytes, 0);
    const outcomesIn = (response: HttpResponse) => resultsIn(response, lines.length).map(read);
    const send = () => service.attempt({ ...request, body }, outcomesIn, patience.tokenRefused);
    try {
      this.outcomes.push(...(await uplink.carry(bytes, request.signal, send)));
      return true;
    } catch (thrown) {
      if (thrown instanceof ServiceError && thrown.outcome !== 'not-done')
        this.#unsure = Math.max(this.#unsure, this.outcomes.length + lines.length);
      await patience.afterFailure(thrown, repeats);
      return false;
    }
  }

  /** A piece that is too large, as for a gateway, is halved until a record is alone. Any other error ends the post. */
  async #afterRefusal(lines: readonly Line[], error: ServiceError): Promise<void> {
    if (error.outcome !== 'not-done') throw error;
    // These records were part of a larger request that got no answer.
    if (this.outcomes.length < this.#unsure) throw error.after('unknown');
    if (error.status !== 413) throw error;
    if (lines.length === 1) return void this.outcomes.push({ kind: 'refused', reason: error.message });
    const half = Math.ceil(lines.length / 2);
    await this.#store(lines.slice(0, half));
    await this.#store(lines.slice(half));
  }
}

/** Batches that neither exceed the size of a body nor the number of results. A record that is too large is alone. */
function* batchesOf(records: readonly string[]): Generator<readonly Line[]> {
  let lines: Line[] = [];
  let bytes = 0;
  for (const record of records) {
    const line = lineOf(record);
    if (lines.length === RESULTS_MAX || (lines.length > 0 && bytes + line.bytes > INGEST_BODY_BYTES_MAX)) {
      yield lines;
      lines = [];
      bytes = 0;
    }
    lines.push(line);
    bytes += line.bytes;
  }
  if (lines.length > 0) yield lines;
}

/** In valid JSON, line breaks are only white space between tokens. An empty line would be skipped without a result. */
function lineOf(record: string): Line {
  const text = `${record.replace(/[\r\n]+/g, ' ').trim() || 'null'}\n`;
  return { text, bytes: utf8Length(text) };
}

function resultsIn({ body }: HttpResponse, records: number): Members[] {
  const results = Members.of(body).list('results');
  if (results.length !== records) throw new Fault('invalid', `results: ${results.length} of ${records}`);
  if (results.some((result, at) => result.count('index') !== at + 1))
    throw new Fault('invalid', 'results: not in the order of the records');
  return results;
}
