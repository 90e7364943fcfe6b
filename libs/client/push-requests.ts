// The two requests that carry pushes: one push alone, and several in `POST /v1/pushes`.
import { Fault, type Outcome } from '@tidemark/kernel';
import { parseInt64, quoteJson, readJson } from '@tidemark/wire';
import { Members } from './response-json.ts';
import {
  aborted,
  type HttpResponse,
  exchange,
  OUTCOMES,
  readAs,
  type Request,
  segment,
  type Service,
  ServiceError,
  whole,
} from './service.ts';

/** The ops of one push of the protocol. */
export interface Batch {
  /** Their JSON texts, separated by commas. */
  readonly text: string;
  readonly bytes: number;
  readonly ops: number;
  /** True if the last attempt failed because of the token. */
  readonly tokenRefused: boolean;
}

export interface Stored {
  readonly seq: bigint | null;
  readonly repeated: number | null;
}

/** One attempt to store a batch. It ends once: by its answer, by a failure, or as soon as its signal aborts. */
export class Attempt {
  readonly stream: string;
  readonly batch: Batch;
  readonly signal: AbortSignal | undefined;
  readonly result: Promise<Stored>;
  /** What is known of the requests that have carried it and are over. */
  outcome: Outcome = 'not-done';
  /** Set while a request carries it; called if it aborts then. */
  leaveRequest: (() => void) | null = null;
  isEnded = false;
  #resolve!: (stored: Stored) => void;
  #reject!: (thrown: unknown) => void;

  constructor(stream: string, batch: Batch, signal: AbortSignal | undefined) {
    this.stream = stream;
    this.batch = batch;
    this.signal = signal;
    this.result = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
    if (signal?.aborted) this.#abort();
    else signal?.addEventListener('abort', this.#abort);
  }

  succeed(stored: Stored): void {
    this.#end();
    this.#resolve(stored);
  }

  fail(thrown: unknown): void {
    this.#end();
    this.#reject(thrown instanceof ServiceError ? thrown.after(this.outcome) : thrown);
  }

  #end(): void {
    this.isEnded = true;
    this.signal?.removeEventListener('abort', this.#abort);
  }

  readonly #abort = (): void => {
    this.fail(aborted(this.signal as AbortSignal, this.leaveRequest === null ? 'not-done' : 'unknown'));
    this.leaveRequest?.();
  };
}

export async function sendAlone(service: Service, attempt: Attempt): Promise<Stored> {
  const { stream, batch, signal } = attempt;
  const httpRequest = await service.ask(pushRequest(stream, batch.text, signal), batch.tokenRefused);
  // The request follows the signal by itself.
  attempt.leaveRequest = () => {};
  const response = await exchange(service.world, httpRequest);
  return readAs(() => storedIn(response, batch), response.status);
}

/** `ops` has the JSON texts of the ops, separated by commas. */
export function pushRequest(stream: string, ops: string, signal: AbortSignal | undefined): Request {
  const path = `/streams/${segment(stream)}/ops`;
  return { method: 'POST', path, headers: { 'content-type': 'application/json' }, body: `{"ops":[${ops}]}`, signal };
}

export function storedIn({ headers, body }: HttpResponse, batch: Pick<Batch, 'ops'>): Stored {
  checkAppended(Members.of(body), batch);
  const repeated = headers.get('tidemark-repeated');
  return { seq: parseInt64(headers.get('tidemark-seq') ?? ''), repeated: repeated === null ? null : Number(repeated) };
}

function checkAppended(response: Members, { ops }: Pick<Batch, 'ops'>): void {
  const appended = response.count('appended');
  if (appended !== ops) throw new Fault('invalid', `appended: ${appended} of ${ops}`);
}

const NDJSON = 'application/x-ndjson';
const JOINED: Request = { method: 'POST', path: '/v1/pushes', headers: { 'content-type': NDJSON } };

/**
 * Whether joined pushes reach a relay that takes them. It asks with none, so no answer of a gateway can harm a push.
 */
export async function takesJoined(service: Service): Promise<boolean> {
  try {
    const httpRequest = await service.ask({ ...JOINED, body: '' }, false);
    const { status, headers, body } = await exchange(service.world, httpRequest);
    return status === 200 && body.length === 0 && headers.get('content-type')?.startsWith(NDJSON) === true;
  } catch {
    return false;
  }
}

/** Ends each attempt when its line of the answer arrives. Rejects if the request ends before all have one. */
export async function sendJoined(service: Service, wanted: readonly Attempt[]): Promise<void> {
  const abort = new AbortController();
  const tokenRefused = wanted.some(({ batch }) => batch.tokenRefused);
  const httpRequest = await service.ask({ ...JOINED, signal: abort.signal }, tokenRefused);
  const attempts = wanted.filter(({ isEnded }) => !isEnded);
  const areEnded = () => attempts.every(({ isEnded }) => isEnded);
  const leaveRequest = () => void (areEnded() && abort.abort());
  let body = '';
  for (const attempt of attempts) {
    attempt.leaveRequest = leaveRequest;
    body += `{"stream":${quoteJson(attempt.stream)},"ops":[${attempt.batch.text}]}\n`;
  }
  const read = async (response: Response): Promise<HttpResponse> => {
    if (!response.ok) return whole(response);
    await readLines(response, (line) => readAs(() => endAttempt(attempts, line), response.status));
    return { status: response.status, headers: response.headers, body: new Uint8Array() };
  };
  try {
    const { status } = await exchange(service.world, { ...httpRequest, body, read });
    if (!areEnded()) throw new ServiceError('the response lacks a push', { status, outcome: 'unknown' });
  } catch (thrown) {
    if (!areEnded()) throw thrown;
  }
}

/** A last line without its line feed was cut, and is left out. */
async function readLines(response: Response, take: (line: string) => void): Promise<void> {
  let rest = '';
  const add = (text: string) => {
    const lines = (rest + text).split('\n');
    rest = lines.pop() as string;
    for (const line of lines) take(line);
  };
  // Some platforms, and some replacements of fetch, cannot read a body in pieces.
  if (typeof response.body?.getReader !== 'function') return add(await response.text());
  const reader = response.body.getReader();
  const decoder = new TextDecoder();
  for (let piece = await reader.read(); !piece.done; piece = await reader.read())
    add(decoder.decode(piece.value as Uint8Array, { stream: true }));
}

function endAttempt(attempts: readonly Attempt[], line: string): void {
  const response = new Members(readJson(line));
  const attempt = attempts[response.count('line') - 1];
  if (attempt === undefined) throw new Fault('invalid', 'line: no such push');
  const status = response.count('status');
  if (status !== 200) return attempt.fail(refusalIn(response, status));
  checkAppended(response, attempt.batch);
  attempt.succeed({ seq: response.int64('seq'), repeated: response.count('repeated') });
}

function refusalIn(response: Members, status: number): ServiceError {
  const stated = response.text('outcome');
  const outcome = OUTCOMES.includes(stated) ? (stated as Outcome) : 'unknown';
  const retryAfterMs = response.has('retry_after') ? response.count('retry_after') * 1000 : undefined;
  return new ServiceError(`status ${status}: ${response.text('error')}`, { status, outcome, retryAfterMs });
}
