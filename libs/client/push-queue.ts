import { Attempt, type Batch, sendAlone, sendJoined, type Stored, takesJoined } from './push-requests.ts';
import { type Service, ServiceError } from './service.ts';
import { Uplink } from './uplink.ts';

/**
 * Pushes are not all joined into one request, so that the relay works on the first ones while the client makes the
 * next.
 */
const JOINED_MAX = 32;
const JOINED_BYTES_MAX = 64 * 1024;
/** With this many requests under way, a moment's wait for more pushes saves more time than it costs. */
const BUSY_REQUESTS = 4;
const PAUSE_MS_MIN = 1000;
const PAUSE_MS_MAX = 300_000;

/**
 * Decides which pushes of a client share a request: small ones of the same turn, in the order of their calls. None
 * waits for the answer to another (RLY-24), so the relay can store many pushes to one stream with one sync.
 * Behind a buffering gateway, however, the pushes of a request finish together.
 */
export class PushQueue {
  readonly service: Service;
  readonly uplink: Uplink;
  readonly #due: Attempt[] = [];
  #requests = 0;
  #joins = false;
  #probesAtMs = -Infinity;
  #pauseMs = PAUSE_MS_MIN;

  constructor(service: Service) {
    this.service = service;
    this.uplink = new Uplink(service);
  }

  /** Makes one attempt to store the batch. */
  send(stream: string, batch: Batch, signal: AbortSignal | undefined): Promise<Stored> {
    const attempt = new Attempt(stream, batch, signal);
    this.#add(attempt);
    return attempt.result;
  }

  #add(attempt: Attempt): void {
    if (this.#due.length === 0) {
      const isBusy = this.#joins && this.#requests >= BUSY_REQUESTS;
      void (isBusy ? this.service.world.sleeper.sleep(0) : Promise.resolve()).then(() => this.#sendDue());
    }
    this.#due.push(attempt);
  }

  #sendDue(): void {
    const due = this.#due.splice(0).filter(({ isEnded }) => !isEnded);
    for (const attempts of requestsOf(due, this.#joins ? JOINED_MAX : 1)) void this.#send(attempts);
    if (this.#requests > 1 && !this.#joins && this.#nowMs() >= this.#probesAtMs) void this.#probe();
  }

  async #send(attempts: readonly Attempt[]): Promise<void> {
    this.#requests++;
    await (attempts.length === 1 ? this.#sendAlone(attempts[0] as Attempt) : this.#sendJoined(attempts));
    this.#requests--;
  }

  async #sendAlone(attempt: Attempt): Promise<void> {
    try {
      const { batch, signal } = attempt;
      attempt.succeed(await this.uplink.carry(batch.bytes, signal, () => sendAlone(this.service, attempt)));
    } catch (thrown) {
      attempt.fail(thrown);
    }
  }

  /**
   * After any failure of the request pushes go alone for a while, since a gateway or a relay that was rolled back may
   * answer anything. A refusal of the request is not a refusal of its pushes, so they are sent again at once.
   */
  async #sendJoined(attempts: readonly Attempt[]): Promise<void> {
    try {
      await sendJoined(this.service, attempts);
      if (this.#joins) this.#pauseMs = PAUSE_MS_MIN;
    } catch (thrown) {
      if (this.#joins) this.#pause();
      for (const attempt of attempts.filter(({ isEnded }) => !isEnded)) {
        if (thrown instanceof ServiceError && !thrown.transient) {
          attempt.outcome = thrown.after(attempt.outcome).outcome;
          attempt.leaveRequest = null;
          this.#add(attempt);
        } else attempt.fail(thrown);
      }
    }
  }

  async #probe(): Promise<void> {
    this.#probesAtMs = Infinity;
    this.#joins = await takesJoined(this.service);
    if (!this.#joins) this.#pause();
  }

  #pause(): void {
    this.#joins = false;
    this.#probesAtMs = this.#nowMs() + this.#pauseMs;
    this.#pauseMs = Math.min(2 * this.#pauseMs, PAUSE_MS_MAX);
  }

  #nowMs(): number {
    return this.service.world.clock.monotonic();
  }
}

/** The attempts of each request. One that is too large to be joined is alone. */
function* requestsOf(attempts: readonly Attempt[], countMax: number): Generator<readonly Attempt[]> {
  let request: Attempt[] = [];
  let bytes = 0;
  for (const attempt of attempts) {
    const ownBytes = attempt.stream.length + attempt.batch.bytes;
    if (request.length === countMax || (request.length > 0 && bytes + ownBytes > JOINED_BYTES_MAX)) {
      yield request;
      request = [];
      bytes = 0;
    }
    request.push(attempt);
    bytes += ownBytes;
  }
  if (request.length > 0) yield request;
}
