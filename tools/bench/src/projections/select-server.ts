// The least that the read of a state costs: one SELECT behind HTTP. A POST stores a JSON object of states by their ids.
import { createServer, type IncomingMessage } from 'node:http';
import { text } from 'node:stream/consumers';
import pg from 'pg';

const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL, idleTimeoutMillis: 0 });
await pool.query('CREATE TABLE states (id text PRIMARY KEY, state jsonb NOT NULL)');

async function respond(request: IncomingMessage): Promise<unknown> {
  if (request.method === 'POST') {
    await pool.query('INSERT INTO states SELECT * FROM jsonb_each($1)', [await text(request)]);
    return null;
  }
  const { rows } = await pool.query('SELECT state FROM states WHERE id = $1', [request.url?.slice(1)]);
  return rows[0]?.state ?? null;
}

const server = createServer(async (request, response) => response.end(JSON.stringify(await respond(request))));
server.listen(Number(process.env.PORT), '127.0.0.1');
