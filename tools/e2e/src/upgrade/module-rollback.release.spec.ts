/** The ways out for an operator who has taken a module back to the previous release without `same-code`. */
import { LAST_RELEASE } from '@tidemark/tools-services';
import { Deployment, untilPasses } from '../testing/deployment.ts';
import { buildRelease, current } from '../testing/release.ts';
import { buildServices } from '../testing/service-process.ts';

jest.setTimeout(300_000);

let released: string;
beforeAll(async () => {
  [released] = await Promise.all([buildRelease(LAST_RELEASE), buildServices()]);
});

const moduleWith = (revision: string): string => `
  import price from 'pricing';
  const bill = { kind: 'bill', table: 'calls', ${revision} key: () => 'ada', fold: (cents) => (cents ?? 0) + price };
  export default { projections: [bill] };`;

test.each([
  ['a new revision', ''],
  ['a rebuild', 'revision: 1,'],
  ['FOLD_SAME_CODE', 'revision: 1,'],
])('after a rollback, the states of a module with a package go on with %s', async (step, revision) => {
  await using site = new Deployment(null, current);
  site.write('node_modules/pricing/package.json', { name: 'pricing', version: '1.0.0' });
  site.write('node_modules/pricing/index.js', 'module.exports = 10;');
  site.write('tables/0/tables/calls.json', { ordered: true });
  const FOLD_REDUCERS = site.write('module.mjs', moduleWith(revision));
  site.set({ FOLD_REDUCERS, TIDEMARK_DATA: site.path('data'), TIDEMARK_TABLES_DIR: site.path('tables') });
  const send = (id: string) => site.post('ingest', '/v1/ingest?table=calls', { body: [{ event_id: id }] });
  const read = async () => (await site.fetch('fold-worker', '/v1/streams/0.calls/documents/bill/ada')).text();
  const expectBill = (cents: number) => untilPasses(async () => expect(await read()).toContain(`"body":${cents}`));
  await site.start();
  await send('first');
  await expectBill(10);

  site.write('module.mjs', moduleWith('revision: 1,'));
  await site.switchTo(released);
  await send('second');
  if (step !== 'a new revision') await untilPasses(async () => expect(await read()).toContain('FOLD_SAME_CODE'));
  if (step === 'a rebuild') await site.tidemark('fold', 'rebuild', '--all');
  if (step === 'FOLD_SAME_CODE') {
    site.set({ FOLD_SAME_CODE: /FOLD_SAME_CODE=([\w,-]+)/.exec(await read())![1] });
    await site.switchTo(released, ['fold-worker']);
  }
  await expectBill(20);
});
