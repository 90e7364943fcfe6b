import { ask } from '../testing/http.ts';
import { buildServices } from '../testing/service-process.ts';
import { postWithToken } from './library-cases.ts';
import { RECIPES, codeOf, runProgram, shell } from './recipes.ts';
import { SenderSite } from './sender-site.ts';

let site: SenderSite;
let printed: string;

beforeAll(async () => {
  await buildServices();
  site = await SenderSite.create();
  await shell(site, codeOf('CloudEvents', 'sh')[0]!);
  printed = await shell(site, codeOf('Stripe', 'sh')[0]!);
  await site.start('ingest', 'relay', 'fold-worker');
}, 120_000);
afterAll(() => site.remove());

test('the other recipes are those of recipes.release.spec.ts and log-shipper.release.spec.ts', () => {
  const others = [
    'Segment',
    'RudderStack',
    'Stripe',
    'GitHub',
    'Standard Webhooks',
    'Any HTTP client',
    'A log shipper',
  ];
  expect([...RECIPES.keys()]).toEqual(['CloudEvents', ...others]);
});

test('table add prints the address for the sender, and where its secret goes', () => {
  expect(printed).toContain(`${site.urls.ingest}/v1/in/0/payments`);
  expect(printed).toMatch(/replace .*secrets\/0\.payments with the signing secret/);
  expect(printed).not.toMatch(/whsec_\w/);
});

test('SND-2, TOT-1: usage events that are sent twice become an exact total for each customer and day', async () => {
  site.proxy.loseNext();
  await runProgram(site, 'CloudEvents');
  expect(site.proxy.statuses).toEqual(Array(9).fill(200));
  expect(await site.ops('0.usage')).toHaveLength(4);
  // A repeat in the other mode of CloudEvents is a true repeat.
  expect(await site.ops('0.usage_rejected')).toEqual([]);
  await ask(`${site.urls.fold}/v1/streams/0.usage/watermark?min_seq=4&wait=20`);
  const table = await shell(site, codeOf('CloudEvents', 'sh')[1]!);
  expect(table.replaceAll('\r', '')).toBe(codeOf('CloudEvents', 'csv')[0]?.trim());
});

test('SND-3: the command loads history with an id of several fields, and knows what a sender has sent', async () => {
  const sent = (await site.records('0.usage'))[0];
  site.write('history.json', [sent, { ...sent, source: 'archive' }]);
  await shell(site, 'TIDEMARK_TOKEN=$TOKEN tidemark ingest history.json --table usage');
  expect((await site.ops('0.usage')).map(({ targetId }) => targetId).slice(4)).toEqual(['["archive","1"]']);
});

test('status says that the secret of Stripe is a placeholder', async () => {
  const status = await shell(site, 'TIDEMARK_TOKEN=$TOKEN tidemark status');
  expect(status).toContain('0.payments refuses every delivery');
});

test('status shows rejects with their reason, until they are erased', async () => {
  const type = { 'content-type': 'application/cloudevents-batch+json' };
  expect(await postWithToken(site.address('usage'), [1, { source: 'api-eu' }], type)).toBe(200);
  expect(await site.ops('0.usage_rejected')).toHaveLength(2);
  const status = 'TIDEMARK_TOKEN=$TOKEN tidemark status';
  expect(await shell(site, status)).toMatch(/^0\.usage_rejected +2 +missing dedupe id field "id"$/m);
  await shell(site, 'TIDEMARK_TOKEN=$TOKEN tidemark erase 0.usage_rejected --yes');
  expect((await shell(site, status)).match(/.*reject.*/gi)).toEqual(['ingest has rejected 2 records since it started']);
  expect(await postWithToken(site.address('usage'), [1], type)).toBe(200);
  expect(await site.ops('0.usage_rejected')).toHaveLength(1);
});
