import { pushRequest, storedIn } from '../push-requests.ts';
import { type CallOptions, type HttpResponse, type Service, ServiceError } from '../service.ts';

interface Reading {
  /** Null if the relay does not report its time. */
  readonly relayMs: number | null;
  readonly wallMs: number;
  readonly monotonicMs: number;
}

/** An answer that took longer, or a clock that jumped by more, says too little about the present. */
const DOUBT_MS = 10_000;

/** The time of a relay, from the header `Date` of its answer to an empty push, which every writer may send. */
export class RelayClock {
  readonly #service: Service;
  #reading: Reading | null = null;

  constructor(service: Service) {
    this.#service = service;
  }

  /** Asks once, and again after this device has slept or its clock was set. */
  async now(stream: string, options: CallOptions): Promise<number | null> {
    // The first request may have waited for the network.
    for (let attempt = 0; attempt < 2 && !this.#isValid(); attempt++) this.#reading = await this.#read(stream, options);
    const reading = this.#reading;
    if (reading?.relayMs == null) return null;
    return reading.relayMs + this.#service.world.clock.monotonic() - reading.monotonicMs;
  }

  #isValid(): boolean {
    if (this.#reading === null) return false;
    const { clock } = this.#service.world;
    const { wallMs, monotonicMs } = this.#reading;
    return Math.abs(clock.now() - wallMs - (clock.monotonic() - monotonicMs)) <= DOUBT_MS;
  }

  async #read(stream: string, { signal }: CallOptions): Promise<Reading | null> {
    const { clock } = this.#service.world;
    const requestedAtMs = clock.now();
    try {
      const date = await this.#service.call(pushRequest(stream, '', signal), dateIn);
      if (Math.abs(clock.now() - requestedAtMs) > DOUBT_MS) return null;
      return { relayMs: Number.isNaN(date) ? null : date, wallMs: clock.now(), monotonicMs: clock.monotonic() };
    } catch (error) {
      // A server may refuse a push only because it is empty.
      if (error instanceof ServiceError && (error.status === 400 || error.status === 422)) return null;
      throw error;
    }
  }
}

/** Throws for a response that is not the relay's, such as a cached page, whose date may be days old. */
function dateIn(response: HttpResponse): number {
  storedIn(response, { ops: 0 });
  return Date.parse(response.headers.get('date') ?? '');
}
