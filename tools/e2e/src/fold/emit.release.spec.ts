/** What a projection emits reaches a webhook once, on the built services and each store. */
import { rmSync } from 'node:fs';
import { roleKey, startFaultProxy } from '@tidemark/tools-services';
import { STORES } from '../model/model.ts';
import { CallsSite } from '../partitions/job.ts';
import { untilPasses } from '../testing/deployment.ts';
import { query } from '../testing/postgres-address.ts';
import { SECRET } from '../testing/receiver.ts';
import { type Servers, startServers } from '../testing/servers.ts';
import { buildServices } from '../testing/service-process.ts';
import { copyStores } from '../testing/stores.ts';

const EMITTED = '0.spent_emitted';
const MAY_EMIT = { AWS_ACCESS_KEY_ID: roleKey(['FoldWorker', 'FoldWorkerEmit']) };
const like = expect.stringContaining;

let servers: Servers;
jest.setTimeout(300_000);
beforeAll(async () => void ([servers] = await Promise.all([startServers(), buildServices()])));
afterAll(() => servers.stop());

/** It counts the calls of each customer, and emits at every `nth` one. */
function writeModule(site: CallsSite, nth: number, kind = 'spent'): void {
  const source = `export default { projections: [{
    kind: '${kind}', table: 'calls', key: ({ data }) => data.customer, fold: (state) => (state ?? 0) + 1,
    emit: ({ data }) => (data.after % ${nth} === 0 ? { told: data.key + data.after } : null),
  }] };`;
  site.set({ FOLD_REDUCERS: site.write('module.mjs', source) });
}

async function prepare(site: CallsSite): Promise<void> {
  await site.receiver.listen();
  const webhook = { name: 'alerts', stream: EMITTED, from: 0, payload: '', url: `${site.receiver.url}/alerts` };
  site.write('key', SECRET);
  site.set({ RELAY_WEBHOOKS_FILE: site.write('webhooks.json', { webhooks: [{ ...webhook, secret_file: 'key' }] }) });
  site.writeTable({ ordered: true });
  writeModule(site, 2);
}

let sent = 0;
/** Each letter is a call of that customer. */
const send = (site: CallsSite, customers: string) =>
  site.send(Array.from(customers, (customer) => ({ event_id: ++sent, customer, seconds: 1 })));

async function startWorker(site: CallsSite, settings: NodeJS.ProcessEnv = MAY_EMIT): Promise<void> {
  site.set({ FOLD_ADDR: new URL((await site.addReplica('fold-worker', settings)).url).host });
}

const told = ({ receiver }: CallsSite): string =>
  (receiver.applied.get('alerts') ?? []).map((body) => JSON.parse(body).told).join(' ');

/** Waits for the last record, so that a wrong one before it fails at once. */
async function expectTold(site: CallsSite, records: string): Promise<void> {
  await untilPasses(async () => expect(told(site).split(' ')).toContain(records.split(' ').at(-1)));
  expect([told(site), site.receiver.problems]).toEqual([records, []]);
}

const headOf = (site: CallsSite, stream: string) =>
  site.get<{ head: number; floor: number }>('relay', `/v1/streams/${stream}/head`);

test.each(STORES)('PRJ-5: on %s, records come once through a kill, an edit, a rename and an erasure', async (store) => {
  await using site = await CallsSite.on(store, servers);
  await prepare(site);
  await site.start(['relay', 'ingest']);
  await startWorker(site);
  await send(site, 'aaab');
  await expectTold(site, 'a2');
  await Promise.all([send(site, 'ab'), site.kill('fold-worker')]);
  await Promise.all([startWorker(site), startWorker(site)]);
  await expectTold(site, 'a2 a4 b2');
  const states = '/v1/streams/0.calls/documents/spent?min_seq=head&wait=55';
  await site.get('fold-worker', states);

  await site.stop(['fold-worker']);
  writeModule(site, 1);
  await send(site, 'a');
  await startWorker(site);
  await expectTold(site, 'a2 a4 b2 a5');
  expect(await site.tidemark('pull', EMITTED)).toMatch(/told\W+a5/);
  expect(await site.tidemark('documents', EMITTED, 'spent_emitted', '--wait')).toMatch(/told\W+a5/);
  const posted = await site.fetch('ingest', '/v1/ingest?table=spent_emitted', { body: { event_id: 'own' } });
  expect(posted.status).toBe(404);
  await site.tidemark('log', 'verify', '--views');
  expect(await site.get('fold-worker', '/v1/streams/0.calls/documents')).toMatchObject({
    kinds: ['calls', 'per_customer', 'spent'],
  });

  await site.stop(['fold-worker']);
  writeModule(site, 1, 'renamed');
  await startWorker(site);
  await send(site, 'c');
  await untilPasses(async () => expect(await headOf(site, '0.renamed_emitted')).toMatchObject({ head: 1 }));
  expect(await site.tidemark('erase', 'calls', '--yes')).toContain(`${EMITTED}: erased ops (4)`);
  for (const kind of ['spent_emitted', 'renamed_emitted']) {
    expect(await site.tidemark('pull', `0.${kind}`)).not.toContain('told');
    expect(await site.get('fold-worker', `/v1/streams/0.${kind}/documents/${kind}`)).toMatchObject({ documents: [] });
  }

  await send(site, 'd');
  await untilPasses(async () => expect(await site.tidemark('pull', '0.renamed_emitted')).toMatch(/told\W+d1/));
});

describe('PRJ-5: on DynamoDB, views that are kept through a restore, where the backup lacks a record', () => {
  const STATES = '/v1/streams/0.calls/documents/spent?min_seq=head&wait=55';

  /** Takes a backup that has the fourth event but not its record. The views then get that event. */
  async function backUp(site: CallsSite, deletesOps = false) {
    await prepare(site);
    const writeRules = (...rules: object[]) => site.write('retention.json', { rules });
    if (deletesOps) site.set({ RELAY_RETENTION_FILE: writeRules(), RELAY_RETENTION_SECS: '1', FOLD_SWEEP_SECS: '10' });
    await site.start(['relay', 'ingest']);
    await startWorker(site);
    await send(site, 'aa');
    await expectTold(site, 'a2');
    await site.get('fold-worker', STATES);
    if (deletesOps) {
      writeRules({ streams: ['0.calls'], age: '1s', then: 'delete' });
      await untilPasses(async () => expect(await headOf(site, '0.calls')).toMatchObject({ floor: 1 }));
      writeRules();
    }
    await site.stop(['fold-worker']);
    await send(site, 'aa');
    await untilPasses(async () => expect(await headOf(site, '0.calls')).toMatchObject({ head: 4 }));
    const putBack = await copyStores(site);
    await startWorker(site);
    await site.get('fold-worker', STATES);
    return async (keepsViews: boolean) => {
      await site.stop();
      await site.tidemark('restore', ...(await putBack(keepsViews)));
      await site.start(['relay', 'ingest']);
      await startWorker(site);
    };
  }

  async function expectStored(site: CallsSite, records: string): Promise<void> {
    await send(site, 'aa');
    const readTold = async (): Promise<string> => {
      const { ops } = await site.get<{ ops: { value: string }[] }>('relay', `/streams/${EMITTED}/ops`);
      return ops.map(({ value }) => JSON.parse(value).told).join(' ');
    };
    await untilPasses(async () => expect(await readTold()).toContain('a6'));
    expect(await readTold()).toBe(records);
  }

  test.each([
    ['the same code', 2, 'a2 a4 a6'],
    ['other code, which repeats no earlier event', 1, 'a2 a4 a5 a6'],
  ])('emit it again with %s', async (_, nth, records) => {
    await using site = await CallsSite.on('dynamodb', servers);
    const restore = await backUp(site);
    writeModule(site, nth);
    await restore(true);
    await expectStored(site, records);
  });

  test.each([
    ['restore the views too', 'a2 a4 a6'],
    ['tidemark fold rebuild 0.calls --accept-loss', 'a2 a6'],
  ])('refuse reads if ops were deleted, until you follow "%s"', async (fix, records) => {
    await using site = await CallsSite.on('dynamodb', servers);
    const restore = await backUp(site, true);
    await restore(true);
    const response = await site.fetch('fold-worker', STATES);
    expect([response.status, await response.text()]).toEqual([409, like(fix)]);
    await untilPasses(async () => expect(await site.run('status')).toMatchObject({ stdout: like(fix) }));
    if (fix.startsWith('tidemark')) await site.tidemark(...fix.split(' ').slice(1));
    else await restore(false);
    await expectStored(site, records);
    await site.get('fold-worker', STATES);
  });
});

test('PRJ-5: --replace says that it emits again, and a consumer gets the records under their earlier ids', async () => {
  await using site = await CallsSite.on('sqlite');
  await prepare(site);
  site.writeTable({ ordered: true, totals: { daily: { by: [{ field: 'time', every: 'day' }] } } });
  await site.start();
  const rows = Array.from('aaaa', (customer, nth) => ({ event_id: `e${nth}`, customer, time: '2026-01-01T00:00:00Z' }));
  site.write('calls.ndjson', rows.map((row) => JSON.stringify(row)).join('\n'));
  const importing = ['ingest', 'calls.ndjson', '--table', 'calls'];
  await site.tidemark(...importing, '--wait');
  await site.get('fold-worker', `/v1/streams/${EMITTED}/watermark?min_seq=2&wait=55`);
  const pulled = async () => (await site.get<{ ops: { op_id: string }[] }>('relay', `/streams/${EMITTED}/ops`)).ops;
  const ids = (await pulled()).map((op) => op.op_id);
  expect(ids).toHaveLength(2);
  await site.tidemark('consumers', 'create', EMITTED, 'mailer', '--from', 'head');

  expect(await site.run(...importing, '--replace', '--yes')).toMatchObject({ code: 0, stderr: like('emit again') });
  await untilPasses(async () => expect((await pulled()).map((op) => op.op_id)).toEqual(ids));
  expect(await site.get('relay', `/v1/streams/${EMITTED}/consumers/mailer`)).toMatchObject({ lag: 2 });
  expect(await site.run('status')).toMatchObject({ code: 0 });
});

async function expectPause(site: CallsSite, fix: string): Promise<void> {
  await send(site, 'aaa');
  await untilPasses(async () => expect(await site.run('status')).toMatchObject({ stdout: like(fix) }));
  const response = await site.fetch('fold-worker', '/v1/streams/0.calls/documents/spent/a?min_seq=head&wait=5');
  expect([response.status, await response.text()]).toEqual([409, like(fix)]);
  await send(site, 'a');
  await untilPasses(async () =>
    expect(await site.get('fold-worker', '/v1/streams/0.calls/totals/per_customer')).toMatchObject({
      rows: [{ count: 4 }],
    }),
  );
}

test('PRJ-5: a table of that name has to go before the records come, and the advice ends the pause', async () => {
  await using site = await CallsSite.on('sqlite');
  await prepare(site);
  site.saveTable('spent_emitted', {});
  await site.start();
  await site.post('ingest', '/v1/ingest?table=spent_emitted', { body: { event_id: 'own', told: 'own' } });
  await expectPause(site, 'remove the file');
  rmSync(site.path('tables/0/tables/spent_emitted.json'));
  await untilPasses(async () => expect((await site.run('status')).stdout).toContain(`run tidemark erase ${EMITTED}`));
  await site.tidemark('erase', EMITTED, '--yes');
  await expectTold(site, 'own a2 a4');
  expect(await site.tidemark('pull', EMITTED)).toMatch(/told\W+a4/);
});

test('PRJ-5: on Postgres, a worker that may only read the log says so, and emits after the grant', async () => {
  await using site = await CallsSite.on('postgres', servers);
  await prepare(site);
  await site.start();
  await site.stop(['fold-worker']);
  const url = site.env.DATABASE_URL!;
  const { rows } = await query(
    url,
    "SELECT string_agg(tablename, ',') AS views FROM pg_tables WHERE tablename ~ '^view_'",
  );
  await query(
    url,
    'CREATE ROLE tidemark_fold LOGIN',
    'GRANT SELECT ON ALL TABLES IN SCHEMA public TO tidemark_fold',
    `GRANT INSERT, UPDATE, DELETE ON ${rows[0].views} TO tidemark_fold`,
  );
  await startWorker(site, { DATABASE_URL: Object.assign(new URL(url), { username: 'tidemark_fold' }).href });
  await expectPause(site, 'docs/operating/postgres.md#permissions');
  await query(url, 'GRANT INSERT, UPDATE ON ALL TABLES IN SCHEMA public TO tidemark_fold');
  await expectTold(site, 'a2 a4');
});

test('PRJ-5: on DynamoDB, a worker without the policy says so, and emits once it has that', async () => {
  const proxy = await startFaultProxy(servers.emulator);
  await using site = await CallsSite.on('dynamodb', { ...servers, dynamodb: proxy.endpoint });
  try {
    await prepare(site);
    await site.start();
    await expectPause(site, 'FoldWorkerEmitPolicy');
    await site.stop(['fold-worker']);
    await startWorker(site);
    await expectTold(site, 'a2 a4');
  } finally {
    await site.killAll();
    const denied = proxy.denied();
    await proxy.close();
    expect(denied.filter((denial) => !denial.startsWith('role-FoldWorker: ops '))).toEqual([]);
  }
});
