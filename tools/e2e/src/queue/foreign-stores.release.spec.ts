import { rmSync, symlinkSync } from 'node:fs';
import { serverTests } from '@tidemark/tools-services/testing';
import { ask } from '../testing/http.ts';
import { operatorCommand } from '../testing/operator-command.ts';
import { query as sql } from '../testing/postgres-address.ts';
import { buildServices } from '../testing/service-process.ts';
import { QueueSite, withIds } from './queue-site.ts';

const postgresTest = serverTests('postgres');
const natsTest = serverTests('nats');

jest.setTimeout(180_000);
beforeAll(buildServices);

const query = (site: QueueSite) => site.tidemark('query', 'usage', 'all', '--strict', '--csv');
const refusal = (text: string) => ({ code: 1, stderr: expect.stringContaining(text) });
const complete = (count: number) => ({ code: 0, stdout: expect.stringMatching(new RegExp(`^${count}\\s*$`, 'm')) });

test('QRY-8: a total is not complete while ingest has another queue, and is once that queue is drained', async () => {
  await using site = new QueueSite();
  await site.start('relay', 'ingest', 'fold-worker');
  await site.post(withIds('right', 2));
  expect(await query(site)).toMatchObject(complete(2));

  await site.stop(['ingest']);
  expect(await query(site)).toMatchObject({ ...complete(2), stderr: expect.stringContaining('cannot be reached') });
  const wrong = { TIDEMARK_DATA: site.path('wrong') };
  await site.launch('ingest', wrong);
  await site.post(withIds('astray', 3));
  expect(await query(site)).toMatchObject(refusal('to a queue that the relay does not read'));

  await site.stop(['ingest']);
  await site.start('ingest');
  const drain = { ...wrong, RELAY_SQLITE_FILE: site.path('relay.sqlite'), RELAY_ADDR: '127.0.0.1:0' };
  const { url } = await site.launch('relay', drain);
  expect(await ask(`${url}/v1/intake?wait=50`)).toEqual({ pending: 0 });
  expect(await query(site)).toMatchObject(complete(5));
});

/** Lets an ingest with these settings take three events, and stops it. Two events are in the log by then. */
async function postAstray(site: QueueSite, wrong: NodeJS.ProcessEnv): Promise<void> {
  await site.start('relay', 'ingest', 'fold-worker');
  await site.post(withIds('right', 2));
  expect(await query(site)).toMatchObject(complete(2));
  await site.stop(['ingest']);
  await site.launch('ingest', wrong);
  await site.post(withIds('astray', 3));
  await site.stop(['ingest']);
}

async function drain(site: QueueSite, wrong: NodeJS.ProcessEnv): Promise<void> {
  const { url } = await site.launch('relay', { ...wrong, RELAY_ADDR: '127.0.0.1:0' });
  expect(await ask(`${url}/v1/intake?wait=50`)).toEqual({ pending: 0 });
}

async function newDatabase(endpoint: string, name: string): Promise<string> {
  await sql(endpoint, `CREATE DATABASE ${name}`);
  return Object.assign(new URL(endpoint), { pathname: name }).href;
}

natsTest("QRY-8: the relay's data folder tells of a stopped ingest's other broker", async ({ endpoint }) => {
  await using site = new QueueSite();
  const wrong = { TIDEMARK_BROKER: 'nats', NATS_URL: endpoint, TIDEMARK_NATS_PREFIX: site.prefix };
  await postAstray(site, wrong);
  expect(await query(site)).toMatchObject(refusal('tenant 0 has 3 events in another broker (nats)'));
  await site.start('ingest');
  await drain(site, wrong);
  expect(await query(site)).toMatchObject(complete(5));
});

postgresTest("QRY-8: the relay's database tells of a stopped ingest's queue in it", async ({ endpoint }) => {
  await using site = new QueueSite({ RELAY_STORE: 'postgres', FOLD_OP_STORE: 'postgres' });
  site.env['DATABASE_URL'] = await newDatabase(endpoint, 'with_queue');
  const wrong = { TIDEMARK_BROKER: 'postgres', TIDEMARK_DATA: site.path('wrong') };
  await postAstray(site, wrong);
  expect(await query(site)).toMatchObject(refusal('tenant 0 has 3 events in another broker (postgres)'));
  await drain(site, wrong);
  expect(await query(site)).toMatchObject(complete(5));
});

postgresTest('QRY-8: the id store tells of an ingest that was stopped, and then corrected', async ({ endpoint }) => {
  await using site = new QueueSite({ TIDEMARK_STORE: 'postgres' });
  site.env['DATABASE_URL'] = await newDatabase(endpoint, 'with_ids');
  const wrong = { TIDEMARK_BROKER: 'embedded', TIDEMARK_DATA: site.path('wrong') };
  await postAstray(site, wrong);
  expect(await query(site)).toMatchObject(refusal('had events in another broker, which no relay read'));
  await site.start('ingest');
  expect(await query(site)).toMatchObject(refusal('had events in another broker, which no relay read'));
  expect(await site.post(withIds('astray', 3))).toMatchObject({ duplicates: 0 });
  await drain(site, wrong);
  const accepted = await site.tidemark('query', 'usage', 'all', '--strict', '--csv', '--accept', 'queue-losses=1');
  expect(accepted).toMatchObject(complete(5));
});

test("QRY-8: a total that a drill's fold-worker has rebuilt is not complete until the views are emptied", async () => {
  await using site = new QueueSite();
  await site.start('relay', 'ingest', 'fold-worker');
  await site.post(withIds('early', 3));
  await site.stored();
  expect(await site.tidemark('backup', site.path('backup'))).toMatchObject({ code: 0 });
  await site.post(withIds('late', 2));
  expect(await query(site)).toMatchObject(complete(5));

  const drill = { TIDEMARK_DATA: site.path('drill'), FOLD_ADDR: '127.0.0.1:0' };
  const inDrill = operatorCommand('tidemark', { ...process.env, ...site.env, ...drill });
  expect(await inDrill('restore', site.path('backup'), '--leave-archive')).toMatchObject({ code: 0 });
  for (const end of ['', '-wal', '-shm']) rmSync(site.path(`drill/views.sqlite${end}`), { force: true });
  symlinkSync(site.path('views.sqlite'), site.path('drill/views.sqlite'));
  const worker = await site.launch('fold-worker', drill);
  await worker.process.logs(({ message }) => String(message).startsWith('rebuild complete'));
  expect(await query(site)).toMatchObject(refusal('folded from a restored copy of the log'));

  await site.stop(['fold-worker']);
  for (const end of ['', '-wal', '-shm']) rmSync(site.path(`views.sqlite${end}`), { force: true });
  await site.start('fold-worker');
  expect(await query(site)).toMatchObject(complete(5));
});
