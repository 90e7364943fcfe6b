import { type Clock, Fault, type Random } from '@tidemark/kernel';
import {
  type Claim,
  type ClaimedKey,
  type DedupeKey,
  type Deduplicator,
  type MarkerChange,
  type StoredId,
  resolveRepeats,
  claimedOf,
  duplicateOf,
  leaseOrDefault,
  occurrenceAt,
  storedKeyOf,
} from '../port.ts';

/**
 * The model of the contract: every adapter must behave like it. Several deduplicators on one store stand for several
 * processes.
 */
export class MemoryDeduplicator implements Deduplicator {
  protected readonly store: MemoryDedupeStore;
  #closed = false;

  constructor(store: MemoryDedupeStore) {
    this.store = store;
  }

  async reserve(keys: readonly DedupeKey[], leaseMs: number, retentionMs = 0): Promise<readonly Claim[]> {
    this.#assertOpen();
    return resolveRepeats(keys, (ids) => this.reserveDistinct(ids, leaseOrDefault(leaseMs), retentionMs));
  }

  async commit(claims: readonly Claim[], retentionMs: number): Promise<void> {
    this.#assertOpen();
    for (const { key, token, occurrence } of claimedOf(claims))
      this.store.commit(storedKeyOf(key), token, retentionMs, occurrence, key.fingerprint);
  }

  async release(claims: readonly Claim[]): Promise<void> {
    this.#assertOpen();
    this.giveBack(claimedOf(claims));
  }

  async saveMarkers(changes: readonly MarkerChange[]): Promise<readonly bigint[]> {
    this.#assertOpen();
    return changes.map(({ key, seen }) => this.store.saveMarker(storedKeyOf(key), key.fingerprint, seen));
  }

  async ping(): Promise<void> {
    this.#assertOpen();
  }

  async close(): Promise<void> {
    this.#closed = true;
  }

  protected async reserveDistinct(
    ids: readonly StoredId[],
    leaseMs: number,
    retentionMs: number,
  ): Promise<readonly Claim[]> {
    const held: ClaimedKey[] = [];
    try {
      return ids.map((id) => {
        const claim = this.reserveOne(id, leaseMs, retentionMs);
        if (claim.status === 'claimed') held.push(claim);
        return claim;
      });
    } catch (fault) {
      this.giveBack(held);
      throw fault;
    }
  }

  protected reserveOne(id: StoredId, leaseMs: number, retentionMs: number): Claim {
    const { key, stored } = id;
    const found = this.store.look(stored);
    if (found === 'free') return this.claim(id, leaseMs, retentionMs);
    return found === 'duplicate'
      ? duplicateOf(key, this.store.occurrenceOf(stored), this.store.fingerprintOf(stored))
      : { status: found, key };
  }

  protected claim({ key, stored }: StoredId, leaseMs: number, retentionMs: number): ClaimedKey {
    const token = this.store.hold(stored, leaseMs);
    return { status: 'claimed', key, token, occurrence: this.store.begin(stored, retentionMs) };
  }

  protected giveBack(claims: readonly ClaimedKey[]): void {
    for (const claim of claims) this.store.release(storedKeyOf(claim.key), claim.token);
  }

  #assertOpen(): void {
    if (this.#closed) throw new Fault('unavailable', 'the deduplicator is closed');
  }
}

export interface Pending {
  readonly token: string;
  readonly leaseMs: number;
  /** On the monotonic clock. */
  readonly sinceMs: number;
}

export interface Committed {
  readonly token: string;
  /** A value that is not positive means forever. */
  readonly retentionMs: number;
  readonly occurrence: number;
  readonly fingerprint?: bigint | undefined;
  /** On the wall clock. */
  readonly sinceMs: number;
}

/** The event that an uncommitted id stands for. It outlives claims and the processes that made them. */
export interface Begun {
  readonly occurrence: number;
  /** On the wall clock: a retention after the last claim. */
  readonly endsMs: number;
}

/**
 * What memory deduplicators share, as processes share a table: claims and commits by stored key. Every method is one
 * atomic step, so that a mutant can break a single step.
 */
export class MemoryDedupeStore {
  protected readonly pending = new Map<string, Pending>();
  protected readonly committed = new Map<string, Committed>();
  protected readonly begun = new Map<string, Begun>();
  readonly #clock: Clock;
  readonly #random: Random;

  constructor(options: { readonly clock: Clock; readonly random: Random }) {
    this.#clock = options.clock;
    this.#random = options.random;
  }

  /** What a reserve finds now. */
  look(stored: string): 'free' | 'duplicate' | 'in_flight' {
    const claim = this.pending.get(stored);
    if (claim && this.holds(claim)) return 'in_flight';
    const commit = this.committed.get(stored);
    return commit && this.remembers(commit) ? 'duplicate' : 'free';
  }

  /** Replaces a lapsed claim, if there is one, and returns the token of the new one. */
  hold(stored: string, leaseMs: number): string {
    const token = Buffer.from(this.#random.bytes(16)).toString('hex');
    this.pending.set(stored, { token, leaseMs, sinceMs: this.#clock.monotonic() });
    return token;
  }

  /** The occurrence of a key that is being claimed: the one that was begun and not committed, otherwise a new one. */
  begin(stored: string, retentionMs: number): number {
    const nowMs = this.#clock.now();
    const last = this.begun.get(stored);
    const occurrence = last && nowMs < last.endsMs ? last.occurrence : occurrenceAt(nowMs, retentionMs);
    this.begun.set(stored, { occurrence, endsMs: nowMs + retentionMs });
    return occurrence;
  }

  /** Returns the occurrence of a committed key. */
  occurrenceOf(stored: string): number {
    return this.committed.get(stored)?.occurrence ?? 0;
  }

  /** Returns the fingerprint of a committed key. */
  fingerprintOf(stored: string): bigint | undefined {
    return this.committed.get(stored)?.fingerprint;
  }

  commit(stored: string, token: string, retentionMs: number, occurrence = 0, fingerprint?: bigint): void {
    this.committed.set(stored, { token, retentionMs, occurrence, fingerprint, sinceMs: this.#clock.now() });
    this.begun.delete(stored);
    this.#dropOwn(stored, token);
  }

  saveMarker(stored: string, value: bigint, seen: bigint | undefined): bigint {
    const saved = this.committed.get(stored)?.fingerprint;
    if (saved !== undefined && saved !== seen) return saved;
    this.commit(stored, '0', 0, 0, value);
    return value;
  }

  release(stored: string, token: string): void {
    this.#dropOwn(stored, token);
  }

  /** What happens when the only process dies and claims are in its memory: every lease lapses at once. */
  forgetClaims(): void {
    this.pending.clear();
  }

  protected holds(claim: Pending): boolean {
    return this.#clock.monotonic() - claim.sinceMs < claim.leaseMs;
  }

  protected remembers(commit: Committed): boolean {
    return commit.retentionMs <= 0 || this.#clock.now() - commit.sinceMs < commit.retentionMs;
  }

  #dropOwn(stored: string, token: string): void {
    if (this.pending.get(stored)?.token === token) this.pending.delete(stored);
  }
}
