/** A table with a partition key, on the built services and each store. */
import { readdirSync, rmSync } from 'node:fs';
import { roleKey } from '@tidemark/tools-services';
import { STORES, type Store } from '../model/model.ts';
import { untilPasses } from '../testing/deployment.ts';
import { SECRET } from '../testing/receiver.ts';
import { type Servers, startServers } from '../testing/servers.ts';
import { buildServices } from '../testing/service-process.ts';
import { createStore } from '../testing/stores.ts';
import { CallsSite } from './job.ts';

const CUSTOMERS = 7;
const PARTITIONS = 4;
const FILE = {
  partitions: PARTITIONS,
  partition_key: 'customer',
  id_field: ['customer', 'event_id'],
  totals: { last: { by: ['customer'], latest: ['seconds'] } },
};
const STATES = '/v1/streams/0.calls/documents/trail';
const like = expect.stringContaining;

jest.setTimeout(300_000);
beforeAll(() => buildServices());

type KeyedCall = { event_id: string; customer: string; seconds: number };

/** Customers share their ids, which count once for each. */
const calls = (from: number, to: number): KeyedCall[] =>
  Array.from({ length: to - from }, (_, at) => from + at).map((n) => ({
    event_id: `call-${Math.floor(n / CUSTOMERS)}`,
    customer: `c${n % CUSTOMERS}`,
    seconds: n,
  }));

function secondsByCustomer(all: readonly Omit<KeyedCall, 'event_id'>[]): Record<string, number[]> {
  const groups = [...Map.groupBy(all, ({ customer }) => customer)];
  return Object.fromEntries(groups.map(([customer, group]) => [customer, group.map(({ seconds }) => seconds)]));
}

/** The state lists the seconds of a customer's calls. Each call emits, and a follower counts them. */
function writeModule(site: CallsSite, comment = ''): void {
  const source = `/* ${comment} */ export default { projections: [{
    kind: 'trail', table: 'calls', key: ({ data }) => [data.customer, ...(data.also ?? [])],
    fold: (state, { data }) => [...(state ?? []), data.seconds],
    emit: ({ data }) => ({ customer: data.key, seconds: data.after.at(-1) }),
  }, {
    kind: 'length', from: 'trail', key: ({ data }) => data.key + '/length', fold: (_, { data }) => data.after.length,
  }] };`;
  site.set({ FOLD_REDUCERS: site.write('module.mjs', source) });
}

/** On DynamoDB, only a fold-worker with a further policy may emit. */
async function start(site: CallsSite, others: readonly ('relay' | 'ingest')[] = ['relay', 'ingest']): Promise<void> {
  await site.start(others);
  const { url } = await site.addReplica('fold-worker', {
    AWS_ACCESS_KEY_ID: roleKey(['FoldWorker', 'FoldWorkerEmit']),
  });
  site.set({ FOLD_ADDR: new URL(url).host });
}

async function keyedSite(store: Store, servers?: Servers): Promise<CallsSite> {
  const site = await CallsSite.on(store, servers);
  site.writeTable(FILE);
  writeModule(site);
  return site;
}

async function readBodies(site: CallsSite, kind: string): Promise<Record<string, unknown>> {
  type Page = { documents: { id: string; fields: { body: unknown } }[] };
  const { documents } = await site.get<Page>(
    'fold-worker',
    `/v1/streams/0.calls/documents/${kind}?min_seq=head&wait=55`,
  );
  return Object.fromEntries(documents.map(({ id, fields }) => [id, fields.body]));
}

async function expectStates(site: CallsSite, count: number): Promise<void> {
  const expected = secondsByCustomer(calls(0, count));
  await site.get('relay', '/v1/intake?wait=55');
  await untilPasses(async () => expect(await readBodies(site, 'trail')).toEqual(expected));
  const lengths = Object.entries(expected).map(([customer, { length }]) => [`${customer}/length`, length]);
  expect(await readBodies(site, 'length')).toEqual(Object.fromEntries(lengths));
}

async function expectEmitted(site: CallsSite, count: number): Promise<void> {
  const route = '/streams/0.trail_emitted/ops?since=';
  const { floor } = await site.get<{ floor: number }>('relay', '/v1/streams/0.trail_emitted/head');
  const { ops } = await site.get<{ ops: { value: string }[] }>('relay', `${route}${floor}&limit=1000`);
  expect(secondsByCustomer(ops.map(({ value }) => JSON.parse(value)))).toEqual(secondsByCustomer(calls(0, count)));
}

async function post(site: CallsSite, call: object): Promise<{ status: number; text: string; op: string | null }> {
  const response = await site.fetch('ingest', '/v1/ingest?table=calls', { body: call });
  return { status: response.status, text: await response.text(), op: response.headers.get('tidemark-op') };
}

async function expectKeyIsFinal(site: CallsSite): Promise<void> {
  await site.stop(['ingest']);
  site.writeTable({ totals: FILE.totals });
  await site.start(['ingest']);
  expect(await post(site, calls(0, 1)[0]!)).toMatchObject({ status: 503, text: like('"partition_key') });
  expect((await site.run('status')).stdout).toContain('undo that edit');
  site.writeTable(FILE);
  await untilPasses(async () => expect((await post(site, calls(0, 1)[0]!)).status).toBe(200));
}

test('PAR-10: a backup from before the first event takes back the partitions from the archive', async () => {
  await using site = await keyedSite('sqlite');
  const rules = [{ streams: ['0.calls'], age: '1s' }];
  site.set({ TIDEMARK_ARCHIVE: `file://${site.path('archive')}`, RELAY_RETENTION_SECS: '1' });
  site.set({ RELAY_RETENTION_FILE: site.write('retention.json', { rules }) });
  await start(site);
  await site.tidemark('backup', 'backup');
  await site.send(calls(0, 40));
  await expectStates(site, 40);
  await untilPasses(async () =>
    expect(readdirSync(site.path('archive'), { recursive: true }).join()).toContain('layout.json'),
  );
  await site.stop();
  await site.tidemark('restore', 'backup', '--replace');
  await start(site);
  await site.send(calls(0, 60));
  await expectStates(site, 60);
  await expectEmitted(site, 60);
});

test('PAR-10: states and records go on after a cut', async () => {
  await using site = await keyedSite('sqlite');
  // Retention waits for the fold's next report.
  site.set({ FOLD_SWEEP_SECS: '10' });
  await start(site);
  await site.send(calls(0, 20));
  await expectStates(site, 20);
  await site.stop(['relay']);
  const rules = [{ streams: ['0.calls'], age: '1s', then: 'delete' }];
  site.set({ RELAY_RETENTION_FILE: site.write('retention.json', { rules }), RELAY_RETENTION_SECS: '1' });
  await site.start(['relay']);
  await untilPasses(async () =>
    expect(await site.get('fold-worker', '/v1/streams/0.calls/projections')).toMatchObject({ can_rebuild: false }),
  );
  await site.send(calls(0, 40));
  await expectStates(site, 40);
  await expectEmitted(site, 40);
});

describe('with servers', () => {
  let servers: Servers;
  beforeAll(async () => void (servers = await startServers()));
  afterAll(() => servers.stop());

  test.each(STORES)(
    'PAR-9, PAR-10: on %s, each key keeps its order through kills, lost ids and an erasure',
    async (store) => {
      await using site = await keyedSite(store, servers);
      await site.receiver.listen();
      const webhook = { name: 'crm', stream: '0.calls', from: 0, payload: '', url: `${site.receiver.url}/crm` };
      site.write('key', SECRET);
      site.set({
        RELAY_WEBHOOKS_FILE: site.write('webhooks.json', { webhooks: [{ ...webhook, secret_file: 'key' }] }),
      });
      await start(site);
      await site.send(calls(0, 40));
      await Promise.all([site.send(calls(30, 70)), site.kill('fold-worker')]);
      await start(site, []);
      await site.kill('ingest');
      site.set({ INGEST_DEDUPE: 'embedded' });
      rmSync(site.path('data/dedupe'), { recursive: true, force: true });
      await site.start(['ingest']);
      expect(await site.send(calls(0, 90))).toMatchObject({ duplicates: 0, failed: 0 });
      await expectStates(site, 90);
      await expectEmitted(site, 90);
      const delivered = () => (site.receiver.applied.get('crm') ?? []).map((body) => JSON.parse(body) as KeyedCall);
      await untilPasses(async () => expect(delivered()).toHaveLength(90));
      expect(secondsByCustomer(delivered())).toEqual(secondsByCustomer(calls(0, 90)));
      const latest = await site.tidemark('query', 'calls', 'last', '--by', 'customer', '--json');
      expect(latest.match(/"seconds":\d+/g)!.sort()).toEqual(
        calls(83, 90).map(({ seconds }) => `"seconds":${seconds}`),
      );
      await expectKeyIsFinal(site);

      const own = await post(site, calls(90, 91)[0]!);
      expect(await site.get('fold-worker', `${STATES}/c6?min_op=${own.op}&wait=55`)).toHaveProperty(
        'fields.body.12',
        90,
      );
      const { op } = await post(site, { event_id: 'shared', customer: 'c0', also: ['c1'], seconds: 0 });
      for (const key of ['c0', 'c1']) {
        const response = await site.fetch('fold-worker', `${STATES}/${key}?min_op=${op}&wait=55`);
        expect([response.status, await response.text()]).toEqual([409, like("by the event's partition key")]);
      }
      expect((await site.run('status')).stdout.match(/projections? .* of 0\.calls\S* ha\w+ failed/g)).toEqual([
        expect.stringMatching(/^projections (trail, length|length, trail) of 0.calls have failed$/),
      ]);
      expect(await site.tidemark('documents', '0.calls', '(failed) trail')).toContain('shared');
      const changes = await site.fetch('fold-worker', '/v1/streams/0.calls~1of4/changes/trail');
      expect([changes.status, await changes.text()]).toEqual([409, like('by the name of its table')]);

      expect(await site.tidemark('erase', 'calls', '--yes')).toContain('0.trail_emitted');
      await site.send(calls(0, 20));
      await expectStates(site, 20);
      await expectEmitted(site, 20);
      await site.tidemark('log', 'verify', '--views');
    },
  );

  test('PAR-9, PAR-10: states, records and the key survive moves and a change of code', async () => {
    await using site = await keyedSite('sqlite', servers);
    await start(site);
    let sent = 20;
    await site.send(calls(0, sent));
    await expectStates(site, sent);
    for (const store of ['postgres', 'dynamodb'] as const) {
      await createStore(site, store);
      await site.stop();
      const printed = await site.tidemark('log', 'move', store, '--finish', '--json');
      site.set(JSON.parse(printed.trim().split('\n').at(-1)!).settings);
      writeModule(site, store);
      await start(site, ['relay']);
      await expectKeyIsFinal(site);
      await site.send(calls(0, (sent += 20)));
      await expectStates(site, sent);
      await expectEmitted(site, sent);
    }
  });
});
