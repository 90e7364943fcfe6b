import { buildServices } from '../testing/service-process.ts';
import { CallsSite, runOnNewTable } from './job.ts';

jest.setTimeout(300_000);
beforeAll(buildServices);

test('PAR-2, PAR-5: a new table with partitions is imported and read as one, and its number is final', async () => {
  await using site = await CallsSite.on('sqlite');
  await runOnNewTable(site);
  expect(await site.run('table', 'partition', 'calls', '8', '--yes')).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('0.calls has 16 partitions, which is final'),
  });
  for (const route of ['other?after=0.calls~1of16:0', '0.calls~1of16'])
    expect((await site.fetch('relay', `/v1/dead-letters/${route}`)).status).toBe(404);
  expect(await site.get('relay', '/v1/queues')).toMatchObject({ queues: [{ tenant: '0', dead_letters: 0 }] });
});
