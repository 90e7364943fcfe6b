import { unescapeToken } from '@tidemark/wire';
import type { DedupeKey, Deduplicator } from './port.ts';

/** A committed id whose retention has not ended. Its key has the fingerprint, if that is known. */
export interface KnownId {
  readonly key: DedupeKey;
  readonly occurrence: number;
  /** The end of the id's retention on the wall clock, or null if it never ends. */
  readonly endsMs: number | null;
}

/**
 * How ids leave a store and enter another one, while no ingest service uses either. Throws the same faults as
 * Deduplicator.
 */
export type IdTransfer = ListedIds | HashedIds;

export interface MovableDeduplicator extends Deduplicator {
  readonly transfer: IdTransfer;
}

interface IdTarget {
  /** Commits the ids as they are given, each of which comes once. Durable and idempotent. */
  remember(ids: readonly KnownId[]): Promise<void>;
}

export interface ListedIds extends IdTarget {
  readonly kind: 'listed';
  /** All known ids, page by page. Null stands for an id that is so long that only its hash is stored. */
  list(): AsyncIterable<readonly (KnownId | null)[]>;
}

/** A store that has only hashes, so the caller has to know what to ask for. */
export interface HashedIds extends IdTarget {
  readonly kind: 'hashed';
  /** Leaves out the keys of MARKER_TABLE. */
  count(): Promise<number>;
  /** Returns what is known of each key, or null for a key that is unknown. */
  find(keys: readonly DedupeKey[]): Promise<readonly (KnownId | null)[]>;
}

/** The inverse of `storedKeyOf`; null for the hash of a long id. */
export function parseStoredKey(stored: string): DedupeKey | null {
  const [names = '', erasures = '0'] = stored.split('@');
  const [tenant, table, id] = names.split('/').map(unescapeToken);
  if (typeof tenant !== 'string' || typeof table !== 'string' || typeof id !== 'string') return null;
  return { tenant, table, id, erasures: BigInt(erasures) };
}

export function knownId(
  key: DedupeKey,
  fingerprint: bigint | undefined,
  occurrence: number,
  endsMs: number | null,
): KnownId {
  return { key: fingerprint === undefined ? key : { ...key, fingerprint }, occurrence, endsMs };
}
