// The least that the job costs: a server that stores posted events in one synced table with a unique id, and answers.
// Requests that arrive during a transaction share the next one. With DATABASE_URL the table is in Postgres. With
// TOTAL the same transaction adds each new event to the total of its day and customer.
import { mkdirSync } from 'node:fs';
import { createServer, type IncomingMessage } from 'node:http';
import { setImmediate as nextTurn } from 'node:timers/promises';
import Sqlite from 'better-sqlite3';
import pg from 'pg';

interface Table {
  /** Resolves when they are on disk. */
  insert(events: readonly string[]): Promise<unknown>;
  /** The next rows, in the order in which they were stored. */
  page(after: number): Promise<{ seq: number; body: string }[]>;
  totals(): Promise<unknown[]>;
}

const PAGE = 'SELECT seq, body FROM events WHERE seq > $1 ORDER BY seq LIMIT 10000';
const TOTALS = 'CREATE TABLE totals (day text, customer text, count bigint, cents bigint, PRIMARY KEY (day, customer))';
const BY_CUSTOMER = 'SELECT customer, sum(count) AS count, sum(cents) AS cents FROM totals GROUP BY 1';
/** The checkpoints of Tidemark's log: 16 MiB, and 64 MiB for batches. */
const CHECKPOINT_PAGES = { usual: 4000, batches: 16_000 };
const BATCH_EVENTS_MIN = 1000;

const parse = (event: string) =>
  JSON.parse(event) as { event_id: string; customer: string; amount: number; at: string };
const dayOf = (time: string): string => time.slice(0, 10);

function sqliteTable(): Table {
  mkdirSync('data');
  const db = new Sqlite('data/events.sqlite');
  db.pragma('journal_mode = WAL');
  db.pragma('synchronous = FULL');
  db.pragma(`wal_autocheckpoint = ${CHECKPOINT_PAGES.usual}`);
  db.exec('CREATE TABLE events (seq INTEGER PRIMARY KEY, id TEXT NOT NULL UNIQUE, body TEXT NOT NULL)');
  db.exec(`${TOTALS} WITHOUT ROWID`);
  const add = db.prepare(
    'INSERT INTO totals VALUES (?, ?, 1, ?) ON CONFLICT DO UPDATE SET count = count + 1, cents = cents + excluded.cents',
  );
  const insert = db.prepare('INSERT INTO events (id, body) VALUES (?, ?) ON CONFLICT DO NOTHING');
  const page = db.prepare<[number], { seq: number; body: string }>(PAGE.replace('$1', '?'));
  const insertAll = db.transaction((events: readonly string[]) => {
    for (const event of events) {
      const { event_id: id, customer, amount, at } = parse(event);
      if (insert.run(id, event).changes > 0 && TOTAL) add.run(dayOf(at), customer, Math.round(100 * amount));
    }
  });
  const waiting: (readonly string[])[] = [];
  let committed: Promise<void> | undefined;
  const commit = () => {
    committed = undefined;
    const events = waiting.splice(0).flat();
    if (events.length >= BATCH_EVENTS_MIN) db.pragma(`wal_autocheckpoint = ${CHECKPOINT_PAGES.batches}`);
    insertAll(events);
  };
  return {
    insert(events) {
      waiting.push(events);
      return (committed ??= nextTurn().then(commit));
    },
    page: async (after) => page.all(after),
    totals: async () => db.prepare(BY_CUSTOMER).all(),
  };
}

async function postgresTable(connectionString: string): Promise<Table> {
  const pool = new pg.Pool({ connectionString, max: 16, idleTimeoutMillis: 0 });
  await pool.query('CREATE TABLE events (seq serial PRIMARY KEY, id text NOT NULL UNIQUE, body text NOT NULL)');
  const text = 'INSERT INTO events (id, body) SELECT * FROM unnest($1::text[], $2::text[]) ON CONFLICT DO NOTHING';
  await pool.query(TOTALS);
  // IS TRUE makes the planner hash the new ids, and the order avoids deadlocks.
  const withTotal = `WITH new AS (${text} RETURNING id)
    INSERT INTO totals SELECT day, customer, count(*), sum(cents)
    FROM unnest($1::text[], $3::text[], $4::bigint[], $5::text[]) AS given (id, customer, cents, day)
    WHERE (id IN (SELECT id FROM new)) IS TRUE GROUP BY 1, 2 ORDER BY 1, 2
    ON CONFLICT (day, customer) DO UPDATE SET count = totals.count + excluded.count, cents = totals.cents + excluded.cents`;
  return {
    insert(events) {
      const all = events.map(parse);
      const values: unknown[] = [all.map((one) => one.event_id), events];
      if (TOTAL)
        values.push(
          all.map((one) => one.customer),
          all.map((one) => Math.round(100 * one.amount)),
          all.map((one) => dayOf(one.at)),
        );
      return pool.query({ name: 'insert', text: TOTAL ? withTotal : text, values });
    },
    totals: async () => (await pool.query(BY_CUSTOMER)).rows,
    page: async (after) => (await pool.query(PAGE, [after])).rows,
  };
}

async function answer(request: IncomingMessage): Promise<unknown> {
  if (request.url === '/totals') return table.totals();
  if (request.method === 'GET') return table.page(Number(request.url?.split('after=')[1] ?? 0));
  const events = Buffer.concat(await request.toArray())
    .toString()
    .split('\n');
  await table.insert(events);
  return events.length === 1 ? { ok: true } : { succeeded: events.length };
}

const { DATABASE_URL, PORT, TOTAL } = process.env;
const table = DATABASE_URL === undefined ? sqliteTable() : await postgresTable(DATABASE_URL);
const server = createServer(async (request, response) => response.end(JSON.stringify(await answer(request))));
server.listen(Number(PORT), '127.0.0.1');
