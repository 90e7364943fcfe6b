import type { IgnoresParameter } from '@tidemark/service-kit';
import { SENDER_ROUTES } from './access.ts';

/** Names with which a caller may have meant the tenant, or a check that stores nothing. */
const MISTAKEN = /tenant|dry|valid/i;

/** Senders keep their own parameters: a gateway may add its key to every URL, and a sender drops what gets a 400. */
export const ignoresParameter: IgnoresParameter = (name, { routeOptions: { url = '' }, query }) => {
  if (url === '/v1/ingest') return 'table' in (query as object) && !MISTAKEN.test(name);
  return url === '/v1/health' || SENDER_ROUTES.includes(url);
};
