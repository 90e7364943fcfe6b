// NDJSON bodies of 256 new records through the ingest flow with ids and queue in Postgres, 16 at a time, against one INSERT of the same 256
// records into a table with a unique id for each body.
//   node tools/bench/src/postgres-ingest.ts [--quick]
import { strict as assert } from 'node:assert';
import { randomUUID } from 'node:crypto';
import { startServices } from '@tidemark/tools-services';
import pg from 'pg';
import { BenchIngest } from './ingest/bench-ingest.ts';
import { median } from './measure/median.ts';
import { printJson, printTable } from './measure/report.ts';

const AT_ONCE = 16;
const RECORDS = 256;
const RECORD_BYTES = 250;
const INSERTS = 'INSERT of 256 rows';
const INGEST = 'ingest of 256 records';

const quick = process.argv.includes('--quick');
const roundMs = quick ? 1500 : 5000;
const rounds = quick ? 3 : 7;

const { postgres, stop } = await startServices({ postgres: true });
if (postgres.kind === 'absent') throw new Error(postgres.reason);
const url = `${postgres.endpoint}?sslmode=disable`;
const pool = new pg.Pool({ connectionString: url, max: AT_ONCE });
// The server may stop before the connections of an ended pool are closed.
pool.on('error', () => {});
await pool.query('CREATE TABLE bare (id text PRIMARY KEY, body text NOT NULL)');
const ingest = await BenchIngest.inPostgres(url, AT_ONCE);

let inserted = 0;
const insert = async (): Promise<void> => {
  const ids = Array.from({ length: RECORDS }, () => randomUUID());
  const bodies = ids.map((id) => `{"event_id":"${id}"}`.padEnd(RECORD_BYTES, ' '));
  await pool.query('INSERT INTO bare SELECT * FROM unnest($1::text[], $2::text[])', [ids, bodies]);
  inserted += RECORDS;
};
const ways = new Map<string, () => Promise<void>>([
  [INSERTS, insert],
  [INGEST, () => ingest.batch(RECORDS)],
]);

const times = new Map<string, number[]>([...ways.keys()].map((name) => [name, []]));
for (let round = 0; round < rounds; round++) {
  for (const [name, run] of ways) {
    const startMs = performance.now();
    let done = 0;
    const sender = async (): Promise<void> => {
      for (; performance.now() < startMs + roundMs; done++) await run();
    };
    await Promise.all(Array.from({ length: AT_ONCE }, sender));
    // The first round warms up.
    if (round > 0) times.get(name)?.push((performance.now() - startMs) / done);
  }
}

const { rows } = await pool.query('SELECT count(*) FROM bare');
assert.equal(Number(rows[0].count), inserted);
console.log(`${await ingest.verify({ inOrder: false })} events read back, each once`);
await ingest.close();
await pool.end();
await stop();

const medians = new Map([...times].map(([name, all]) => [name, median(all)]));
printTable(`${RECORDS} records, ${AT_ONCE} at a time`, medians, INSERTS);
printJson('postgres-ingest', medians, (medians.get(INGEST) as number) / (medians.get(INSERTS) as number));
process.exit();
