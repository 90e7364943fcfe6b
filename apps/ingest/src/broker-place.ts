import { hostname } from 'node:os';
import { queuePlace } from '@tidemark/service-kit';
import { queueFolder } from '@tidemark/stores/files';
import type { IngestSettings } from './config.ts';

/**
 * Returns the names under which the id store remembers the broker's queues. NATS has one for the whole list of servers
 * and one for each server, so a changed list is recognised by any address that it keeps.
 */
export function brokerPlaces(settings: IngestSettings): string[] {
  const servers = (settings.NATS_URL ?? '').split(',').filter((url) => url !== '');
  const ofServers = servers.map((NATS_URL) => brokerPlace({ ...settings, NATS_URL }));
  return [...new Set([brokerPlace(settings), ...ofServers])];
}

/** Hosts that share an id store may each have a broker, and their embedded queues may all have the same path. */
function brokerPlace(settings: IngestSettings): string {
  if (settings.INGEST_DEDUPE === 'embedded') return settings.TIDEMARK_BROKER;
  const place = queuePlace(settings, queueFolder(settings));
  return settings.TIDEMARK_BROKER === 'embedded' ? `${place} on ${hostname()}` : place;
}
