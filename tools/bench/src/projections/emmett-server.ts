// Emmett on Postgres behind a bare HTTP server. A POST appends its lines, and responds when their orders are stored.
//
//   MODE=docs   as its manual advises: a stream for each order, and the inline Pongo projection. The events that a
//               request has of one order are one append, and eight appends run at a time.
//   MODE=batch  a request is one append to one stream, and a hand-written inline projection reads and writes all its
//               orders with two statements.
import { createServer, type IncomingMessage } from 'node:http';
import { createRequire } from 'node:module';
import { text } from 'node:stream/consumers';
import type { Pool } from 'pg';
import { fold, type OrderEvent, type OrderState } from './order-module.ts';

interface EmmettEvent {
  readonly type: string;
  readonly data: OrderEvent;
}

const { DATABASE_URL, MODE, PACKAGE, PORT } = process.env;
const require = createRequire(PACKAGE!);
const { getPostgreSQLEventStore, pongoSingleStreamProjection, postgreSQLProjection } = require(PACKAGE!);
const pool: Pool = new (require('pg').Pool)({ connectionString: DATABASE_URL });

const APPENDS_AT_A_TIME = 8;
const canHandle = ['placed', 'added', 'paid', 'shipped', 'cancelled'];

/** Amounts are texts here, because Emmett reads JSON numbers as doubles. */
function evolve(state: OrderState | null, event: EmmettEvent): OrderState | null {
  const next = fold(state, event);
  return next && { ...next, cents: String(next.cents) };
}

const READ = 'SELECT _id, data FROM orders WHERE _id = ANY($1) FOR UPDATE';
const WRITE = `INSERT INTO orders SELECT * FROM unnest($1::text[], $2::jsonb[])
  ON CONFLICT (_id) DO UPDATE SET data = excluded.data`;

async function handle(events: EmmettEvent[], { connection }: { connection: { client: Pool } }): Promise<void> {
  const { rows } = await connection.client.query(READ, [[...new Set(events.map(({ data }) => data.order))]]);
  const states = new Map<string, OrderState | null>(rows.map(({ _id, data }) => [_id, data]));
  for (const event of events) states.set(event.data.order, evolve(states.get(event.data.order) ?? null, event));
  const texts = [...states.values()].map((state) => JSON.stringify(state));
  await connection.client.query(WRITE, [[...states.keys()], texts]);
}

async function prepareProjection(): Promise<unknown> {
  if (MODE === 'batch') {
    await pool.query('CREATE TABLE orders (_id text PRIMARY KEY, data jsonb)');
    return postgreSQLProjection({ name: 'orders', canHandle, handle });
  }
  await require('@event-driven-io/pongo').pongoClient(DATABASE_URL).db().collection('orders').createCollection();
  const collectionOptions = { schema: { autoMigration: 'None' } };
  return pongoSingleStreamProjection({ collectionName: 'orders', canHandle, evolve, collectionOptions });
}

const projections = require('@event-driven-io/emmett').projections.inline([await prepareProjection()]);
const store = getPostgreSQLEventStore(DATABASE_URL, { projections });
await store.schema.migrate();

async function append(lines: string): Promise<number> {
  const records = lines.split('\n').map((line) => JSON.parse(line) as OrderEvent);
  const events = records.map((data): EmmettEvent => ({ type: data.type, data }));
  const streams = Map.groupBy(events, ({ data }) => (MODE === 'batch' ? 'orders' : data.order)).entries();
  const appendRest = async (): Promise<void> => {
    for (const [stream, ofStream] of streams) await store.appendToStream(stream, ofStream);
  };
  await Promise.all(Array.from({ length: APPENDS_AT_A_TIME }, appendRest));
  return events.length;
}

async function respond(request: IncomingMessage): Promise<unknown> {
  if (request.method === 'POST') return { succeeded: await append(await text(request)) };
  const [, route, id] = request.url!.split('/');
  if (route !== 'orders') return {};
  if (id === undefined) return (await pool.query('SELECT _id, data FROM orders')).rows;
  return (await pool.query('SELECT data FROM orders WHERE _id = $1', [id])).rows[0].data;
}

/** Pongo makes the driver read some numbers as bigints. */
const withDigits = (_name: string, value: unknown): unknown => (typeof value === 'bigint' ? String(value) : value);

// A failure ends the process, and so the benchmark.
const server = createServer((request, response) => {
  void respond(request).then((body) => response.end(JSON.stringify(body, withDigits)));
});
server.listen(Number(PORT), '127.0.0.1');
