import { type DatabaseOptions, openPostgres, type PostgresUse, uuidArray } from '@tidemark/driver/postgres';
import { STRANDING_MARKER, storedKeyOf } from '../port.ts';
import { idKey } from './id-key.ts';

const USE: PostgresUse = { caFileSetting: 'RELAY_PG_CA_FILE', needsUtf8: false, writes: false, publicFaults: [] };

const MAY_READ = `
  SELECT true FROM pg_attribute
  WHERE attrelid = to_regclass('dedupe_ids') AND attname = 'fingerprint' AND has_table_privilege(attrelid, 'SELECT')`;
const READ = 'SELECT fingerprint FROM dedupe_ids WHERE key = ANY($1::uuid[])';

/** Lets a relay read STRANDING_MARKER without creating anything. Returns 0 if its role sees no such marker. */
export function readStranding(options: DatabaseOptions): Promise<bigint> {
  return openPostgres(options, USE, async (connection) => {
    const values = [uuidArray([idKey({ key: STRANDING_MARKER, stored: storedKeyOf(STRANDING_MARKER) })])];
    const tables = await connection.read({ text: MAY_READ, values: [] });
    const rows = tables.length === 0 ? [] : await connection.read<[bigint | null]>({ text: READ, values });
    await connection.close();
    return rows[0]?.[0] ?? 0n;
  });
}
