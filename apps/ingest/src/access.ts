import { readTenant } from '@tidemark/ingest';
import { type Access, type Need, SOME_STREAM, once } from '@tidemark/service-kit';
import { streamName } from '@tidemark/wire';

/** RudderStack appends `/v1/batch` to the address that it is given, and OpenMeter `/api/v1/events`. */
export const SENDER_ROUTES: readonly string[] = ['', '/v1/batch', '/api/v1/events'].map(
  (end) => `/v1/in/:tenant/:table${end}`,
);

/**
 * To post to a table a caller needs the right `insert` on its stream. An invalid tenant needs the right on all
 * tenants; the request is refused later. The list of tables needs the right on at least one stream of the tenant, and
 * shows only the tables that the caller can post to.
 */
export const ingestAccess: Access = ({ method, route, params, query, headers }) => {
  if (['POST', 'OPTIONS'].includes(method) && SENDER_ROUTES.includes(route))
    return toInsert(params['tenant'] ?? '', params['table'] ?? '');
  if (method === 'GET' && ['/v1/scale', '/v1/stats', '/v1/table-files'].includes(route))
    return { action: 'observe', tenant: null, stream: null };
  if (method === 'GET' && route === '/v1/queues/:tenant')
    return { action: 'observe', tenant: params['tenant'] ?? null, stream: null };
  const lists = method === 'GET' && route === '/v1/tables';
  if (!lists && (method !== 'POST' || route !== '/v1/ingest')) return undefined;
  const tenant = readTenant(headers['x-tenant-id']);
  if (typeof tenant !== 'string') return { action: 'insert', tenant: null, stream: null };
  return lists
    ? { action: listedAction(query), tenant, stream: SOME_STREAM }
    : toInsert(tenant, once(query, 'table') ?? '');
};

/** `GET /v1/tables?for=read` lists the tables that the caller can read. */
export const listedAction = (query: Record<string, unknown>): 'read' | 'insert' =>
  query['for'] === 'read' ? 'read' : 'insert';

/** The right that a table needs. */
export const toInsert = (tenant: string, table: string): Need => ({
  action: 'insert',
  tenant,
  stream: streamName(tenant, table),
});
