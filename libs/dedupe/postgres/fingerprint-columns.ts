import { type PostgresConnection, changeOnce } from '@tidemark/driver/postgres';
import { asFault } from '@tidemark/kernel';
import { SCHEMA } from './schema.ts';

const HAS_COLUMNS = `SELECT FROM pg_attribute WHERE attrelid = 'dedupe_ids'::regclass AND attname = 'fingerprint'`;
/** Every reserve waits behind this statement, so it must not wait long itself, as for a dump. */
const ADD_COLUMNS = `
  SET LOCAL lock_timeout = 1000;
  ALTER TABLE dedupe_ids ADD COLUMN fingerprint bigint, ADD COLUMN fingerprint_claim bigint`;

/**
 * Adds the columns of fingerprints, and tells whether they are there. They are no new format: a build that does not know
 * them leaves them as they are when it gives an id to another claim, so a fingerprint counts only while its
 * `fingerprint_claim` is the `claim` of the row.
 */
export async function addFingerprintColumns(
  connection: PostgresConnection,
  warn: (message: string) => void,
): Promise<boolean> {
  try {
    await changeOnce(
      connection,
      SCHEMA.lockClass,
      async (client) => (await client.query(HAS_COLUMNS)).rowCount === 1,
      (client) => client.query(ADD_COLUMNS),
    );
    return true;
  } catch (thrown) {
    const { code } = (asFault(thrown).cause ?? {}) as { readonly code?: string };
    const cure = CURES[code ?? ''];
    if (cure === undefined) throw thrown;
    warn(`a repeat cannot be told from another record with its id, since dedupe_ids lacks two columns: ${cure}`);
    return false;
  }
}

const CURES: Readonly<Record<string, string>> = {
  '42501': 'start ingest once with the owner of that table',
  '55P03': 'the table is locked, as by a dump; start ingest again later',
  '25006': 'the database takes no writes; start ingest again when it does',
};
