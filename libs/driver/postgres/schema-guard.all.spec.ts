import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { serverTests } from '@tidemark/tools-services/testing';
import { open } from '../testing/postgres/database.ts';
import { Proxy, closeAfterTest } from '../testing/postgres/index.ts';
import { migrate } from './migrate.ts';

const postgresTest = serverTests('postgres');

class CreateNothing {
  async up() {}
  async down() {}
}
const SCHEMA = { formatTable: 'spec_format', lockClass: 99, migrations: [CreateNothing] };
const SCHEMA_IN_USE = 'SELECT relnamespace::regnamespace::text FROM spec_format f, pg_class c WHERE c.oid = f.tableoid';
const RESET = `
  DROP SCHEMA IF EXISTS public, live, staging, owner CASCADE;
  DROP ROLE IF EXISTS owner, first, second, stranger;
  CREATE ROLE owner LOGIN; CREATE ROLE stranger LOGIN;
  CREATE ROLE first LOGIN IN ROLE owner; CREATE ROLE second LOGIN IN ROLE owner;
  CREATE SCHEMA public; GRANT ALL ON SCHEMA public TO PUBLIC;
  CREATE SCHEMA live AUTHORIZATION owner; CREATE SCHEMA staging AUTHORIZATION owner`;
const inLive = (...roles: string[]) => roles.map((role) => `ALTER ROLE ${role} SET search_path = live`).join(';');
const withPath = (searchPath: string) => `options=-c%20search_path%3D${searchPath}`;
const like = expect.stringContaining;

const folder = mkdtempSync(path.join(tmpdir(), 'tidemark-schemas-'));
afterAll(() => rmSync(folder, { recursive: true }));

/** Runs the statements on an empty database, and then lets `owner` create its tables. */
async function install(endpoint: string, statements: string) {
  const admin = closeAfterTest(await open(endpoint));
  const sql = (text: string) => admin.session((client) => client.query(text));
  await sql(`${RESET}; ${statements}`);
  await start(endpoint, 'owner');
  return sql;
}

async function start(endpoint: string, user: string, parameters = '') {
  const urlOf = (name: string) => `postgres://${name}@${new URL(endpoint).host}/postgres?sslmode=disable&${parameters}`;
  const urlFile = path.join(folder, user);
  const rotateTo = (name: string) => writeFileSync(urlFile, urlOf(name));
  const warnings: string[] = [];
  const warn = (message: string) => void warnings.push(message);
  rotateTo(user);
  const connection = closeAfterTest(await open(urlOf(user), { urlFile, warn }));
  await migrate(connection, SCHEMA, warn);
  const readSchema = async () => (await connection.read({ text: SCHEMA_IN_USE, values: [] }))[0]![0];
  return { warnings, rotateTo, readSchema };
}

describe('at the start', () => {
  for (const [schema, statements] of [
    ['live', inLive('owner')],
    ['live', `${inLive('owner')}; ALTER ROLE first SET role = owner`],
    ['owner', 'CREATE SCHEMA AUTHORIZATION owner'],
  ] as const)
    postgresTest(`a member of the owner is refused, and the advice works: ${statements}`, async ({ endpoint }) => {
      const sql = await install(endpoint, statements);
      const advice = `ALTER ROLE first SET search_path = ${schema}`;
      await expect(start(endpoint, 'first')).rejects.toMatchObject({ code: 'misconfigured', message: like(advice) });
      expect((await sql(`SELECT FROM pg_tables WHERE schemaname = 'public'`)).rowCount).toBe(0);
      await sql(advice);
      const service = await start(endpoint, 'first');
      expect([await service.readSchema(), service.warnings]).toEqual([schema, []]);
    });

  for (const [user, parameters, schema] of [
    ['first', withPath('staging'), 'staging'],
    ['first', withPath('public'), 'public'],
  ] as const)
    postgresTest(`${user} may begin another installation with "${parameters}"`, async ({ endpoint }) => {
      await install(endpoint, inLive('owner'));
      const service = await start(endpoint, user, parameters);
      expect([await service.readSchema(), service.warnings]).toEqual([schema, []]);
    });

  for (const user of ['owner', 'stranger', 'postgres'])
    postgresTest(`${user} begins another installation only with a search path`, async ({ endpoint }) => {
      const sql = await install(endpoint, inLive('owner'));
      await sql('ALTER ROLE owner RESET search_path');
      await expect(start(endpoint, user)).rejects.toThrow(`${inLive(user)} and restart; for a separate installation`);
      await sql(`ALTER ROLE ${user} SET search_path = public`);
      expect((await start(endpoint, user)).warnings).toEqual([]);
      await sql(`ALTER ROLE ${user} RESET search_path`);
      expect((await start(endpoint, user)).warnings).toEqual([]);
    });

  postgresTest('the refusal does not choose between two installations', async ({ endpoint }) => {
    await install(endpoint, inLive('owner'));
    await start(endpoint, 'owner', withPath('staging'));
    await expect(start(endpoint, 'first')).rejects.toThrow(/tables in live and staging.* search_path = SCHEMA/);
  });

  postgresTest('a user who may not use the first schema does not fall back to the second', async ({ endpoint }) => {
    await install(endpoint, inLive('owner'));
    await expect(start(endpoint, 'stranger', withPath('live,public'))).rejects.toThrow('GRANT USAGE ON SCHEMA live');
  });

  postgresTest("an installation that has its tables starts beside the owner's, and warns", async ({ endpoint }) => {
    await install(endpoint, inLive('owner'));
    await start(endpoint, 'first', withPath('public'));
    const service = await start(endpoint, 'first');
    expect([await service.readSchema(), service.warnings]).toEqual(['public', [like('tables in live')]]);
  });

  for (const [parameters, meant] of [
    ['schema=staging', 'staging'],
    ['currentSchema=staging', 'staging'],
    ['search_path=staging,public', 'staging'],
    [withPath('staging,public'), 'staging'],
    [withPath('mistyped,public'), 'mistyped'],
    [`schema=public&${withPath('staging,public')}`, 'staging'],
    ['schema=public', null],
    ['schema=', null],
    ['currentSchema=public,extensions', null],
    [withPath('pg_catalog,public'), null],
  ] as const)
    postgresTest(`${parameters} ${meant ? 'is refused' : 'uses the tables of public'}`, async (server) => {
      await install(server.endpoint, '');
      const starting = start(server.endpoint, 'owner', parameters);
      if (meant !== null) return expect(starting).rejects.toThrow(`uses the schema public, not ${meant},`);
      const service = await starting;
      expect([await service.readSchema(), service.warnings]).toEqual(['public', []]);
    });

  postgresTest("a later schema with the user's name does not stop an installation", async ({ endpoint }) => {
    const sql = await install(endpoint, '');
    await sql('CREATE SCHEMA AUTHORIZATION owner');
    const service = await start(endpoint, 'owner');
    expect([await service.readSchema(), service.warnings]).toEqual(['public', [like('not owner,')]]);
  });
});

describe('without a restart', () => {
  for (const [schema, statements] of [
    ['public', ''],
    ['live', inLive('owner', 'first', 'second')],
  ] as const)
    for (const removal of ['DROP ROLE first', 'REVOKE owner FROM first'])
      postgresTest(`one call fails after ${removal}, and the next has the new user: ${schema}`, async (server) => {
        const sql = await install(server.endpoint, statements);
        const service = await start(server.endpoint, 'first');
        service.rotateTo('second');
        await sql(removal);
        await expect(service.readSchema()).rejects.toMatchObject({ code: 'misconfigured' });
        expect([await service.readSchema(), service.warnings]).toEqual([schema, []]);
      });

  /** The search path of the new user leads to another installation. */
  async function rotateBesidePublic(endpoint: string, user: string, link = endpoint) {
    const sql = await install(endpoint, inLive('owner', 'first'));
    await start(endpoint, user, withPath('public'));
    const service = await start(link, 'first');
    service.rotateTo(user);
    await sql('DROP ROLE first');
    await expect(service.readSchema()).rejects.toMatchObject({ code: 'misconfigured' });
    return { ...service, sql };
  }

  postgresTest('a user with another search path stays in the schema, with a warning', async ({ endpoint }) => {
    const service = await rotateBesidePublic(endpoint, 'second');
    expect([await service.readSchema(), service.warnings]).toEqual(['live', [like(inLive('second'))]]);
  });

  postgresTest('a user without access to the schema is refused', async ({ endpoint }) => {
    const service = await rotateBesidePublic(endpoint, 'stranger');
    await expect(service.readSchema()).rejects.toMatchObject({ code: 'unavailable', message: like('USAGE') });
  });

  postgresTest('behind a pooler, a user is refused until it has the search path', async ({ endpoint }) => {
    const pooler = closeAfterTest(await Proxy.before(endpoint));
    pooler.isHastyPooler = true;
    const service = await rotateBesidePublic(endpoint, 'second', pooler.url);
    await expect(service.readSchema()).rejects.toMatchObject({ code: 'unavailable', message: like(inLive('second')) });
    await service.sql(inLive('second'));
    expect(await service.readSchema()).toBe('live');
  });
});
