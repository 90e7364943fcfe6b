import dns from 'node:dns';
import type { LookupFunction } from 'node:net';

const waiting = new Map<string, Parameters<LookupFunction>[2][]>();

/**
 * The `lookup` of the drivers' sockets. Connections to one name share a running lookup. No result is cached, so a name
 * that has moved is followed at once.
 *
 * Node runs two lookups at a time, and keeps those of abandoned connections in its queue. With a lookup for each
 * connection, retries would fill that queue faster than a slow resolver empties it.
 */
export const sharedLookup: LookupFunction = (hostname, options, callback) => {
  const key = JSON.stringify([hostname, options]);
  const joined = waiting.get(key);
  if (joined !== undefined) return void joined.push(callback);
  const callbacks = [callback];
  dns.lookup(hostname, options, (error, address, family) => {
    waiting.delete(key);
    for (const done of callbacks) done(error, address, family);
  });
  waiting.set(key, callbacks);
};
