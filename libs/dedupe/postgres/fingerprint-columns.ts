import { type PostgresConnection, changeIfPossible } from '@tidemark/driver/postgres';
import { SCHEMA } from './schema.ts';

const HAS_COLUMNS = `SELECT FROM pg_attribute WHERE attrelid = 'dedupe_ids'::regclass AND attname = 'fingerprint'`;
const ADD_COLUMNS = `ALTER TABLE dedupe_ids ADD COLUMN fingerprint bigint, ADD COLUMN fingerprint_claim bigint`;

/**
 * Adds the columns of fingerprints, and tells whether they are there. They are no new format: a build that does not
 * know them leaves them as they are when it gives an id to another claim, so a fingerprint counts only while its
 * `fingerprint_claim` is the `claim` of the row.
 */
export async function addFingerprintColumns(
  connection: PostgresConnection,
  warn: (message: string) => void,
): Promise<boolean> {
  const fix = await changeIfPossible(connection, SCHEMA.lockClass, HAS_COLUMNS, ADD_COLUMNS, 'ingest');
  if (fix !== null)
    warn(`duplicates cannot be compared with the stored record, since dedupe_ids lacks two columns: ${fix}`);
  return fix === null;
}
