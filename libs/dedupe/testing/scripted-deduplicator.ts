import { assert, type Fault } from '@tidemark/kernel';
import {
  type Claim,
  type ClaimedKey,
  type DedupeKey,
  type Deduplicator,
  type MarkerChange,
  claimedOf,
  storedKeyOf,
} from '../port.ts';

export type ScriptedOperation = 'reserve' | 'commit' | 'release';

interface PlannedFault {
  readonly fault: Fault;
  readonly afterKeys: number;
}

/**
 * Wraps a deduplicator for tests of a flow: fails on demand and records the calls. It sees only the calls that go
 * through it, and does not notice that a lease lapses: a claim is pending here until it is committed or released.
 */
export class ScriptedDeduplicator implements Deduplicator {
  readonly #inner: Deduplicator;
  readonly #planned: Record<ScriptedOperation, PlannedFault[]> = { reserve: [], commit: [], release: [] };
  readonly #pending = new Map<string, string>();
  readonly #retentionMs = new Map<string, number>();
  readonly #released: DedupeKey[] = [];

  /** Numbers of calls, including those without keys and those that failed. */
  reserves = 0;
  commits = 0;
  releases = 0;

  constructor(inner: Deduplicator) {
    this.#inner = inner;
  }

  /**
   * The next call of `operation` rejects with `fault`; faults of several calls of failNext are used in order. The first
   * `afterKeys` keys of the call reach the inner deduplicator before it fails: they are committed or released then, and
   * reserved keys are released again.
   */
  failNext(operation: ScriptedOperation, fault: Fault, { afterKeys = 0 } = {}): void {
    this.#planned[operation].push({ fault, afterKeys });
  }

  /**
   * Claims a key for another caller, so that it is in flight until the lease ends. Not counted. Rejects if the key is
   * not free.
   */
  async hold(key: DedupeKey, leaseMs = 0): Promise<ClaimedKey> {
    const [claim] = await this.#inner.reserve([key], leaseMs);
    assert(claim?.status === 'claimed', 'a key must be free to be held');
    return claim;
  }

  committed(key: DedupeKey): boolean {
    return this.#retentionMs.has(storedKeyOf(key));
  }

  /** Claimed through this object, and neither committed nor released since. */
  pending(key: DedupeKey): boolean {
    return this.#pending.has(storedKeyOf(key));
  }

  /** The retention that was given to the last commit. */
  retentionMs(key: DedupeKey): number | undefined {
    return this.#retentionMs.get(storedKeyOf(key));
  }

  /**
   * The keys of all claims that were released, without fingerprints, in the order of the calls. Keys that a failed
   * reserve gave back are not included.
   */
  get released(): readonly DedupeKey[] {
    return this.#released;
  }

  async reserve(keys: readonly DedupeKey[], leaseMs: number, retentionMs?: number): Promise<readonly Claim[]> {
    this.reserves++;
    const planned = this.#planned.reserve.shift();
    if (planned) {
      await this.#inner.release(await this.#inner.reserve(keys.slice(0, planned.afterKeys), leaseMs, retentionMs));
      throw planned.fault;
    }
    const claims = await this.#inner.reserve(keys, leaseMs, retentionMs);
    for (const claim of claimedOf(claims)) this.#pending.set(storedKeyOf(claim.key), claim.token);
    return claims;
  }

  async commit(claims: readonly Claim[], retentionMs: number): Promise<void> {
    this.commits++;
    await this.#upToFault('commit', claims, async (part) => {
      await this.#inner.commit(part, retentionMs);
      for (const claim of claimedOf(part)) {
        this.#retentionMs.set(storedKeyOf(claim.key), retentionMs);
        this.#forget(claim);
      }
    });
  }

  async release(claims: readonly Claim[]): Promise<void> {
    this.releases++;
    await this.#upToFault('release', claims, async (part) => {
      await this.#inner.release(part);
      for (const claim of claimedOf(part)) {
        const { fingerprint: _, ...key } = claim.key;
        this.#released.push(key);
        this.#forget(claim);
      }
    });
  }

  saveMarkers(changes: readonly MarkerChange[]): Promise<readonly bigint[]> {
    return this.#inner.saveMarkers(changes);
  }

  ping(): Promise<void> {
    return this.#inner.ping();
  }

  close(): Promise<void> {
    return this.#inner.close();
  }

  async #upToFault(
    operation: ScriptedOperation,
    claims: readonly Claim[],
    run: (part: readonly Claim[]) => Promise<void>,
  ): Promise<void> {
    const planned = this.#planned[operation].shift();
    await run(planned ? claims.slice(0, planned.afterKeys) : claims);
    if (planned) throw planned.fault;
  }

  #forget({ key, token }: ClaimedKey): void {
    const stored = storedKeyOf(key);
    if (this.#pending.get(stored) === token) this.#pending.delete(stored);
  }
}
