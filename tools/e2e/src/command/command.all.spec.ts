import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { serverTests } from '@tidemark/tools-services/testing';
import pg from 'pg';
import { type Ended, Launcher, newSite, type Site, TIDEMARK } from '../testing/launcher.ts';

const MS_MAX = 300_000;
jest.setTimeout(MS_MAX);

let site: Site;
let services: Launcher;
let writerToken: string;
let consoleUrl: string;

/** `line` is split at spaces. */
function begin(line: string, env: NodeJS.ProcessEnv = {}, stdin = ''): Launcher {
  const own = { ...site, env: { ...site.env, ...env } };
  return new Launcher(own, line.split(' '), { ...TIDEMARK, cwd: site.folder, stdin });
}

const tidemark = (...args: Parameters<typeof begin>) => begin(...args).ended;
const save = (name: string, text: string) => writeFileSync(path.join(site.folder, name), text);
const rows = ({ stdout }: Ended) => stdout.split('\n').flatMap((line) => (line === '' ? [] : [JSON.parse(line)]));
const like = expect.stringMatching;

async function startServices(): Promise<void> {
  services = begin('start --json', { CONSOLE_LOG_LEVEL: 'of another program' });
  const [line = ''] = await services.says(/.*\n/);
  consoleUrl = JSON.parse(line).urls.console;
}

beforeAll(async () => {
  site = await newSite();
  const [admin] = rows(await tidemark('token --json --name ana --tenants * --actions read,write,admin'));
  const [writer] = rows(await tidemark('token --json --name shop --tenants 0'));
  writerToken = writer.token;
  save('tokens.json', JSON.stringify({ tokens: [admin.entry, writer.entry] }));
  save('admin.token', `${admin.token}\r\n`);
  const auth = { TIDEMARK_AUTH: 'tokens', TIDEMARK_TOKENS_FILE: 'tokens.json', TIDEMARK_TOKEN: admin.token };
  Object.assign(site.env, auth, { XDG_CONFIG_HOME: site.folder });
  await startServices();
});

afterAll(async () => {
  await services.destroy(site);
  site.remove();
});

const op = (id: string, value = id, target = id) =>
  `{"envelope_version":1,"op_id":"${id}","lamport":9007199254740993,"site":1,"domain":"todo","target_kind":"item",` +
  `"target_id":"${target}","field":"t","op_type":"set","value":${JSON.stringify(value)},"author":"","wall_clock":""}\n`;

test('every command has a help text', async () => {
  const names = [...(await tidemark('--help')).stdout.matchAll(/^ {2}(\w+)/gm)].map(([, name]) => name);
  expect(names).toEqual(expect.arrayContaining(['start', 'doctor', 'context']));
  for (const name of names) {
    expect(await tidemark(`${name} --help`)).toMatchObject({
      code: 0,
      stdout: like(`^Usage: tidemark ${name} [^]*--json`),
    });
  }
});

test('ingest posts the good records of files once, names the bad ones, and documents shows them to the digit', async () => {
  save('a.csv', 'Orders\r\norder;total\r\n007;9007199254740993\r\n008;1,5\r\n');
  save('b.json', '[{"order":12345678901234567890,"total":1.0},\n{"total":2}]');
  const line = 'ingest a.csv b.json --id order --numbers total --wait';
  const first = await tidemark(`${line} --json`, { TIDEMARK_TOKEN: writerToken });
  expect([first.code, ...rows(first)]).toEqual([
    1,
    { file: 'a.csv', line: 4, record: 2, error: like(/not a number/) },
    { file: 'b.json', line: 2, record: 4, error: like(/^no id in order/) },
    { stream: '0.events', accepted: 2, duplicates: 0, failed: 2 },
  ]);
  const again = await tidemark(line, { TIDEMARK_TOKEN: writerToken });
  expect(again).toMatchObject({ code: 1, stdout: like(/accepted +0\nduplicates +2\n/), stderr: like(/^a.csv:4: /m) });
  expect((await tidemark('documents 0.events')).stdout).toBe(
    '007  {"body":{"event_id":"007","order":"007","total":9007199254740993}}\n' +
      '12345678901234567890  {"body":{"event_id":12345678901234567890,"order":12345678901234567890,"total":1.0}}\n',
  );
});

test('documents writes columns and CSV, names what exists, and follows the records that meet a filter', async () => {
  const event = (id: string, record: string) =>
    op(id, record).replace('"todo"', '"event"').replace('"item"', '"rides"').replace('"t"', '"body"');
  await tidemark('push 0.rides', {}, event('a', '{"who":"=Bo","paid":{"fare":-1.50}}') + event('b', '{"who":"Al"}'));
  const following = begin('documents 0.rides --min-seq 2 --follow --where {"who":"=Bo"} --limit 2');
  await following.says(/^a /m);
  expect((await tidemark('documents 0.rides --csv')).stdout).toBe("id,who,paid.fare\r\na,'=Bo,-1.50\r\nb,Al,\r\n");
  expect((await tidemark('documents 0.rdes')).stderr).toMatch(/^0.rdes has no documents; other streams: .*0.rides/);
  await tidemark('push 0.rides', {}, event('c', '{"who":"Al"}') + event('d', '{"who":"=Bo"}'));
  expect(await following.ended).toMatchObject({ code: 0, stdout: 'id  who  paid.fare\na   =Bo      -1.50\nd   =Bo\n' });
});

test('pull prints what push has read, over several pages, and a bad op stops a push in order', async () => {
  const ops = Array.from({ length: 1200 }, (_, n) => op(`o${n}`)).join('');
  const cut = await tidemark('push many', {}, `${op('o0')}{"op_id":"bad"}\n${op('late')}`);
  expect(cut).toMatchObject({ code: 1, stdout: like(/^1 ops pushed/), stderr: like(/^stdin:2: .*not sent$/m) });
  expect(rows(await tidemark('push many --json', {}, ops))).toEqual([
    { stream: 'many', pushed: 1200, repeated: 1, seq: 1200 },
  ]);
  expect((await tidemark('pull many --json')).stdout).toBe(ops);
  const page = await tidemark('pull many --since 5 --limit 2 --pages');
  expect(rows(page)).toMatchObject([{ ops: [{ op_id: 'o5' }, { op_id: 'o6' }], next: 7 }]);
  expect(rows(await tidemark('push copy --json', {}, page.stdout))).toMatchObject([{ pushed: 2 }]);
  expect(rows(await tidemark('documents many item --min-seq 1200 --json'))).toHaveLength(1200);
  expect(rows(await tidemark('documents many item --where {"t":"o7"} --json'))).toMatchObject([{ id: 'o7' }]);
});

test('tail outlives a restart of the relay without a gap or a repeat, and prints control characters as text', async () => {
  await tidemark('push live', {}, op('a') + op('b', '\x1b[2J\nforged'));
  const tail = begin('tail live --last 1 --limit 2');
  await tail.says(/^b /);
  services.signal('SIGTERM');
  await services.ended;
  await tail.complains(/retrying/);
  await startServices();
  await tidemark('push live', {}, op('c') + op('d'));
  expect(await tail.ended).toMatchObject({
    code: 0,
    stdout: 'b  set  item/b  t  \\u001b[2J\\u000aforged\nc  set  item/c  t  c\n',
  });
});

test('a parked op shows in status, in doctor with its cure, and in the terminal of start', async () => {
  await tidemark('push odd', {}, op('long', 'x', 'x'.repeat(2000)) + op('fine'));
  expect((await tidemark('documents odd item fine --min-seq 2')).code).toBe(0);
  const [status] = rows(await tidemark('status --json'));
  expect(status.streams[0]).toEqual({ stream: 'odd', head: 2, folded_through: 2, lag: 0, parked: 1 });
  expect(status.totals).toMatchObject({ queued: 0, parked: 1, dead_letters: 0 });
  expect(await tidemark('status')).toMatchObject({ code: 0, stdout: like(/PARKED\nodd +2 +2 +0 +1\n/) });
  expect(await tidemark('doctor')).toMatchObject({ code: 0, stdout: like(/grants ana[^]*tidemark fold parked odd\n/) });
  expect((await tidemark(`doctor --strict --fold ${site.urls.fold}`)).code).toBe(1);
  await services.complains(/^fold-worker: .*park.*odd/m);
});

test('doctor finds a file of a store that is empty or no database', async () => {
  const data = path.join(site.folder, 'damaged');
  mkdirSync(path.join(data, 'queue'), { recursive: true });
  writeFileSync(path.join(data, 'relay.sqlite'), '');
  writeFileSync(path.join(data, 'queue/queue.sqlite'), 'x'.repeat(8192));
  expect(await tidemark('doctor', { TIDEMARK_DATA: data })).toMatchObject({
    code: 1,
    stdout: like(/^error +stores .*relay\.sqlite is empty\n.*\nerror +stores .*queue\.sqlite is damaged/m),
  });
});

test('a context has its own addresses and token, and borrows neither from the environment', async () => {
  await tidemark(`context set prod --relay ${site.urls.relay}/ --token-file admin.token`);
  const other = { RELAY_ADDR: site.env.FOLD_ADDR, TIDEMARK_TOKEN: 'wrong' };
  expect(await tidemark('--context prod dlq list', other)).toMatchObject({ code: 0, stdout: 'no dead letters\n' });
  expect(await tidemark('fold status', { TIDEMARK_CONTEXT: 'prod' })).toMatchObject({
    code: 2,
    stderr: like(/prod has no fold/),
  });
  await tidemark('context set prod --token-command cat<admin.token');
  expect((await tidemark('status --context prod', other)).code).toBe(0);
  await tidemark('context set prod --token-command=');
  expect(rows(await tidemark('context list --json'))).toEqual([{ name: 'prod', relay: site.urls.relay }]);
  expect((await tidemark('dlq list --context prod')).code).toBe(4);
  await tidemark('context remove prod');
  expect(await tidemark('status --context prod')).toMatchObject({ code: 2, stderr: like(/^no context "prod"/) });
});

test('the exit code tells wrong arguments, an absent service, a missing right and a missing thing apart', async () => {
  const idle = await newSite();
  idle.remove();
  for (const [line, code, why] of [
    ['pull s --since x', 2, /--since: must be a whole number/],
    ['fold drop .. 1', 2, /cannot be used as a name/],
    [`pull s --relay ${idle.urls.relay}`, 3, /cannot reach/],
    [`status --fold ${site.urls.relay}`, 3, /does not respond like fold-worker/],
    [`status --relay ${consoleUrl}`, 3, /does not respond like relay/],
    ['tail 0.events --since 999999', 1, /--since: 0.events ends at seq/],
    ['status', 4, /403/],
    ['ingest - --table nope', 5, /no table nope .* events/],
    ['documents 0.events events absent', 5, /404/],
  ] as const)
    expect({ line, ...(await tidemark(line, { TIDEMARK_TOKEN: writerToken })) }).toMatchObject({
      line,
      code,
      stderr: like(why),
    });
});

test('a second start from another folder is told that Tidemark is already running', async () => {
  expect(await tidemark('start', { TIDEMARK_DATA: 'second' })).toMatchObject({
    code: 1,
    stderr: expect.stringContaining(`Tidemark is already running at ${site.urls.relay}: stop it`),
  });
});

serverTests('postgres')(
  'doctor finds a mistyped setting, a refused token and a missing grant in Postgres, and creates nothing there',
  async ({ endpoint }) => {
    const name = `doctor_${process.pid}`;
    const owner = new pg.Client({ connectionString: endpoint });
    await owner.connect();
    try {
      await owner.query(`CREATE ROLE ${name} LOGIN PASSWORD 'hidden'; CREATE SCHEMA AUTHORIZATION ${name};
        CREATE TABLE ${name}.stream_ops (); GRANT SELECT ON ${name}.stream_ops TO ${name}`);
      const url = Object.assign(new URL(endpoint), { username: name, password: 'hidden', search: '' }).href;
      const env = { TIDEMARK_STORE: 'postgres', DATABASE_URL: url, RELAY_STOR: 'x', TIDEMARK_TOKEN: 'wrong' };
      const { code, stdout } = await tidemark('doctor', env);
      expect(stdout).toMatch(/^error +settings +relay: RELAY_STOR: .*did you mean RELAY_STORE/m);
      expect(stdout).toMatch(/^error +rights +relay refuses your token/m);
      expect(stdout).toMatch(new RegExp(`-> .*GRANT .* ON stream_ops TO ${name}\n[^]*ok +clocks +Postgres`));
      const { rowCount } = await owner.query('SELECT FROM pg_tables WHERE schemaname = $1', [name]);
      expect([code, rowCount, stdout.includes('hidden')]).toEqual([1, 1, false]);
    } finally {
      await owner.query(`DROP SCHEMA ${name} CASCADE; DROP ROLE ${name}`).finally(() => owner.end());
    }
  },
  MS_MAX,
);
