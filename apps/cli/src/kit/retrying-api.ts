import { setTimeout as sleep } from 'node:timers/promises';
import { Api, type ApiResponse, PAUSE_MS, pauseAfter, type Request } from './api.ts';
import { complain, Problem } from './terminal.ts';

/** A wait ends when nothing has moved for this long. */
export const STALLED_MS = 60_000;

/** Returns an Api for reads that should survive a failover, a restart or an overload of the service. */
export const retrying = (api: Api): Api => (api instanceof RetryingApi ? api : new RetryingApi(api));

/**
 * Retries each request for a minute while the service is unavailable. If it has never responded, the address is more
 * likely wrong, and the request fails at once.
 */
class RetryingApi extends Api {
  readonly #api: Api;
  #hasResponded = false;

  constructor(api: Api) {
    super(api.service, api.url);
    this.#api = api;
  }

  override get connection(): Api['connection'] {
    return this.#api.connection;
  }

  override async send(method: string, route: string, request?: Request): Promise<ApiResponse> {
    const endsAtMs = performance.now() + STALLED_MS;
    for (let attempt = 1; ; attempt++) {
      const result = await this.#api.sendOnce(method, route, request).catch((error: unknown) => {
        if (error instanceof Problem && this.#hasResponded && performance.now() < endsAtMs) return error;
        throw error;
      });
      this.#hasResponded = true;
      const isResponse = !(result instanceof Problem);
      if (isResponse && (!isTemporary(result) || performance.now() >= endsAtMs)) return result;
      const { message } = isResponse ? this.refusal(result) : result;
      if (attempt === 1) complain(`retrying for up to a minute: ${message}`);
      await sleep(isResponse ? pauseAfter(result) : PAUSE_MS);
    }
  }
}

/** The fold-worker's own 504 reports its progress, which the caller follows. */
function isTemporary({ status, text }: ApiResponse): boolean {
  return [429, 502, 503].includes(status) || (status === 504 && !text.includes('"folded_through"'));
}
