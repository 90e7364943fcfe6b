/** Version 0.10.0 has no lists in filters. It must refuse such a table, and never show figures that ignore a list. */
import { until } from '@tidemark/kernel/testing';
import type { Release } from '@tidemark/tools-services';
import { CallsSite, calls } from '../partitions/job.ts';
import { untilPasses } from '../testing/deployment.ts';
import { buildRelease, current } from '../testing/release.ts';
import { type Servers, startServers } from '../testing/servers.ts';
import { buildServices } from '../testing/service-process.ts';

const WITHOUT_LISTS: Release = 'b518395e';
const USAGE = '/v1/streams/0.calls/totals/usage';
const PLAIN = { totals: { usage: { by: [] } } };
let released: string;
let servers: Servers;

jest.setTimeout(300_000);
beforeAll(async () => {
  [released, servers] = await Promise.all([buildRelease(WITHOUT_LISTS), startServers(), buildServices()]);
});
afterAll(() => servers.stop());

async function expectCount(site: CallsSite, count: number): Promise<void> {
  expect(JSON.parse(await site.tidemark('query', 'calls', 'usage', '--strict', '--json'))).toEqual({ count });
}

async function redefine(site: CallsSite, revision: number, fields: object): Promise<void> {
  site.writeTable({ ...fields, revision });
  await untilPasses(async () => {
    const mark = await site.get('fold-worker', '/v1/streams/0.calls/watermark');
    expect(mark).toMatchObject({ revisions: { '(totals)': revision }, build: null });
  });
}

/** Returns a void's entry without its filter, for the events so far. */
async function endRange(): Promise<object> {
  const end = new Date(Date.now() + 1);
  await until(() => Date.now() > end.getTime());
  return { arrived_to: end.toISOString(), reason: 'wrong' };
}

test.concurrent.each([
  ['sqlite', {}],
  ['postgres', { partitions: 2 }],
] as const)(
  'OPS-5: a fold-worker of 0.10.0 beside this build leaves lists to it, on %s with %j',
  async (store, layout) => {
    await using site = await CallsSite.on(store, servers);
    site.writeTable({ ...PLAIN, ...layout });
    await site.start();
    site.build = released;
    const old = await site.addReplica('fold-worker');
    site.build = current;
    const askOld = async () => {
      const response = await fetch(old.url + USAGE);
      return { status: response.status, text: await response.text() };
    };
    await site.send(calls(0, 30));
    await expectCount(site, 30);
    expect(await askOld()).toEqual({ status: 200, text: expect.stringContaining('"count":30') });

    const entry = { where: { customer: ['c1', 'c2', null] }, ...(await endRange()) };
    await redefine(site, 2, { ...PLAIN, ...layout, void: [entry] });
    await site.send(calls(30, 60));
    await expectCount(site, 40);
    expect(await askOld()).toMatchObject({ status: 503 });

    await redefine(site, 3, { ...layout, totals: { usage: { by: [], where: { customer: ['c0', 'c1'] } } } });
    await site.send(calls(60, 90));
    await expectCount(site, 60);
    expect(await askOld()).toMatchObject({ status: 503 });
    await site.tidemark('log', 'verify', '--views');

    await redefine(site, 4, { ...PLAIN, ...layout });
    await expectCount(site, 90);
    expect(await askOld()).toEqual({ status: 200, text: expect.stringContaining('"count":90') });
  },
);

test.concurrent('OPS-5: a rollback to 0.10.0 has no totals until this build has removed the lists', async () => {
  await using site = await CallsSite.on('sqlite');
  site.writeTable(PLAIN);
  await site.start();
  await site.send(calls(0, 30));
  const range = await endRange();
  await redefine(site, 2, { ...PLAIN, void: [{ where: { customer: ['c1', 'c2'] }, ...range }] });
  await expectCount(site, 10);

  // Neither the earlier file nor a newer one lets 0.10.0 count the voided events again.
  for (const revision of [1, 3]) {
    await site.stop();
    site.writeTable({ ...PLAIN, revision });
    await site.switchTo(released);
    await site.send(calls(30, 33));
    await untilPasses(async () =>
      expect(JSON.stringify(await site.get('fold-worker', '/readyz'))).toContain('(totals 4)'),
    );
    expect(await site.run('fold', 'rebuild', '0.calls')).toMatchObject({ code: 1 });
    expect((await site.fetch('fold-worker', USAGE)).status).toBe(503);
  }
  await site.stop();
  site.writeTable({ ...PLAIN, revision: 2, void: [{ where: { customer: ['c1', 'c2'] }, ...range }] });
  await site.switchTo(current);
  await expectCount(site, 13);

  // The steps of the upgrade notes.
  await redefine(site, 3, { ...PLAIN, void: ['c1', 'c2'].map((customer) => ({ where: { customer }, ...range })) });
  await expectCount(site, 13);
  await site.switchTo(released);
  await site.send(calls(33, 36));
  await expectCount(site, 16);
  await site.tidemark('log', 'verify', '--views');
});

test.concurrent('OPS-5: neither the fold-worker nor the command of 0.10.0 bills as if a file had no list', async () => {
  await using site = await CallsSite.on('sqlite', servers, released);
  const query = () => site.run('query', 'calls', 'usage', '--strict', '--json');
  site.writeTable(PLAIN);
  await site.start();
  await site.send(calls(0, 30));
  await expectCount(site, 30);
  const voided = { ...PLAIN, void: [{ where: { customer: ['c1', 'c2'] }, ...(await endRange()) }] };
  site.writeTable({ ...voided, revision: 2 });
  await untilPasses(async () => expect((await site.get('fold-worker', USAGE)).warning).not.toBeNull());
  expect(await query()).toMatchObject({ code: 1, stderr: expect.stringContaining('the table file is invalid') });

  await site.switchTo(current);
  site.build = released;
  await expectCount(site, 10);
  await redefine(site, 3, { totals: { usage: { by: [], where: { customer: ['c0', 'c1'] } } } });
  expect(await query()).toMatchObject({ code: 1, stdout: '', stderr: expect.stringContaining('can only be compared') });
});
