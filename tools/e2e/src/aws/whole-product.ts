/** The life of a deployment on DynamoDB and NATS, as the manual describes it, under the policies of the template. */
import { randomUUID } from 'node:crypto';
import path from 'node:path';
import { parseEnv } from 'node:util';
import { anOp, someOps } from '@tidemark/op-store/testing';
import { startServices } from '@tidemark/tools-services';
import { skipped } from '@tidemark/tools-services/testing';
import { encodePush } from '@tidemark/wire';
import { ask, pullAll } from '../testing/http.ts';
import { type DynamodbPlace, dynamodbPlace } from '../testing/lifetime-dynamodb.ts';
import { closedAfterTest } from '../testing/lifetime-places.ts';
import { jsonOf } from '../testing/monitored-services.ts';
import { underPolicies } from '../testing/relay-dynamodb.ts';
import { eventually } from '../testing/eventually.ts';
import { AwsSite, eventsOf, USAGE } from './aws-site.ts';
import { tableSettings } from './aws-templates.ts';

export const TITLE = 'a log moves to DynamoDB, serves the commands, and is restored, cut, erased and moved out';

type CreateStack = (prefix: string, place: DynamodbPlace) => Promise<void>;

export async function wholeProduct(endpoint: string, createStack: CreateStack): Promise<void> {
  const { nats, stop } = await startServices({ nats: true });
  closedAfterTest({ close: stop });
  if (nats.kind === 'absent') return skipped(TITLE, nats.reason);
  const place = await dynamodbPlace(endpoint);
  const [first, restored] = [`first-${randomUUID()}`, `restored-${randomUUID()}`];
  for (const prefix of [first, restored]) await createStack(prefix, place);
  const site = await AwsSite.create({
    ...tableSettings(first),
    DYNAMODB_ENDPOINT: await underPolicies(endpoint),
    TIDEMARK_BROKER: 'nats',
    NATS_URL: nats.endpoint,
    INGEST_QUEUE_BYTES: '100000000',
    FOLD_SWEEP_SECS: '10',
  });
  await site.start();
  await site.post(1, 2);
  await site.untilTotal(1, 2);
  await site.succeeds('log move dynamodb');
  await finishMove(site, 'dynamodb');
  await useEvents(site);
  await useOps(site);
  await useConsumers(site);
  await inspect(site);
  await restore(site, place, restored);
  await cutAndErase(site, place);
  site.env.TIDEMARK_DATA = path.join(site.folder, 'moved-out');
  await finishMove(site, 'sqlite');
  expect(await site.post(1, 64)).toMatchObject({ succeeded: 1, duplicates: 1 });
  await site.untilTotal(1, 64);
}

async function finishMove(site: AwsSite, store: string): Promise<void> {
  await site.stop();
  const said = await site.succeeds(`log move ${store} --finish`);
  const settings = parseEnv(said.split('Start all services with:')[1]!);
  expect(settings).toMatchObject({ RELAY_STORE: store, FOLD_VIEWS: store, INGEST_DEDUPE: expect.any(String) });
  Object.assign(site.env, settings);
  await site.start();
}

async function useEvents(site: AwsSite): Promise<void> {
  expect(await site.post(1, 2, 4)).toMatchObject({ succeeded: 1, duplicates: 2 });
  const other = await ask(`${site.urls.ingest}/v1/ingest?table=usage&details=1`, '{"event_id":"e4","amount":5}');
  expect(other).toMatchObject({ content: 'different' });
  await site.succeeds('ingest --table usage --wait', site.write('usage.json', eventsOf(4, 8)));
  await site.untilTotal(1, 2, 4, 8);
  expect(await site.succeeds(`documents ${USAGE} all --json`)).toContain('"amount":15');
}

async function useOps(site: AwsSite): Promise<void> {
  const { relay } = site.urls;
  const file = site.write('ops.json', encodePush(someOps(60, 'a')));
  for (let time = 0; time < 2; time++) await site.succeeds('push notes', file);
  const pushIf = (opId: string) => fetch(`${relay}/v1/streams/notes/ops?head=60`, jsonOf(encodePush([anOp({ opId })])));
  const rivals = await Promise.all(['x', 'y', 'z'].map(pushIf));
  expect(rivals.map(({ status }) => status).sort()).toEqual([200, 412, 412]);
  expect((await site.succeeds('pull notes --json')).trim().split('\n')).toHaveLength(61);
  const register = (uuid: string) => ask(`${relay}/streams/notes/register`, `{"prefix":"ab","replica_uuid":"${uuid}"}`);
  expect(await register('one')).toEqual({ outcome: 'registered' });
  expect(await register('two')).toMatchObject({ outcome: 'reassigned' });
  await fetch(`${relay}/streams/notes/machines`, jsonOf('{"machine_id":"m","name":"m","interval_secs":300}'));
  expect(await ask(`${relay}/streams/notes/machines`)).toMatchObject({ machines: [{ machine_id: 'm' }] });
  expect(await site.succeeds('erase --stream notes --yes')).toContain('erased ops (61)');
  expect(await ask(`${relay}/streams/notes/machines`)).toMatchObject({ machines: [] });
}

async function useConsumers(site: AwsSite): Promise<void> {
  const consumer = `${site.urls.relay}/v1/streams/${USAGE}/consumers/billing`;
  await site.succeeds(`consumers create ${USAGE} billing --from 0`);
  const { lease } = await ask<{ lease: string }>(`${consumer}/claim`, '{"worker":"one","lease_secs":300}');
  await expect(ask(`${consumer}/claim`, '{"worker":"two"}')).rejects.toThrow(': 409 ');
  await ask(`${consumer}/commit`, JSON.stringify({ lease, cursor: 3 }));
  expect(await site.succeeds('consumers list --json')).toContain('"cursor":3');
  await site.succeeds(`consumers move ${USAGE} billing head`);
  await site.succeeds(`consumers remove ${USAGE} billing`);
}

async function inspect(site: AwsSite): Promise<void> {
  for (const words of ['status', 'fold streams', `fold mark ${USAGE}`, 'log verify --views'])
    expect(await site.succeeds(words)).toContain(USAGE);
  for (const words of ['doctor', 'dlq list', 'fold status', 'fold holes', `fold parked ${USAGE}`])
    await site.succeeds(words);
}

/** Stand-ins have no point-in-time recovery, so the items are copied. Views and ids are kept. */
async function restore(site: AwsSite, place: DynamodbPlace, prefix: string): Promise<void> {
  const tables = tableSettings(prefix);
  const copied = ['RELAY_DYNAMODB_TABLE', 'RELAY_DYNAMODB_REGISTRY_TABLE'];
  for (const name of copied) await place.copyTable(site.env[name]!, tables[name]!);
  await site.post(16);
  await site.untilTotal(1, 2, 4, 8, 16);
  await site.stop();
  for (const name of [...copied, 'FOLD_LEASES_TABLE']) site.env[name] = tables[name];
  site.env.FOLD_OPS_TABLE = tables.RELAY_DYNAMODB_TABLE;
  expect(await site.succeeds('restore --in-place')).toMatch(/^0\.usage .* will be rebuilt/m);
  await site.start();
  await site.untilTotal(1, 2, 4, 8);
  await site.succeeds('log resume-webhooks');
  await site.post(8, 16, 32);
  await site.untilTotal(1, 2, 4, 8, 16, 32);
}

async function cutAndErase(site: AwsSite, place: DynamodbPlace): Promise<void> {
  await site.stop();
  Object.assign(site.env, {
    TIDEMARK_ARCHIVE: `file://${site.folder}/archive`,
    RELAY_RETENTION_FILE: site.write('retention.json', '{"rules":[{"streams":["*"],"age":"1s"}]}'),
    RELAY_RETENTION_SECS: '1',
  });
  await site.start();
  const storedOps = async () =>
    (await place.items(site.env.RELAY_DYNAMODB_TABLE!)).filter(({ seq }) => BigInt(seq!.N!) > 0n);
  await eventually(async () => expect(await storedOps()).toHaveLength(1));
  const { ops } = await pullAll(site.urls.relay, USAGE);
  expect(ops.map(({ value }) => JSON.parse(value).amount).sort((a, b) => a - b)).toEqual([1, 2, 4, 8, 16, 32]);
  for (const words of ['readers', 'recover', `give-up ${USAGE}`, 'verify --views']) await site.succeeds(`log ${words}`);
  const mark = () => ask<{ epoch: number }>(`${site.urls.fold}/v1/streams/${USAGE}/watermark`);
  const { epoch } = await mark();
  await site.succeeds(`fold rebuild ${USAGE}`);
  await eventually(async () => expect((await mark()).epoch).toBeGreaterThan(epoch));
  await site.untilTotal(1, 2, 4, 8, 16, 32);
  expect(await site.succeeds('erase usage --yes')).toContain('erased ops and ids (6)');
  expect(await storedOps()).toEqual([]);
  expect(await site.post(1)).toMatchObject({ succeeded: 1 });
  await site.untilTotal(1);
}
