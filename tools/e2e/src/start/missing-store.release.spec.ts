import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { anOp } from '@tidemark/op-store/testing';
import { clusterTests, serverTests } from '@tidemark/tools-services/testing';
import { encodePush } from '@tidemark/wire';
import pg from 'pg';
import { eventually } from '../testing/eventually.ts';
import { post } from '../testing/http.ts';
import type { ServiceName } from '../testing/launcher.ts';
import { ServiceProcess, buildServices } from '../testing/service-process.ts';

const postgresTest = serverTests('postgres');
const natsTest = serverTests('nats');
const clusterTest = clusterTests();

let folder: string;
const running: ServiceProcess[] = [];

beforeAll(buildServices, 120_000);
beforeEach(() => (folder = mkdtempSync(path.join(tmpdir(), 'tidemark-missing-'))));
afterEach(async () => {
  for (const service of running.splice(0)) await service.destroy();
  rmSync(folder, { recursive: true });
});

const ADDRESS = { relay: 'RELAY_ADDR', ingest: 'INGEST_ADDR', 'fold-worker': 'FOLD_ADDR' } as const;

function start(name: ServiceName, env: NodeJS.ProcessEnv): ServiceProcess {
  const service = new ServiceProcess(name, { TIDEMARK_DATA: folder, [ADDRESS[name]]: '127.0.0.1:0', ...env });
  running.push(service);
  return service;
}

/** Where a service answers while its stores are away. */
async function waiting(service: ServiceProcess): Promise<string> {
  const { address } = await service.logs(({ message }) => message === 'listening for probes until the stores respond');
  return String(address);
}

const ask = async (url: string, init?: RequestInit) => {
  const answer = await fetch(url, init);
  return [answer.status, await answer.text(), answer.headers.get('tidemark-outcome')];
};

const createDatabase = (endpoint: string, name: string) =>
  runSql(endpoint, `CREATE DATABASE ${name} ENCODING 'UTF8' TEMPLATE template0`);

async function runSql(endpoint: string, sql: string): Promise<void> {
  const client = new pg.Client({ connectionString: endpoint });
  await client.connect();
  await client.query(sql);
  await client.end();
}

postgresTest(
  'OPS-8: services whose database is missing wait for it, alive and not ready, and then serve the same address',
  async ({ endpoint }) => {
    const name = `missing_${process.pid}`;
    const url = new URL(endpoint);
    url.pathname = `/${name}`;
    const env = { TIDEMARK_STORE: 'postgres', DATABASE_URL: url.href };
    const services = (['relay', 'ingest', 'fold-worker'] as const).map((one) => start(one, env));
    const places = await Promise.all(services.map(waiting));
    for (const place of places) {
      expect(await ask(`${place}/livez`)).toEqual([200, '{"status":"ok"}', null]);
      const [status, body] = await ask(`${place}/readyz`);
      expect([status, body]).toEqual([503, expect.stringMatching(/"(op_store|broker)":"cannot be reached since the/)]);
      expect(body).not.toContain(name);
    }
    const push = { method: 'POST', body: '{"ops":[]}', headers: { 'content-type': 'application/json' } };
    const refused = [503, 'temporarily unavailable: try again later', 'not-done'];
    expect(await ask(`${places[0]}/streams/s/ops`, push)).toEqual(refused);
    await createDatabase(endpoint, name);
    const listening = await Promise.all(services.map((service) => service.listening()));
    expect(listening.map((one) => one.url)).toEqual(places);
    for (const place of places) expect((await ask(`${place}/readyz`))[0]).toBe(200);
    expect((await ask(`${places[0]}/streams/s/ops`, push))[0]).toBe(200);
    for (const service of services) expect(await service.stop()).toMatchObject({ code: 0, stderr: '' });
  },
  120_000,
);

postgresTest(
  'OPS-8: every request is answered while a service that has waited begins to serve',
  async ({ endpoint }) => {
    const name = `late_${process.pid}`;
    const relay = start('relay', { TIDEMARK_STORE: 'postgres', DATABASE_URL: new URL(`/${name}`, endpoint).href });
    const place = await waiting(relay);
    const begun = request(`${place}/streams/s/ops`, { method: 'POST' });
    const answered = once(begun, 'response');
    begun.write('{"ops":');
    const callers = Array.from({ length: 4 }, async () => {
      for (;;) {
        const [status] = await ask(`${place}/streams/s/ops`);
        if (status !== 503) return status;
      }
    });
    await createDatabase(endpoint, name);
    expect(await Promise.all(callers)).toEqual([200, 200, 200, 200]);
    begun.end('[]}');
    const [{ statusCode, headers }] = await answered;
    expect([statusCode, headers['tidemark-outcome']]).toEqual([503, 'not-done']);
    expect(await relay.stop()).toMatchObject({ code: 0, stderr: '' });
  },
  120_000,
);

postgresTest('OPS-8: what waiting cannot cure ends the process at once', async ({ endpoint }) => {
  const env = { RELAY_STORE: 'postgres', DATABASE_URL: `${endpoint}?sslmode=require` };
  const { code, stderr } = await start('relay', { ...env, RELAY_PG_CA_FILE: `${folder}/none.pem` }).exited;
  expect([code, stderr]).toEqual([1, expect.stringMatching(/^relay: cannot start: RELAY_PG_CA_FILE: .*\n$/)]);
});

postgresTest(
  'OPS-8, OPS-6: with a grace period a relay without its database stays ready, and refuses pushes as not done',
  async (postgres) => {
    const env = { RELAY_STORE: 'postgres', RELAY_INTAKE: 'off', DATABASE_URL: postgres.endpoint };
    const [patient, released] = [start('relay', { ...env, TIDEMARK_STORE_GRACE_SECS: '600' }), start('relay', env)];
    const [{ url }, other] = [await patient.listening(), await released.listening()];
    await postgres.server.crash();
    expect(await ask(`${url}/readyz`)).toEqual([200, expect.stringMatching(/"op_store":"temporarily unavail/), null]);
    expect((await ask(`${other.url}/readyz`))[0]).toBe(503);
    const refused = await post(`${url}/streams/s/ops`, encodePush([anOp()]));
    expect([refused.status, refused.headers.get('tidemark-outcome')]).toEqual([503, 'not-done']);
    expect(Number(refused.headers.get('retry-after'))).toBeGreaterThan(0);
    await postgres.server.restart();
    expect(await ask(`${url}/readyz`)).toEqual([200, '{"status":"ok","checks":{"op_store":"ok"}}', null]);
    for (const service of [patient, released]) expect(await service.stop()).toMatchObject({ code: 0 });
  },
  120_000,
);

natsTest(
  'OPS-8, OPS-3: a service waits for NATS, names the setting, and ends in order when it is told to stop meanwhile',
  async (nats) => {
    await nats.server.crash();
    const env = { TIDEMARK_BROKER: 'nats', NATS_URL: nats.endpoint };
    const [ingest, relay] = [start('ingest', env), start('relay', env)];
    await Promise.all([waiting(ingest), waiting(relay)]);
    const { reason } = await ingest.logs(({ store }) => store === 'broker');
    expect(reason).toMatch(/^NATS_URL: /);
    expect(await relay.stop()).toMatchObject({ code: 0, stderr: '' });
    await nats.server.restart();
    const { url } = await ingest.listening();
    expect((await ask(`${url}/readyz`))[0]).toBe(200);
    expect(await ingest.stop()).toMatchObject({ code: 0, stderr: '' });
  },
  120_000,
);

/** Starts one ingest without a folder of tables, and one with it. */
function startIngests(env: NodeJS.ProcessEnv): ServiceProcess[] {
  const tables = path.join(folder, 'tables');
  mkdirSync(path.join(tables, '0/tables'), { recursive: true });
  writeFileSync(path.join(tables, '0/tables/events.json'), '{}');
  const withFolder = { ...env, TIDEMARK_TABLES_DIR: tables, TIDEMARK_DATA: path.join(folder, 'second') };
  return [start('ingest', env), start('ingest', withFolder)];
}

async function createQueue(env: NodeJS.ProcessEnv): Promise<void> {
  const ingest = start('ingest', env);
  await ingest.listening();
  await ingest.stop();
}

async function expectToOutlive(env: NodeJS.ProcessEnv, endOutage: () => Promise<unknown>): Promise<void> {
  const ingests = startIngests(env);
  for (const ingest of ingests) {
    await ingest.logs(({ store }) => store === 'broker');
    const url = await waiting(ingest);
    expect([(await ask(`${url}/livez`))[0], (await ask(`${url}/readyz`))[0]]).toEqual([200, 503]);
  }
  await endOutage();
  // The ingest without a folder refuses posts once the other has noted its folder, so it only has to finish its start.
  const [, { url }] = await Promise.all([ingests[0]!.listening(), ingests[1]!.listening()]);
  await eventually(async () => expect((await post(`${url}/v1/ingest?table=events`, '{}')).status).toBe(200), 60_000);
}

postgresTest(
  'OPS-8: ingest waits while its database is read-only, and then takes events',
  async ({ endpoint }) => {
    const name = `read_only_${process.pid}`;
    await createDatabase(endpoint, name);
    const env = { TIDEMARK_STORE: 'postgres', DATABASE_URL: new URL(`/${name}`, endpoint).href };
    await createQueue(env);
    await runSql(endpoint, 'ALTER SYSTEM SET default_transaction_read_only = on');
    await runSql(endpoint, 'SELECT pg_reload_conf()');
    const makeWritable = async () => {
      await runSql(endpoint, 'ALTER SYSTEM RESET default_transaction_read_only');
      await runSql(endpoint, 'SELECT pg_reload_conf()');
    };
    await expectToOutlive(env, makeWritable).finally(makeWritable);
  },
  120_000,
);

clusterTest(
  'OPS-8: ingest waits while the only server of its queue is away, and then takes events',
  async (cluster) => {
    const env = { TIDEMARK_BROKER: 'nats', NATS_URL: cluster.endpoints.join(), TIDEMARK_NATS_REPLICAS: '1' };
    await createQueue(env);
    const { server } = await cluster.leaderOf('tidemark_INGEST_0');
    await server.shutDown();
    await expectToOutlive(env, () => server.restart());
  },
  180_000,
);

postgresTest(
  'OPS-8: ingest does not wait for a missing privilege on its queues',
  async ({ endpoint }) => {
    const name = `limited_${process.pid}`;
    await createDatabase(endpoint, name);
    const url = new URL(`/${name}`, endpoint);
    await createQueue({ TIDEMARK_STORE: 'postgres', DATABASE_URL: url.href });
    await runSql(url.href, `CREATE ROLE ${name} LOGIN; GRANT ALL ON ALL TABLES IN SCHEMA public TO ${name}`);
    await runSql(url.href, `REVOKE INSERT, UPDATE ON queue_queues FROM ${name}`);
    url.username = name;
    for (const ingest of startIngests({ TIDEMARK_STORE: 'postgres', DATABASE_URL: url.href }))
      expect(await ingest.exited).toMatchObject({ code: 1, stderr: expect.stringContaining('queue_queues') });
  },
  120_000,
);

natsTest(
  'OPS-8: ingest does not wait for room on a single NATS server',
  async ({ endpoint }) => {
    const env = { TIDEMARK_BROKER: 'nats', NATS_URL: endpoint, TIDEMARK_NATS_PREFIX: 'huge' };
    for (const ingest of startIngests({ ...env, INGEST_QUEUE_BYTES: String(2 ** 49) }))
      expect(await ingest.exited).toMatchObject({ code: 1, stderr: expect.stringContaining('max_file_store') });
  },
  120_000,
);

test('OPS-8: ingest does not wait for a missing folder of tables', async () => {
  const missing = path.join(folder, 'none');
  const { code, stderr } = await start('ingest', { TIDEMARK_TABLES_DIR: missing }).exited;
  expect([code, stderr]).toEqual([1, `ingest: TIDEMARK_TABLES_DIR: cannot read ${missing} (ENOENT)\n`]);
}, 120_000);
