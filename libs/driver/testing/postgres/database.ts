import type { PostgresConnection } from '../../postgres/connection.ts';
import type { PostgresUse } from '../../postgres/errors.ts';
import { type DatabaseOptions, openPostgres } from '../../postgres/open.ts';

export const USE: PostgresUse = {
  caFileSetting: 'SPEC_CA_FILE',
  needsUtf8: true,
  writes: true,
  publicFaults: ['too_large', 'invalid'],
};

/** Without TLS, unless the endpoint asks for it. */
export function open(endpoint: string, options: Partial<DatabaseOptions> = {}) {
  const url = new URL(endpoint);
  if (!url.searchParams.has('sslmode')) url.searchParams.set('sslmode', 'disable');
  const opening = { url: url.href, poolMax: 1, acquireTimeoutMs: 10_000, lockTimeoutMs: 1000, warn: () => {} };
  return openPostgres({ ...opening, ...options }, USE, async (connection: PostgresConnection) => connection);
}
