import type { Clock, Sleeper } from '@tidemark/kernel';
import type { CryptoKey, JWSHeaderParameters } from 'jose';
import type { AuthProblem } from './access.ts';
import { readPublicKey } from './jwt-keys.ts';
import type { Logger } from '../telemetry/log.ts';

/** Loaded only for TIDEMARK_AUTH=jwt. */
export type Jose = typeof import('jose');

const FETCH_MS_MAX = 5000;
const REFRESH_MS = 5 * 60 * 1000;
const UNKNOWN_KEY_MS = 30_000;
const RETRY_MS = 5000;

/**
 * The keys at an issuer's URL. They are fetched every 5 minutes, and when a token names an unknown key (at most every
 * 30 seconds). After a failure the last keys stay in use, and the fetch is retried every 5 seconds.
 */
export class PublishedKeys {
  readonly #jose: Jose;
  readonly #remote: ReturnType<Jose['createRemoteJWKSet']>;
  readonly #clock: Clock;
  readonly #log: Logger;
  #fetchedAtMs = -Infinity;
  /** Why the last fetch failed. */
  #failure: string | null = null;
  #isEmpty = false;

  constructor(jose: Jose, url: URL, clock: Clock, log: Logger) {
    this.#jose = jose;
    // This class decides when to fetch, because the library would repeat a failed fetch for every token.
    const never = { cacheMaxAge: Infinity, cooldownDuration: Infinity };
    this.#remote = jose.createRemoteJWKSet(url, { timeoutDuration: FETCH_MS_MAX, ...never });
    this.#clock = clock;
    this.#log = log;
  }

  /** Throws an error of jose if no key or several keys match, and a plain Error if the keys cannot be fetched. */
  async find(header: JWSHeaderParameters): Promise<CryptoKey> {
    try {
      if (this.#remote.fresh) return await this.#remote(header);
    } catch (error) {
      if (!(error instanceof this.#jose.errors.JWKSNoMatchingKey)) throw error;
    }
    await this.#fetchIfOlder(UNKNOWN_KEY_MS);
    if (this.#failure !== null) throw new Error(this.#failure);
    return this.#remote(header);
  }

  async watch(sleeper: Sleeper, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      await this.#fetchIfOlder(REFRESH_MS);
      await sleeper.sleep(RETRY_MS, signal);
    }
  }

  problems(): AuthProblem[] {
    if (this.#failure === null && !this.#isEmpty) return [];
    const effect = this.#remote.fresh && !this.#isEmpty ? 'the last keys stay in use' : 'no JWT is accepted';
    const reason = this.#failure ?? 'the set has no usable signing key';
    const problem = `cannot fetch the keys to verify tokens, so ${effect}: ${reason}`;
    const fix = 'check TIDEMARK_JWKS_URL, and that the service can reach and trust it; it retries every 5 seconds';
    return [{ kind: 'failing', problem, fix }];
  }

  /** Concurrent calls share one request. A problem is logged when it begins, changes or ends. */
  async #fetchIfOlder(ageMs: number): Promise<void> {
    const waitMs = this.problems().length > 0 ? RETRY_MS : ageMs;
    if (this.#clock.monotonic() - this.#fetchedAtMs < waitMs) return;
    const failure = await this.#remote.reload().then(() => null, describeFailure);
    const [before] = this.problems();
    this.#fetchedAtMs = this.#clock.monotonic();
    this.#failure = failure;
    this.#isEmpty = !hasUsableKey(this.#remote.jwks());
    const [now] = this.problems();
    if (now?.problem === before?.problem) return;
    if (now === undefined) this.#log.info('the keys to verify tokens are available again');
    else this.#log.warn(`${now.problem}: ${now.fix}`);
  }
}

function describeFailure({ message, cause }: Error): string {
  const code = (cause as NodeJS.ErrnoException | undefined)?.code;
  return code === undefined ? message : `${message} (${code})`;
}

function hasUsableKey(set: object = {}): boolean {
  try {
    readPublicKey(JSON.stringify(set));
    return true;
  } catch {
    return false;
  }
}
