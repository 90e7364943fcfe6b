/** What ingest needs to share the event loop between its windows and new requests. */
import { subscribe } from 'node:diagnostics_channel';
import type { Sleeper } from '@tidemark/kernel';

/** A probe needs the rest of this turn of the event loop, one to accept its connection, and one to read its request. */
const TURNS_OF_A_PROBE = 3;

let connections = 0;
subscribe('net.server.socket', () => connections++);

export const acceptedConnections = (): number => connections;

export async function serveOthers(sleeper: Sleeper): Promise<void> {
  for (let turn = 0; turn < TURNS_OF_A_PROBE; turn++) await sleeper.sleep(0);
}
