import { strict as assert } from 'node:assert';
import path from 'node:path';
import * as client from '@tidemark/libs-client/plain';
import type { Server } from '@tidemark/tools-services';
import { Connection } from '../http/connection.ts';
import { getJson, nodeServer, ownServer } from './processes.ts';
import type { Event, SharedClient, System, Writer } from './system.ts';

type Store = 'embedded' | 'postgres';

const root = path.resolve(import.meta.dirname, '../../../..');
const built = new Set<string>();

export async function relay(store: Store): Promise<System> {
  const database = store === 'postgres' ? [await ownServer('postgres')] : [];
  const server = await service('relay', database[0]);
  const read = (stream: number) => pullAll(server.endpoint, `s${stream}`);
  const share = async () => sharing(client.connectRelay({ url: server.endpoint, retry: { attemptsMax: 1 } }));
  return { servers: [...database, server], connect: pusher, share, read };
}

/** Ingest answers when an event is in the queue. A relay moves the queue into the log only for the full read. */
export async function ingest(store: Store): Promise<System> {
  const database = store === 'postgres' ? [await ownServer('postgres')] : [];
  const server = await service('ingest', database[0]);
  const drain = async () => {
    const reader = await service('relay', database[0], server);
    for (
      let waits = 0;
      (await getJson<{ pending: number }>(`${reader.endpoint}/v1/intake?wait=55`)).pending > 0;
      waits++
    )
      assert.ok(waits < 5, 'the relay does not empty the queue');
    return pullAll(reader.endpoint, '0.events').finally(() => reader.stop());
  };
  return { servers: [...database, server], connect: poster, drain };
}

/** Parses a push and answers it, but stores nothing. */
export async function bareFastify(): Promise<System> {
  const server = await nodeServer(path.join(import.meta.dirname, 'fastify-server.ts'), (port) => ({ PORT: `${port}` }));
  return { servers: [server], connect: pusher };
}

/** `beside`: the service whose data folder it shares. */
async function service(app: string, database?: Server, beside?: Server): Promise<Server> {
  if (!built.has(app)) {
    const { bundle } = await import(path.join(root, 'tools/launcher/bundle.mjs'));
    await bundle(`apps/${app}`);
    built.add(app);
  }
  return nodeServer(path.join(root, 'dist/apps', app, 'main.js'), (port) => ({
    [`${app.toUpperCase()}_ADDR`]: `127.0.0.1:${port}`,
    // After the kill, retries wait for the lease of their ids.
    ...(app === 'ingest' && { INGEST_DEDUPE_LEASE_SECS: '10' }),
    ...(database && { TIDEMARK_STORE: 'postgres', DATABASE_URL: database.endpoint }),
    ...(beside && { TIDEMARK_DATA: path.join(beside.folder, 'data') }),
  }));
}

async function pusher(endpoint: string, stream: number): Promise<Writer> {
  const connection = await Connection.open(endpoint);
  return {
    async append({ events }) {
      const { status, body } = await connection.post(`/streams/s${stream}/ops`, `{"ops":[${events.map(opOf).join()}]}`);
      if (status !== 200) throw new Error(`the relay answered ${status}: ${body}`);
    },
    close: () => connection.close(),
  };
}

function sharing(relayClient: client.RelayClient): SharedClient {
  const push = async (stream: string, events: readonly Event[]) => {
    const outcome = await relayClient.push(stream, events.map(newOpOf));
    if (outcome.kind !== 'pushed') throw outcome.error;
  };
  return { writerOf: (stream) => ({ append: ({ events }) => push(`s${stream}`, events) }), close() {} };
}

const newOpOf = (event: Event): client.NewOp => ({
  opId: event.event_id,
  lamport: event.n,
  site: 1,
  targetKind: 'note',
  targetId: String(event.stream),
  field: 'body',
  opType: 'set',
  value: JSON.stringify(event),
});

/** The event is the value of an op, so a relay handles more bytes than its peers. */
const opOf = (event: Event): string =>
  `{"envelope_version":1,"op_id":"${event.event_id}","lamport":${event.n},"site":1,"target_kind":"note","target_id":"${event.stream}",` +
  `"field":"body","op_type":"set","value":${JSON.stringify(JSON.stringify(event))},"author":"","wall_clock":""}`;

async function poster(endpoint: string): Promise<Writer> {
  const connection = await Connection.open(endpoint);
  return {
    async append({ events }) {
      const type = events.length === 1 ? 'application/json' : 'application/x-ndjson';
      const lines = events.map((event) => JSON.stringify(event)).join('\n');
      const { status, body } = await connection.post('/v1/ingest?table=events', lines, type);
      if (status !== 200 || body.includes('"error"')) throw new Error(`ingest answered ${status}: ${body}`);
    },
    close: () => connection.close(),
  };
}

async function pullAll(endpoint: string, stream: string): Promise<Event[]> {
  const events: Event[] = [];
  for (let since = 0; ;) {
    const url = `${endpoint}/streams/${stream}/ops?since=${since}&limit=10000`;
    const { ops, next } = await getJson<{ ops: { value: string }[]; next: number }>(url);
    if (next === since) return events;
    for (const { value } of ops) events.push(JSON.parse(value) as Event);
    since = next;
  }
}
