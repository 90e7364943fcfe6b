/** The rollups of a table that cannot be rebuilt. The relay waits a minute before its first deletion. */
import { readFileSync } from 'node:fs';
import { CallsSite, calls } from '../partitions/job.ts';
import { untilPasses } from '../testing/deployment.ts';
import { buildServices } from '../testing/service-process.ts';

const USAGE = { by: [{ field: 'time', every: 'hour' }, 'customer'], sum: ['seconds'] };
const TOTAL = 'table total calls usage --every hour --time time --by customer --sum seconds';
const like = expect.stringContaining;

jest.setTimeout(300_000);
beforeAll(() => buildServices());

const run = (site: CallsSite, line: string) => site.tidemark(...line.split(' '));
const readFile = (site: CallsSite): unknown =>
  JSON.parse(readFileSync(site.path('tables/0/tables/calls.json'), 'utf8'));

test('TOT-4: after a deletion, a removal can be undone without new rollups, and confirmed with old ones', async () => {
  await using site = await CallsSite.on('sqlite');
  site.writeTable({ totals: { usage: USAGE } });
  await run(site, 'table total calls daily --every day --time time');
  site.write('retention.json', { rules: [{ streams: ['0.calls'], age: '1s', ['then' as string]: 'delete' }] });
  site.set({ RELAY_RETENTION_FILE: site.path('retention.json'), RELAY_RETENTION_SECS: '1', FOLD_SWEEP_SECS: '10' });
  await site.start();
  await site.send(calls(0, 3).map((call) => ({ ...call, time: '2026-01-01T10:00:00Z' })));
  await site.get('fold-worker', '/v1/streams/0.calls/watermark?min_seq=3&wait=55');
  await untilPasses(async () => expect(await site.ends()).not.toHaveProperty('floor', 0));

  expect(await site.run('table', 'rollup', 'calls', 'usage')).toMatchObject({ code: 1, stderr: like('were deleted') });
  await run(site, 'table total calls usage --remove');
  await run(site, TOTAL);
  expect(readFile(site)).toHaveProperty('totals', {
    usage: USAGE,
    daily: expect.anything(),
    'daily--rollup-month': expect.anything(),
  });

  await run(site, 'table total calls daily --remove');
  await run(site, 'table total calls daily --remove --yes');
  expect(readFile(site)).toHaveProperty('discard.kinds', ['daily', 'daily--rollup-month']);
  await untilPasses(async () =>
    expect(await site.get('fold-worker', '/v1/streams/0.calls/documents')).toMatchObject({ kinds: ['calls', 'usage'] }),
  );
});
