// A consumer marks a table whose import may have left it wrong, so that invoices fail. Consumers outlast an erasure.
import { type Api, streamRoute } from '../kit/api.ts';
import { complain } from '../kit/terminal.ts';

const FROM_HEAD = { body: '{"from":"head"}', headers: { 'content-type': 'application/json' } };

export async function hasMarker(relay: Api, stream: string, marker: string): Promise<boolean> {
  const response = await relay.send('GET', routeOf(stream, marker));
  if (response.status !== 200 && response.status !== 404) throw relay.refusal(response);
  return response.status === 200;
}

/**
 * Is idempotent. Warns and returns false if no consumer may be created, because an import can succeed without: it may
 * need no `admin`, and the relay's Postgres role may be unable to create the tables of consumers.
 */
export async function createMarker(relay: Api, stream: string, marker: string): Promise<boolean> {
  const response = await relay.send('PUT', routeOf(stream, marker), FROM_HEAD);
  if (response.status < 300) return true;
  const refusal = relay.refusal(response);
  if (response.status !== 403 && response.status !== 409) throw refusal;
  complain(
    'warning: bill nothing until an import has succeeded; invoices cannot notice this one, because the consumer ' +
      `${marker} was not created: ${refusal.message}`,
  );
  return false;
}

/** Like `createMarker`, but returns false for any refusal, and prints nothing. */
export async function putMarker(relay: Api, stream: string, marker: string): Promise<boolean> {
  const response = await relay.send('PUT', routeOf(stream, marker), FROM_HEAD);
  return response.status < 300;
}

/** Needs `admin` only if the table has the marker. */
export async function removeMarker(relay: Api, stream: string, marker: string): Promise<void> {
  if (await hasMarker(relay, stream, marker)) await relay.request('DELETE', routeOf(stream, marker));
}

const routeOf = (stream: string, marker: string): string => `${streamRoute(stream)}/consumers/${marker}`;
