import { readFileSync } from 'node:fs';
import path from 'node:path';
import { ask, post } from '../testing/http.ts';
import { Launcher, type Site, hardKill, newSite, servicePids } from '../testing/launcher.ts';

let site: Site;
let launcher: Launcher;

beforeEach(async () => {
  site = await newSite();
});

afterEach(async () => {
  await launcher.destroy(site);
  site.remove();
});

const start = (...args: string[]): Launcher => (launcher = new Launcher(site, args));
const complaint = ({ stderr }: { stderr: string }) => stderr.trim().split('\n');

test('OPS-3: npm start says where everything is and what to try, refuses a second start on its folder, and drains at SIGTERM', async () => {
  start();
  const [stdout] = await launcher.says(/[\s\S]*Try:\n(.*\n){2}.*\n/);
  for (const url of Object.values(site.urls)) expect(await ask(`${url}/readyz`)).toMatchObject({ status: 'ok' });
  for (const url of Object.values(site.urls)) expect(stdout).toContain(url);
  expect(stdout.match(/^ {2}curl /gm)).toHaveLength(3);

  const log = path.join(site.folder, 'data', 'logs', 'ingest.log');
  const before = readFileSync(log, 'utf8');
  const second = await new Launcher(site).ended;
  const cure = 'stop it, or set TIDEMARK_DATA and the addresses';
  expect([second.code, second.stderr]).toEqual([
    1,
    `Tidemark is already running on ${site.env.TIDEMARK_DATA} (pid ${launcher.pid}): ${cure}\n`,
  ]);
  expect(readFileSync(log, 'utf8').startsWith(before)).toBe(true);
  expect(before).toContain('listening');
  const elsewhere = { ...site, env: { ...site.env, TIDEMARK_DATA: path.join(site.folder, 'other') } };
  expect((await new Launcher(elsewhere).ended).stderr).toContain(`stop it (pid ${servicePids(site).get('relay')})`);

  launcher.signal('SIGTERM');
  expect(await launcher.ended).toMatchObject({ code: 0, stderr: '' });
  expect(servicePids(site).size).toBe(0);
});

test('FLD-8: an op that is pushed to a plain npm start becomes a document', async () => {
  start();
  await launcher.says(/folds events and every op of the type "set"[^]*Try:/);
  const op = {
    envelope_version: 1,
    op_id: 'first',
    lamport: 1,
    site: 1,
    author: 'mira',
    wall_clock: '',
    op_type: 'set',
    domain: 'todo',
    target_kind: 'item',
    target_id: 'flour',
    field: 'title',
    value: 'Order 2 kg',
  };
  await post(`${site.urls.relay}/streams/groceries/ops`, JSON.stringify({ ops: [op] }));
  const document = `${site.urls.fold}/v1/streams/groceries/documents/item/flour?min_op=first&wait=20`;
  expect(await ask(document)).toMatchObject({ fields: { title: 'Order 2 kg' }, folded_through: 1 });
});

// One for all: the launcher watches each of them in the same way, and tests of other things kill the others.
test('when a service dies the launcher stops the others and exits 1 naming it', async () => {
  start();
  await launcher.says(/Try:/);
  hardKill(servicePids(site).get('ingest') ?? NaN);
  const ended = await launcher.ended;
  expect(ended.code).toBe(1);
  expect(complaint(ended)).toEqual(['ingest died (signal SIGKILL)']);
  expect(servicePids(site).size).toBe(0);
});

test('OPS-2: a bad setting is one clear line naming it and exit 1', async () => {
  site = { ...site, env: { ...site.env, INGEST_DEDUPE_LEASE_SECS: '90' } };
  const ended = await start().ended;
  expect(ended.code).toBe(1);
  expect(complaint(ended)).toHaveLength(1);
  expect(complaint(ended)[0]).toMatch(/^ingest: INGEST_DEDUPE_LEASE_SECS: must be .* 59, not "90"/);
});
