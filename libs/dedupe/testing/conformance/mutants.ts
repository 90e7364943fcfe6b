import { createHash } from 'node:crypto';
import { Fault } from '@tidemark/kernel';
import { ManualTime, SeededRandom } from '@tidemark/kernel/testing';
import { type Committed, MemoryDedupeStore, MemoryDeduplicator, type Pending } from '../memory.ts';
import { type Claim, type DedupeKey, type Deduplicator, type StoredId, storedKeyOf } from '../../port.ts';
import type { DedupeHarness } from './harness.ts';

/** A mutant replaces the store or the client of the memory model. */
interface MemoryParts {
  readonly Store: new (...options: ConstructorParameters<typeof MemoryDedupeStore>) => MemoryDedupeStore;
  readonly connect: (store: MemoryDedupeStore) => Deduplicator;
}

const soundParts: MemoryParts = {
  Store: MemoryDedupeStore,
  connect: (store) => new MemoryDeduplicator(store),
};

export function memoryHarness({ Store, connect }: MemoryParts = soundParts): DedupeHarness {
  const time = new ManualTime();
  const store = new Store({ clock: time, random: new SeededRandom(7) });
  return {
    manifest: { sharedAcrossProcesses: true, expiryRoundsUpMs: 0 },
    time,
    open: async () => connect(store),
    breakNextReserve: () => failSecondLook(store),
  };
}

function failSecondLook(store: MemoryDedupeStore): void {
  const look = store.look;
  let looks = 0;
  store.look = (stored) => {
    if (++looks < 2) return look.call(store, stored);
    store.look = look;
    throw new Fault('unavailable', 'the test makes this call fail');
  };
}

const IDS_REMEMBERED_MAX = 5_000;

type Commit = Parameters<MemoryDedupeStore['commit']>;

/** One broken step of the store each. */
const storeMutants: Readonly<Record<string, MemoryParts>> = {
  releaseIgnoresToken: withStore(
    class extends MemoryDedupeStore {
      override release(stored: string): void {
        this.pending.delete(stored);
      }
    },
  ),
  releaseUndoesCommit: withStore(
    class extends MemoryDedupeStore {
      override release(stored: string, token: string): void {
        if (this.committed.get(stored)?.token === token) this.committed.delete(stored);
        super.release(stored, token);
      }
    },
  ),
  commitFencedByToken: withStore(
    class extends MemoryDedupeStore {
      override commit(...[stored, token, ...terms]: Commit): void {
        if (this.pending.get(stored)?.token === token) super.commit(stored, token, ...terms);
      }
    },
  ),
  refusesRepeatedCommit: withStore(
    class extends MemoryDedupeStore {
      override commit(...[stored, token, ...terms]: Commit): void {
        if (this.committed.get(stored)?.token === token) throw new Fault('conflict', 'already committed');
        super.commit(stored, token, ...terms);
      }
    },
  ),
  forgetsFingerprints: withStore(
    class extends MemoryDedupeStore {
      override fingerprintOf(): undefined {}
    },
  ),
  overwritesMarkers: withStore(
    class extends MemoryDedupeStore {
      override saveMarker(stored: string, value: bigint): bigint {
        return super.saveMarker(stored, value, this.fingerprintOf(stored));
      }
    },
  ),
  keepsBegunOccurrence: withStore(
    class extends MemoryDedupeStore {
      override commit(...[stored, token, retentionMs, occurrence, fingerprint]: Commit): void {
        super.commit(stored, token, retentionMs, this.begun.get(stored)?.occurrence ?? occurrence, fingerprint);
      }
    },
  ),
  forgetsByCount: withStore(
    class extends MemoryDedupeStore {
      override commit(...commit: Commit): void {
        super.commit(...commit);
        const [oldest] = this.committed.keys();
        if (this.committed.size > IDS_REMEMBERED_MAX) this.committed.delete(oldest!);
      }
    },
  ),
  leaseEndsEarly: withStore(holding((claim) => ({ ...claim, leaseMs: claim.leaseMs - 1 }))),
  leaseEndsLate: withStore(holding((claim) => ({ ...claim, leaseMs: claim.leaseMs + 1 }))),
  retentionEndsEarly: withStore(remembering((commit) => commit.retentionMs - 1)),
  retentionEndsLate: withStore(remembering((commit) => commit.retentionMs + 1)),
  retentionZeroEnds: withStore(
    class extends MemoryDedupeStore {
      protected override remembers(commit: Committed): boolean {
        return commit.retentionMs > 0 && super.remembers(commit);
      }
    },
  ),
  lastRetentionForAll: withStore(
    class extends MemoryDedupeStore {
      #lastMs = 0;
      override commit(...commit: Commit): void {
        this.#lastMs = commit[2];
        super.commit(...commit);
      }
      protected override remembers(commit: Committed): boolean {
        return super.remembers({ ...commit, retentionMs: this.#lastMs });
      }
    },
  ),
  sameEventForEver: withStore(
    class extends MemoryDedupeStore {
      override begin(): number {
        return 1;
      }
    },
  ),
  anotherEventByClaim: withStore(
    class extends MemoryDedupeStore {
      override begin(stored: string, retentionMs: number): number {
        this.begun.delete(stored);
        return super.begin(stored, retentionMs);
      }
    },
  ),
  uncommittedEventNeverEnds: withStore(
    class extends MemoryDedupeStore {
      override begin(stored: string, retentionMs: number): number {
        return this.begun.get(stored)?.occurrence ?? super.begin(stored, retentionMs);
      }
    },
  ),
  commitForgetsItsEvent: withStore(
    class extends MemoryDedupeStore {
      override occurrenceOf(): number {
        return 0;
      }
    },
  ),
};

function withStore(Store: MemoryParts['Store']): MemoryParts {
  return { ...soundParts, Store };
}

function holding(instead: (claim: Pending) => Pending): MemoryParts['Store'] {
  return class extends MemoryDedupeStore {
    protected override holds(claim: Pending): boolean {
      return super.holds(instead(claim));
    }
  };
}

function remembering(finiteMs: (commit: Committed) => number): MemoryParts['Store'] {
  return class extends MemoryDedupeStore {
    protected override remembers(commit: Committed): boolean {
      return super.remembers(commit.retentionMs > 0 ? { ...commit, retentionMs: finiteMs(commit) } : commit);
    }
  };
}

const CHUNK = 256;

type Reserve = Parameters<Deduplicator['reserve']>;
type ReserveDistinct = [ids: readonly StoredId[], leaseMs: number, retentionMs: number];

/** One broken call of the client each. */
const clientMutants: Readonly<Record<string, MemoryParts>> = {
  checksThenMarks: withClient(
    class extends MemoryDeduplicator {
      protected override async reserveDistinct(...[ids, ...terms]: ReserveDistinct): Promise<readonly Claim[]> {
        const found = ids.map(({ stored }) => this.store.look(stored));
        await undefined;
        return ids.map((id, i) => (found[i] === 'free' ? this.claim(id, ...terms) : this.reserveOne(id, ...terms)));
      }
    },
  ),
  chunksOutOfOrder: withClient(
    class extends MemoryDeduplicator {
      protected override async reserveDistinct(...[ids, ...terms]: ReserveDistinct): Promise<readonly Claim[]> {
        const first = await super.reserveDistinct(ids.slice(0, CHUNK), ...terms);
        return [...(await super.reserveDistinct(ids.slice(CHUNK), ...terms)), ...first];
      }
    },
  ),
  keepsClaimsOfFailedReserve: withClient(
    class extends MemoryDeduplicator {
      protected override async reserveDistinct(...[ids, ...terms]: ReserveDistinct): Promise<readonly Claim[]> {
        return ids.map((id) => this.reserveOne(id, ...terms));
      }
    },
  ),
  repeatGetsFirstAnswer: withClient(
    class extends MemoryDeduplicator {
      override async reserve(...[keys, ...terms]: Reserve): Promise<readonly Claim[]> {
        const claims = await super.reserve(keys, ...terms);
        const firsts = new Map<string, Claim>();
        for (const claim of claims.toReversed()) firsts.set(storedKeyOf(claim.key), claim);
        return keys.map((key) => firsts.get(storedKeyOf(key))!);
      }
    },
  ),
  leaseZeroLapses: withClient(
    class extends MemoryDeduplicator {
      override reserve(...[keys, leaseMs, retentionMs]: Reserve): Promise<readonly Claim[]> {
        return super.reserve(keys, Math.max(leaseMs, 1), retentionMs);
      }
    },
  ),
  refusesEmptyCalls: withClient(
    class extends MemoryDeduplicator {
      override async reserve(...[keys, ...terms]: Reserve): Promise<readonly Claim[]> {
        if (keys.length === 0) throw new Fault('invalid', 'no keys');
        return super.reserve(keys, ...terms);
      }
    },
  ),
  commitsEveryStatus: withClient(
    class extends MemoryDeduplicator {
      override commit(claims: readonly Claim[], retentionMs: number): Promise<void> {
        return super.commit(
          claims.map((claim) => ({ token: '', ...claim, status: 'claimed' })),
          retentionMs,
        );
      }
    },
  ),
  joinedCommitsLoseAllButOne: withClient(
    class extends MemoryDeduplicator {
      #last = 0;
      override async commit(claims: readonly Claim[], retentionMs: number): Promise<void> {
        const mine = ++this.#last;
        await undefined;
        if (mine === this.#last) await super.commit(claims, retentionMs);
      }
    },
  ),
  releaseDoesNothing: withClient(
    class extends MemoryDeduplicator {
      override async release(): Promise<void> {
        await this.ping();
      }
    },
  ),
  answersAfterClose: withClient(
    class extends MemoryDeduplicator {
      override async close(): Promise<void> {}
    },
  ),
  closeForgets: {
    Store: MemoryDedupeStore,
    connect: (store) => {
      const client = new MemoryDeduplicator(store);
      const close = client.close.bind(client);
      client.close = () => {
        store.look = () => 'free';
        return close();
      };
      return client;
    },
  },
  clientsKeepTheirClaims: withClient(
    class extends MemoryDeduplicator {
      readonly #claimed = new Set<string>();
      protected override reserveOne(id: StoredId, leaseMs: number, retentionMs: number): Claim {
        const foreign = this.store.look(id.stored) === 'in_flight' && !this.#claimed.has(id.stored);
        this.#claimed.add(id.stored);
        return foreign ? this.claim(id, leaseMs, retentionMs) : super.reserveOne(id, leaseMs, retentionMs);
      }
    },
  ),
};

function withClient(Client: typeof MemoryDeduplicator): MemoryParts {
  return { ...soundParts, connect: (store) => new Client(store) };
}

/** Different keys that are stored as one. */
const keyMutants: Readonly<Record<string, MemoryParts>> = {
  tablesShareIds: rekeyed((key) => (/^[a-z]+$/.test(key.table) ? { ...key, table: 'any' } : key)),
  tenantsShareIds: rekeyed((key) => ({ ...key, tenant: '0' })),
  keyPartsRunTogether: rekeyed(({ tenant, table, id }) => ({ tenant: '0', table: '', id: tenant + table + id })),
  cleansTableNames: rekeyed((key) => ({ ...key, table: key.table.replaceAll(/[^a-z]/g, '_') })),
  trimsIds: rekeyed((key) => ({ ...key, id: key.id.trim() })),
  cutsLongIds: rekeyed((key) => ({ ...key, id: key.id.slice(0, 1024) })),
  hashesCollideWithIds: rekeyed((key) => (key.id.length > 1024 ? { ...key, id: sha256(key.id) } : key)),
};

/** A correct model that is asked for other keys. */
function rekeyed(otherKey: (key: DedupeKey) => DedupeKey): MemoryParts {
  return { ...soundParts, connect: (store) => rekey(soundParts.connect(store), otherKey) };
}

function rekey(inner: Deduplicator, otherKey: (key: DedupeKey) => DedupeKey): Deduplicator {
  const other = (claims: readonly Claim[]) => claims.map((claim) => ({ ...claim, key: otherKey(claim.key) }));
  return {
    reserve: async (keys, ...terms) => {
      const claims = await inner.reserve(keys.map(otherKey), ...terms);
      return claims.map((claim, i) => ({ ...claim, key: keys[i]! }));
    },
    commit: (claims, retentionMs) => inner.commit(other(claims), retentionMs),
    release: (claims) => inner.release(other(claims)),
    saveMarkers: (changes) =>
      inner.saveMarkers(changes.map(({ key, seen }) => ({ key: { ...key, ...otherKey(key) }, seen }))),
    ping: () => inner.ping(),
    close: () => inner.close(),
  };
}

function sha256(text: string): string {
  return createHash('sha256').update(text).digest('hex');
}

/** Memory models with one deliberate defect each. A mutant fails exactly the cases that name it. */
export const dedupeMutants: Readonly<Record<string, MemoryParts>> = {
  ...storeMutants,
  ...clientMutants,
  ...keyMutants,
};
