import type { KeyedRows } from '@tidemark/driver/postgres';
import { type DedupeKey, storedKeyOf } from '../port.ts';
import { idKey } from './id-key.ts';
import { type StoreParts, claimWithoutRow } from './reserve.ts';
import { insertIds } from './statements.ts';

/** Ids as a reserve and a commit forever leave them, so that every build reads them as duplicates. */
export function committedIds(parts: StoreParts, hasFingerprints: boolean): KeyedRows<DedupeKey> {
  return {
    keyOf: (key) => idKey({ key, stored: storedKeyOf(key) }),
    // The values are sent as the text of an array, because the driver is much slower with an array of bigints.
    valuesOf: (keys) => [claimWithoutRow(parts), `{${keys.map(({ fingerprint }) => fingerprint ?? 'NULL').join()}}`],
    valuesCount: 2,
    selectKnown: (keys) => `SELECT key FROM dedupe_ids WHERE key = ANY($${keys}::uuid[])`,
    insert: (keys) => insertIds(hasFingerprints, `$${keys}`, `$${keys + 1}`, `$${keys + 2}`),
  };
}
