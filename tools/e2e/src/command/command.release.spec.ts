/** Help texts, contexts and rarer findings of doctor. command.all.spec.ts has the everyday commands. */
import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { serverTests } from '@tidemark/tools-services/testing';
import pg from 'pg';
import { MS_MAX, begin, like, op, rows, site, tidemark, useServices } from './command-site.ts';

jest.setTimeout(MS_MAX);
useServices();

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
