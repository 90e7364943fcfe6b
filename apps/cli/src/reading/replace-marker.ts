// A consumer marks a table while `--replace` is unfinished, so that invoices fail. Consumers outlast an erasure.
import { REPLACE_MARKER } from '@tidemark/kernel/texts';
import { type Api, streamRoute } from '../kit/api.ts';
import { complain } from '../kit/terminal.ts';

export async function hasReplaceMarker(relay: Api, stream: string): Promise<boolean> {
  const response = await relay.send('GET', markerRoute(stream));
  if (response.status !== 200 && response.status !== 404) throw relay.refusal(response);
  return response.status === 200;
}

/**
 * Is idempotent. Warns and returns false if no consumer may be created, because a replacement can succeed without: an
 * unused table needs no `admin`, and the relay's Postgres role may be unable to create the tables of consumers.
 */
export async function createReplaceMarker(relay: Api, stream: string): Promise<boolean> {
  const request = { body: '{"from":"head"}', headers: { 'content-type': 'application/json' } };
  const response = await relay.send('PUT', markerRoute(stream), request);
  if (response.status < 300) return true;
  const refusal = relay.refusal(response);
  if (response.status !== 403 && response.status !== 409) throw refusal;
  complain(
    'warning: bill nothing until this command has succeeded; invoices cannot notice it, because the consumer ' +
      `${REPLACE_MARKER} was not created: ${refusal.message}`,
  );
  return false;
}

export async function removeReplaceMarker(relay: Api, stream: string): Promise<void> {
  await relay.request('DELETE', markerRoute(stream));
}

const markerRoute = (stream: string): string => `${streamRoute(stream)}/consumers/${REPLACE_MARKER}`;
