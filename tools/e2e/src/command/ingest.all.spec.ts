import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { text } from 'node:stream/consumers';
import { type Ended, Launcher, newSite, type Site, TIDEMARK } from '../testing/launcher.ts';

jest.setTimeout(300_000);

let site: Site;
let services: Launcher;

const like = expect.stringMatching;
const save = (name: string, ...lines: string[]) => writeFileSync(path.join(site.folder, name), `${lines.join('\n')}\n`);
const tidemark = (line: string): Promise<Ended> =>
  new Launcher(site, line.split(' '), { ...TIDEMARK, cwd: site.folder }).ended;
const rows = ({ stdout }: Ended) => stdout.split('\n').flatMap((line) => (line === '' ? [] : [JSON.parse(line)]));

async function bodiesOf(stream: string, kind: string): Promise<unknown[]> {
  const answer = await fetch(`${site.urls.fold}/v1/streams/${stream}/documents/${kind}`);
  const { documents } = (await answer.json()) as { documents: { fields: { body: unknown } }[] };
  return documents.map(({ fields }) => fields.body);
}

const TABLES = {
  events: {},
  fees: { totals: { all: { by: [], sum: ['fee'] } } },
  lines: {
    id_field: ['order', 'sku'],
    timestamps: ['at'],
    schema: { properties: { qty: { type: 'integer', minimum: 1 }, paid: { type: 'boolean' } } },
    totals: { per_sku: { by: ['sku'], sum: ['qty'] } },
  },
};

beforeAll(async () => {
  site = await newSite();
  mkdirSync(path.join(site.folder, 'set/0/tables'), { recursive: true });
  for (const [name, table] of Object.entries(TABLES)) save(`set/0/tables/${name}.json`, JSON.stringify(table));
  site.env.TIDEMARK_TABLES_DIR = path.join(site.folder, 'set');
  services = new Launcher(site, ['start', '--json'], { ...TIDEMARK, cwd: site.folder });
  await services.says(/.*\n/);
});

afterAll(async () => {
  await services.destroy(site);
  site.remove();
});

test('ING-13: a record with the id of a different one is named, also in a later run, and the same file is silent', async () => {
  save('orders.csv', 'no,item', '1,tea', '2,mug');
  save('payments.csv', 'no,item', '2,mug', '1,cash', '3,card', '3,cheque');
  const columns = /^orders.csv:1: columns no, item\n/;
  expect(await tidemark('ingest orders.csv orders.csv --id no')).toMatchObject({
    code: 0,
    stdout: like(columns),
    stderr: '',
  });
  const other = await tidemark('ingest payments.csv --id no --json');
  expect([other.code, ...rows(other)]).toEqual([
    1,
    {
      file: 'payments.csv',
      line: 3,
      record: 2,
      error: 'not stored, because a different record in the table has the id 1',
    },
    { file: 'payments.csv', line: 5, record: 4, error: like(/different record at payments.csv:4 has the id 3$/) },
    { stream: '0.events', accepted: 1, duplicates: 1, failed: 2 },
  ]);
  expect(other.stderr).toMatch(/^2 records have the ids of different ones[^]*--id A,B[^]*tidemark erase 0.events/);
  const again = await tidemark('ingest orders.csv --id no');
  expect(again).toMatchObject({ code: 0, stdout: like(/duplicates +2\nfailed +0\n$/), stderr: '' });
});

test('a dry run shows columns, records and problems and stores nothing; after --wait the totals are there', async () => {
  const good = ['order,sku,qty,paid,at', '1,tea,2,yes,2026-05-01 14:00:00+02', '1,mug,1,no,', '2,tea,3,no,'];
  save('good.csv', ...good);
  save('bad.csv', ...good, '1,tea,2,true,2026-05-01T12:00:00Z', '1,mug,9,no,', '3,tea,0,no,');
  const first = { order: '1', sku: 'tea', qty: 2, paid: true, at: '2026-05-01T12:00:00Z' };
  const tried = await tidemark('ingest bad.csv --table lines --dry-run --json');
  expect([tried.code, ...rows(tried)]).toMatchObject([
    1,
    { line: 1, columns: expect.arrayContaining([{ name: 'qty', type: 'number' }]) },
    { line: 2, stored: first },
    { line: 3, stored: { sku: 'mug' } },
    { line: 4, stored: { order: '2' } },
    { line: 6, error: like(/different record at bad.csv:3 has the id \["1","mug"\]/) },
    { line: 7, error: like(/^\/qty: /) },
    { stream: '0.lines', valid: 3, duplicates: 1, failed: 2 },
  ]);
  const posted = await tidemark('ingest good.csv --table lines --wait');
  expect(posted).toMatchObject({ code: 0, stdout: like(/qty \(number\)[^]*accepted +3\n/), stderr: '' });
  expect(await bodiesOf('0.lines', 'lines')).toContainEqual(first);
  expect(await bodiesOf('0.lines', 'per_sku')).toMatchObject([{ sum: { qty: 1 } }, { count: 2, sum: { qty: 5 } }]);
});

test('--wait names an op that was parked, and an amount that a total cannot read', async () => {
  const target = { domain: 'note', target_kind: 'note', target_id: 'x'.repeat(2000), field: 't', op_type: 'set' };
  const op = {
    envelope_version: 1,
    op_id: 'long',
    lamport: 1,
    site: 1,
    ...target,
    value: '1',
    author: '',
    wall_clock: '',
  };
  save('op.json', JSON.stringify(op));
  await tidemark('push 0.fees op.json');
  save('odd.csv', 'event_id,fee', 'x,1', 'y,free');
  const { stderr } = await tidemark('ingest odd.csv --table fees --wait');
  expect(stderr).toMatch(/^warning: the total all: in 1 event "fee" is not a number/m);
  expect(stderr).toMatch(/^warning: 1 op of 0.fees is parked.*too long.*tidemark fold parked 0.fees$/m);
});

test('rows of an open pipe are posted at once, Ctrl-C says how to go on, and --from-line does so', async () => {
  const [program, ...launcher] = TIDEMARK.command;
  const child = spawn(program, [...launcher, 'ingest', '-', '--format', 'csv', '--json'], {
    cwd: site.folder,
    env: site.env,
  });
  const [ended, stderr] = [once(child, 'close'), text(child.stderr)];
  let stdout = '';
  child.stdout.on('data', (chunk) => (stdout += chunk));
  const lines = ['event_id,n', 'p1,1', 'p2,2', 'short'];
  child.stdin.write(`${lines.join('\n')}\n`);
  // The bad row is named when the rows before it are answered.
  await Promise.race([once(child.stdout, 'data'), ended]);
  child.kill('SIGINT');
  expect(await ended).toEqual([null, 'SIGINT']);
  expect(stdout).toContain('"accepted":2,"duplicates":0,"failed":1');
  expect(await stderr).toMatch(/^interrupted at stdin:4: [^]*with - --from-line 4;/);
  save('rest.csv', ...lines.slice(0, 3), 'p3,3');
  expect(rows(await tidemark('ingest rest.csv --from-line 4 --json'))).toMatchObject([{ accepted: 1, duplicates: 0 }]);
});
