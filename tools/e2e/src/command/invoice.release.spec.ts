import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { SEVENTH_RELEASE } from '@tidemark/tools-services';
import { S3_BUCKET, S3_CREDENTIALS, s3Tests } from '@tidemark/tools-services/testing';
import { findRejectsCommand } from '../testing/advice.ts';
import { Deployment } from '../testing/deployment.ts';
import { buildRelease } from '../testing/release.ts';
import { root } from '../testing/root.ts';
import { buildServices } from '../testing/service-process.ts';
import { BillingYear } from './billing-year.ts';

const MS_MAX = 300_000;
jest.setTimeout(MS_MAX);
const s3Test = s3Tests();

let site: Deployment;
beforeAll(() => buildServices());
beforeEach(() => {
  site = new Deployment(null, root);
  site.set({
    AWS_REGION: 'us-east-1',
    AWS_ACCESS_KEY_ID: S3_CREDENTIALS.accessKeyId,
    AWS_SECRET_ACCESS_KEY: S3_CREDENTIALS.secretAccessKey,
    AWS_EC2_METADATA_DISABLED: 'true',
  });
});
afterEach(() => site.remove());

const post = (event_id: string) =>
  site.post('ingest', '/v1/ingest?table=calls', { body: { event_id, time: '2025-01-05' } });
const bill = (...place: string[]) =>
  site.run('invoice', 'calls', 'usage', ...place, '--month=2025-01', '--first', '--json');

async function startWithOneEvent(): Promise<void> {
  site.set({ TIDEMARK_DATA: site.path('data'), TIDEMARK_TABLES_DIR: site.path('tables') });
  site.saveTable('calls', { totals: { usage: { by: [{ field: 'time', every: 'month' }] } } });
  await site.start();
  await post('first');
}

s3Test(
  "INV-1: a year's invoices in a bucket add up, also after ops were deleted",
  ({ endpoint }) =>
    new BillingYear(site, 2, [`s3://${S3_BUCKET}/billing`, '--endpoint', endpoint]).run({ deletesOps: true }),
  MS_MAX,
);

s3Test(
  'the suggested command knows the retries of 0.6.0, and what its invoices in a bucket have accepted',
  async ({ endpoint }) => {
    site.build = await buildRelease(SEVENTH_RELEASE);
    site.set({ TIDEMARK_DATA: site.path('data'), TIDEMARK_TABLES_DIR: site.path('tables') });
    const usage = { by: [{ field: 'time', every: 'month' }], sum: ['n'] };
    site.saveTable('calls', { id_field: 'id', totals: { usage } });
    await site.start();
    const send = (time: string, amounts: number[]) =>
      site.post('ingest', '/v1/ingest?table=calls', { body: amounts.map((n) => ({ id: 'a', time, n })) });
    const invoice = ['invoice', 'calls', 'usage', `s3://${S3_BUCKET}/rejects`, '--endpoint', endpoint];
    await send('2025-01-05', [1, 10]);
    await send('2025-02-05', [1, 100]);
    await site.tidemark(...invoice, '--month=2025-01', '--first', '--accept=rejects=1');

    await site.switchTo(root);
    const { stderr } = await site.run(...invoice, '--month=2025-02');
    expect(JSON.parse(await site.tidemark(...findRejectsCommand(stderr)!))).toMatchObject({ n: 100 });
  },
  MS_MAX,
);

test.each([
  ['while it writes', 'writeFile', 'file, bytes.subarray(0, 200)', 2],
  ['between saving and printing', 'link', 'file, bytes', 1],
])('INV-2: a job that is killed %s leaves a whole invoice or none', async (_when, call, args, count) => {
  await startWithOneEvent();
  const hook = `import fs from 'node:fs/promises'; import module from 'node:module'; const real = fs.${call};
    fs.${call} = async (file, bytes) => { await real(${args}); process.kill(process.pid, 'SIGKILL'); };
    module.syncBuiltinESMExports();`;
  site.env.NODE_OPTIONS = `--import=${site.write('kill.mjs', hook)}`;
  expect(await bill('invoices')).toMatchObject({ code: -1, stdout: '' });
  delete site.env.NODE_OPTIONS;
  await post('late');
  expect(JSON.parse((await bill('invoices')).stdout)).toMatchObject({ count });
  const next = await site.tidemark(
    'invoice',
    'calls',
    'usage',
    'invoices',
    '--month=2025-02',
    '--accept=empty=1',
    '--json',
  );
  expect(next.includes('"adjustment":true,"count":1')).toBe(count === 1);
  expect(readdirSync(site.path('invoices'))).toEqual(['000001.json', '000002.json']);
});

test('INV-2: a server that ignores conditional writes gets no invoice', async () => {
  await startWithOneEvent();
  const urls: unknown[] = [];
  await using server = createServer(({ method, url }, response) => {
    urls.push(url);
    response.end(method === 'PUT' ? '' : '<ListBucketResult></ListBucketResult>');
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const result = await bill('s3://billing', '--endpoint', `http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  expect(result).toEqual({ code: 1, stdout: '', stderr: expect.stringMatching(/ignores conditional writes/) });
  expect(urls.join()).not.toContain('.json');
});
