import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { globSync, readFileSync, statSync } from 'node:fs';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import path from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { connectEmbeddedBroker } from '@tidemark/broker/embedded';
import { connectFold, connectIngest, connectRelay, writer } from '@tidemark/libs-client/plain';
import Database from 'better-sqlite3';
import { ask } from '../testing/http.ts';
import { correctsAnImport, erasesRejectsWithTable, EraseSite } from './erase-site.ts';

jest.setTimeout(180_000);

let at: EraseSite;

beforeAll(async () => {
  at = await EraseSite.start();
});
afterAll(() => at.remove());

const ON_A_TERMINAL = ['--import', 'data:text/javascript,process.stdin.isTTY=true'];
const dataFile = (name: string) => path.join(at.env.TIDEMARK_DATA ?? '', name);

async function storedViews(): Promise<string> {
  const database = new Database(dataFile('views.sqlite'), { readonly: true });
  const rows = database.prepare('SELECT id, value FROM cells').all();
  database.close();
  return JSON.stringify(rows);
}

/** Gives the stream the document `note`/`a`. */
async function writeNote(stream: string): Promise<void> {
  const me = writer();
  me.set('note', 'a', 'text', 'private');
  const { highestSeq } = await me.push(connectRelay({ url: at.urls.relay }), stream);
  await ask(`${at.urls.fold}/v1/streams/${stream}/watermark?min_seq=${highestSeq}&wait=55`);
}

/** Queues for each table a body that is not an event, so that it becomes a dead letter. */
async function queueGarbage(...tables: string[]): Promise<void> {
  const clock = { now: () => Date.now(), monotonic: () => performance.now() };
  const sleeper = { sleep: (ms: number, signal?: AbortSignal) => wait(ms, undefined, { signal }).catch(() => {}) };
  const random = { bytes: (n: number) => randomBytes(n), fraction: () => Math.random() };
  const broker = await connectEmbeddedBroker({ folder: dataFile('queue'), clock, sleeper, random });
  await broker.openQueue('0', 1n << 30n);
  for (const table of tables) await broker.publish({ queueName: '0', table }, Buffer.from('no event'));
  await broker.close();
}

test('ERA-1, ERA-3: a wrong import is erased, and the corrected one has the right documents and totals', async () => {
  await correctsAnImport(at, storedViews);
});

test('ERA-1: queued events, dead letters and rejects of the table go too, and those of other tables stay', async () => {
  await at.post(`${at.urls.ingest}/v1/in/0/rides`, { without: 'an id' });
  const rides = Array.from({ length: 2000 }, (_, n) => ({ ride_no: `q${n}`, customer: 'Di', minutes: 1 }));
  await at.post(`${at.urls.ingest}/v1/ingest?table=rides`, rides);
  await queueGarbage('rides', 'stock');
  const { code, stdout } = await at.tidemark('erase --table rides --yes --json');
  expect([code, ...stdout.split('\n').slice(0, 2)]).toEqual([
    0,
    '{"stream":"0.rides","erased":"dead letters","count":1}',
    '{"stream":"0.rides","erased":"ops and ids","count":2003}',
  ]);
  expect(stdout).toContain('{"stream":"0.rides_rejected","erased":"ops and ids","count":1}');
  expect(await storedViews()).toBe('[]');
  expect(await ask(`${at.urls.relay}/streams/0.rides_rejected/ops`)).toMatchObject({ ops: [] });
  expect(await ask(`${at.urls.relay}/v1/dead-letters/0`)).toMatchObject({
    dead_letters: [{ table: 'stock' }],
  });
});

test("ING-15, ERA-1: the client's erase takes the rejects along, but not a real table of their name", async () => {
  await erasesRejectsWithTable(at);
});

/** The files of the data folder that have these bytes, named without `-wal`. */
function filesWith(text: string): string[] {
  const has = (file: string) =>
    statSync(file, { throwIfNoEntry: false })?.isFile() && readFileSync(file).includes(text);
  const names = globSync('**/*', { cwd: dataFile('') }).filter((name) => has(dataFile(name)));
  return [...new Set(names.map((name) => name.replace(/-wal$/, '')))].sort();
}

test('ERA-4: no file has an erased value, and the command fails while a reader keeps one in a file', async () => {
  const postRides = async (round: number) => {
    // Values in a page, and values that have pages of their own.
    const rides = [1, 2000].map((n) => ({ ride_no: `${round}/${n}`, customer: 'Ed', note: 'a secret'.repeat(n) }));
    await at.post(`${at.urls.ingest}/v1/ingest?table=rides`, rides);
    await ask(`${at.urls.relay}/v1/intake?wait=55`);
    const { head } = await ask<{ head: number }>(`${at.urls.relay}/v1/streams/0.rides/head`);
    await ask(`${at.urls.fold}/v1/streams/0.rides/watermark?min_seq=${head}&wait=55`);
  };
  const FILES = ['queue/queue.sqlite', 'relay.sqlite', 'views.sqlite'];
  await postRides(1);
  expect(filesWith('a secret')).toEqual(FILES);
  expect(await at.tidemark('erase 0.rides --yes')).toMatchObject({ code: 0 });
  expect(filesWith('a secret')).toEqual([]);

  await postRides(2);
  const readers = ['relay.sqlite', 'views.sqlite'].map((name) => new Database(dataFile(name)));
  for (const reader of readers) reader.exec('BEGIN; SELECT count(*) FROM sqlite_schema');
  expect(await at.tidemark('erase 0.rides --yes')).toMatchObject({
    code: 1,
    stderr: expect.stringMatching(/old bytes: .*relay\.sqlite\n.*old bytes: .*views\.sqlite\nrun the command again/),
  });
  for (const reader of readers) reader.close();
  expect(await at.ids('0.rides', 'rides')).toEqual([]);
  expect(await at.tidemark('erase 0.rides --yes')).toMatchObject({ code: 0 });
  expect(filesWith('a secret')).toEqual([]);
});

test('ERA-2: a stream that only has the name of the rejects of the table stays', async () => {
  await writeNote('0.loans');
  await writeNote('0.loans_rejected');
  expect(await at.tidemark('erase loans --yes')).toMatchObject({
    code: 0,
    stderr: expect.stringContaining('0.loans_rejected stays'),
  });
  expect([await at.ids('0.loans', 'note'), await at.ids('0.loans_rejected', 'note')]).toEqual([[], ['a']]);
});

test('nothing is erased without a confirmation, or if the name is unknown or has two meanings', async () => {
  await writeNote('diary');
  await writeNote('rides');
  const [script, declined, unknown, twofold] = await Promise.all([
    at.tidemark('erase diary', 'diary\n'),
    at.tidemark('erase diary', 'y\n', ON_A_TERMINAL),
    at.tidemark('erase dairy --yes'),
    at.tidemark('erase rides --yes'),
  ]);
  expect([script, declined, unknown, twofold].map(({ code, stdout }) => [code, stdout])).toEqual(
    [2, 1, 5, 2].map((code) => [code, '']),
  );
  expect(script.stderr).toMatch(/diary: .*1 op.*\(note\).*\n.*add --yes\nnothing was erased\n$/);
  expect(twofold.stderr).toContain('--table rides or --stream rides');
  expect([await at.ids('diary', 'note'), await at.ids('rides', 'note')]).toEqual([['a'], ['a']]);
  expect(await at.tidemark('erase diary', 'diary\n', ON_A_TERMINAL)).toMatchObject({ code: 0 });
  expect(await at.ids('diary', 'note')).toEqual([]);
});

test('ERA-2: an erasure that fails or is killed names only what it did, and a second run finishes it', async () => {
  await writeNote('letters');
  let onDelete = (answer: ServerResponse): unknown => answer.writeHead(503).end('{"error":"the views are away"}');
  const fold = createServer(({ method }, answer) => (method === 'GET' ? answer.end('{"kinds":[]}') : onDelete(answer)));
  await once(fold.listen(0, '127.0.0.1'), 'listening');
  const line = `erase letters --yes --fold http://127.0.0.1:${(fold.address() as AddressInfo).port}`;
  expect(await at.tidemark(line)).toMatchObject({
    code: 3,
    stdout: 'letters: erased ops (1)\n',
    stderr: expect.stringMatching(
      /^503: .*\nnot finished: documents.*\nnot finished: presence.*\nrun the command again/,
    ),
  });
  const killed = at.begin(line);
  onDelete = () => killed.signal('SIGKILL');
  expect(await killed.ended).toMatchObject({ signal: 'SIGKILL', stdout: 'letters: erased ops (0)\n' });
  await once(fold.close(), 'close');
  expect((await at.tidemark(line)).stderr).toMatch(/^cannot reach .*\n.*--no-fold\nnothing was erased\n$/);
  expect(await at.ids('letters', 'note')).toEqual(['a']);
  expect(await at.tidemark('erase letters --yes')).toMatchObject({ code: 0 });
  expect(await at.ids('letters', 'note')).toEqual([]);
});

test('RLY-20: a new writer deletes records of a table, and later events bring them back', async () => {
  const { urls } = at;
  const [fold, relay] = [connectFold({ url: urls.fold }), connectRelay({ url: urls.relay })];
  const wares = Array.from({ length: 20 }, (_, n) => `ware-${n}`);
  for (const left of [10, 9, 8]) {
    const records = wares.map((ware) => ({ event_id: `${ware}/${left}`, ware, left }));
    await connectIngest({ url: urls.ingest, table: 'stock' }).post(records);
    await ask(`${urls.relay}/v1/intake?wait=55`);
    const { head } = await ask<{ head: number }>(`${urls.relay}/v1/streams/0.stock/head`);
    const page = await fold.documents('0.stock', 'stock', { minSeq: head });
    expect(page.documents).toHaveLength(20);
    const me = writer();
    if (left === 9) me.saw(page);
    for (const ware of wares) me.delete('stock', ware);
    const { highestSeq } = await me.push(relay, '0.stock');
    expect((await fold.documents('0.stock', 'stock', { minSeq: highestSeq ?? 0 })).documents).toEqual([]);
  }
});
