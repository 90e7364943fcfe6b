/** A request that did not succeed, whatever became of it when the client repeated it. */
export interface Failure {
  /** Milliseconds since the epoch, when it was sent. */
  readonly sentAt: number;
  readonly tookMs: number;
  readonly request: string;
  readonly what: string;
}

/** What happened to the requests since the last report. */
export interface Traffic {
  readonly requests: number;
  readonly failures: readonly Failure[];
  /** Waiting reads that were answered "not yet", and had to ask again. */
  readonly late: number;
  /** The 99th percentile and the maximum of the time until a response's headers arrived, without long polls. */
  readonly p99Ms: number;
  readonly maxMs: number;
}

/** A long poll that saw nothing new in time, and one that a service ends because it stops. */
const LATE = 504;

/** Sees every single request below the retries of the clients. */
export class Recorder {
  #requests = 0;
  #late = 0;
  #failures: Failure[] = [];
  #times: number[] = [];

  /** `send` as it was, with each failure noted: no answer, a status of an error, or a body that broke off. */
  around(send: typeof fetch): typeof fetch {
    return async (input, init) => {
      const sentAt = Date.now();
      const url = new URL(String(input));
      const request = `${init?.method ?? 'GET'} ${url.host}${url.pathname}`;
      const note = (what: string) =>
        void this.#failures.push({ sentAt, tookMs: Date.now() - sentAt, request, what: what.slice(0, 300) });
      const failed = (error: unknown) => {
        // The client itself leaves an event stream, or has what it wanted.
        if (init?.signal?.aborted !== true) note(wordsOf(error));
      };
      this.#requests += 1;
      try {
        const answer = await send(input, init);
        const waits = url.searchParams.has('wait');
        if (!waits) this.#times.push(Date.now() - sentAt);
        if (waits && answer.status === LATE) this.#late += 1;
        else if (answer.status >= 400) note(`${answer.status} ${await answer.clone().text()}`);
        if (answer.body === null) return answer;
        const { status, headers } = answer;
        return new Response(ReadableStream.from(watched(answer.body, failed)), { status, headers });
      } catch (error) {
        note(init?.signal?.aborted === true ? 'no answer before the client gave up' : wordsOf(error));
        throw error;
      }
    };
  }

  report(): Traffic {
    const times = this.#times.sort((a, b) => a - b);
    const traffic = {
      requests: this.#requests,
      failures: this.#failures,
      late: this.#late,
      p99Ms: times[Math.floor(times.length * 0.99)] ?? 0,
      maxMs: times.at(-1) ?? 0,
    };
    [this.#requests, this.#late, this.#failures, this.#times] = [0, 0, [], []];
    return traffic;
  }
}

async function* watched(body: ReadableStream<Uint8Array>, failed: (error: unknown) => void) {
  try {
    yield* body;
  } catch (error) {
    failed(error);
    throw error;
  }
}

function wordsOf(error: unknown): string {
  const { message, cause } = error as Error & { cause?: { code?: string; message?: string } };
  return [message, cause?.code, cause?.message].filter(Boolean).join(': ');
}
