// A stream of 10,000,000 ops in a relay on SQLite, of which retention keeps a tenth and moves the rest to a folder:
// what the cut costs appends, what the archive costs pulls, and what stays in the database.
//   node tools/bench/src/sqlite-archive.ts [--quick | --million] [--random-ids]
import { strict as assert } from 'node:assert';
import { createHash, randomBytes, randomInt } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { encodePush } from '@tidemark/wire';
import Database from 'better-sqlite3';
import { IdleProcess } from './idle/idle-process.ts';
import { median } from './measure/median.ts';
import { printJson, printTable } from './measure/report.ts';
import { freshOps } from './postgres/writers.ts';
import { Connection } from './http/connection.ts';
import { buildRelay } from './sqlite/relay-builds.ts';

const size = process.argv.includes('--quick') ? 200_000 : process.argv.includes('--million') ? 1_000_000 : 10_000_000;
const kept = size / 10;
/** As those of events: each is on another page of the index. */
const hasRandomIds = process.argv.includes('--random-ids');
/** Pushes are measured beside the cut and alone by turns, because the speed of a machine drifts. */
const [TURNS, TURN_MS] = size > 1_000_000 ? [5, 20_000] : size > 200_000 ? [3, 10_000] : [1, 10_000];
/** Ops of one measured pull. */
const RANGE = 20_000;
const CUT = `SELECT min(seq) - 1 FROM stream_rows WHERE stream_id = 's'`;

const folder = mkdtempSync(path.join(tmpdir(), 'tidemark-archive-'));
const [file, rules] = [path.join(folder, 'relay.sqlite'), path.join(folder, 'retention.json')];
const retain = (rule: object) =>
  writeFileSync(rules, JSON.stringify({ rules: [{ streams: ['s'], ops: kept, ...rule }] }));
retain({ streams: ['none'] });
const relay = await IdleProcess.start(await buildRelay(), {
  RELAY_SQLITE_FILE: file,
  TIDEMARK_ARCHIVE: `file://${folder}/archive`,
  RELAY_RETENTION_FILE: rules,
  RELAY_RETENTION_SECS: '1',
});
let connection = await Connection.open(relay.url);
const database = new Database(file, { readonly: true });
const cell = (sql: string) => database.prepare(sql).pluck().get() as number;
const usedPages = () => cell('PRAGMA page_count') - cell('PRAGMA freelist_count');

for (let n = 0; n < size; n += 1000) await push('s', 1000);
await push('s', 1);
const keptPages = (usedPages() * kept) / size;
const digests = new Map<number, string>();
for (let since = 0; since < size; since += RANGE) await pull(since);

console.error(`${size} ops are stored; the cut begins`);
retain({});
// As many ops as stay are archived before the first is cut.
await cutThrough(1);
const [beside, alone]: [number[], number[]] = [[], []];
const clients: Connection[] = [];
let cutBeside = 0;
for (let turn = 0; turn < TURNS; turn++) {
  retain({});
  // Also warms the relay up.
  await pushTimes(3000);
  const floor = cell(CUT);
  beside.push(...(await pushTimes(TURN_MS)));
  cutBeside += cell(CUT) - floor;
  assert.ok(cell(CUT) > floor && cell(CUT) < size - kept, 'the cut did not run during the whole turn');
  retain({ streams: ['none'] });
  // A run looks at its rules every 5 s.
  await pushTimes(6000);
  alone.push(...(await pushTimes(TURN_MS / 2)));
}
for (const client of clients) client.close();
const appends = new Map(Object.entries({ 'beside the cut': p99(beside), alone: p99(alone) }));
printTable('p99 of a push', appends, 'alone');
console.error(`beside the pushes, ${Math.round((1000 * cutBeside) / TURNS / TURN_MS)} ops were cut a second`);
retain({});
const [restAtMs, rest] = [performance.now(), size - kept - cell(CUT)];
await cutThrough(size - kept);
console.error(`without pushes, ${Math.round((1000 * rest) / (performance.now() - restAtMs))}`);
assert.ok((await fetch(`${relay.url}/v1/streams/other`, { method: 'DELETE' })).ok);

// No segment is read twice, so none is in the cache.
const [below, above]: [number[], number[]] = [[], []];
for (let since = 0; since + RANGE <= cell(CUT); since += RANGE) {
  below.push(await pull(since));
  above.push(await pull(size - kept + (since % kept)));
}

// An id with its seq of 64 bits, without anything that the database adds.
const idPages = cell('SELECT sum(length(op_id) + 8) FROM cut_ops') / cell('PRAGMA page_size');
const withIds = usedPages();
retain({ ids: '1s' });
while (cell('SELECT EXISTS (SELECT 1 FROM cut_ops)') === 1) await setTimeout(100);
const withoutIds = usedPages();
connection.close();
await relay.stop();
rmSync(folder, { recursive: true });

const pulls = new Map(Object.entries({ 'from the archive': median(below), 'from the database': median(above) }));
printTable(`${RANGE} ops of ${size}, in pages of 500`, pulls, 'from the database');
console.log(`
database against the ops and ids that it keeps
  with all ids           ${(withIds / (keptPages + idPages)).toFixed(2)} x; ${(withIds / keptPages).toFixed(2)} x of the ops alone
  after \`ids\` has ended  ${(withoutIds / keptPages).toFixed(2)} x`);
printJson('sqlite-archive', new Map([...pulls, ...appends]), median(above) / median(below));
process.exit();

/** May take longer than the relay keeps an idle connection. */
async function cutThrough(seq: number): Promise<void> {
  connection.close();
  while (cell(CUT) < seq) await setTimeout(100);
  connection = await Connection.open(relay.url);
}

async function push(stream: string, ops: number, client = connection): Promise<void> {
  const fresh = freshOps(ops).map((op) => (hasRandomIds ? { ...op, opId: randomBytes(16).toString('hex') } : op));
  assert.equal((await client.post(`/streams/${stream}/ops`, encodePush(fresh))).status, 200);
}

/**
 * As of clients that know nothing of each other. One that waits for each answer would meet a long pause only once, and
 * hide it from the p99.
 */
async function pushTimes(forMs: number): Promise<number[]> {
  const times: Promise<number>[] = [];
  for (const endMs = performance.now() + forMs; performance.now() < endMs; await setTimeout(randomInt(1, 7)))
    times.push(timedPush());
  return Promise.all(times);
}

async function timedPush(): Promise<number> {
  const client = clients.shift() ?? (await Connection.open(relay.url));
  const startMs = performance.now();
  await push('other', 1, client);
  clients.push(client);
  return performance.now() - startMs;
}

function p99(times: number[]): number {
  return times.sort((a, b) => a - b)[Math.floor(0.99 * times.length)]!;
}

/** Returns the time. Every pull of a range must have the bytes of the first. */
async function pull(since: number): Promise<number> {
  const hash = createHash('sha256');
  let ms = 0;
  for (let cursor = since; cursor < since + RANGE; cursor += 500) {
    const startMs = performance.now();
    const { status, body } = await connection.get(`/streams/s/ops?since=${cursor}`);
    ms += performance.now() - startMs;
    assert.equal(status, 200);
    hash.update(body);
  }
  const digest = hash.digest('hex');
  assert.equal(digest, digests.get(since) ?? digest);
  digests.set(since, digest);
  return ms;
}
