import { buildServices } from '../testing/service-process.ts';
import { codeOf, runProgram, shell } from './recipes.ts';
import { SenderSite } from './sender-site.ts';

/** Their programs repeat a request whose response is lost. */
const SDKS = [
  ['Segment', 'product'],
  ['RudderStack', 'activity'],
];
/** Their programs make one attempt. */
const DELIVERIES = [
  ['Stripe', 'payments'],
  ['GitHub', 'repository'],
  ['Standard Webhooks', 'hooks'],
  ['Any HTTP client', 'clicks'],
];

let site: SenderSite;

beforeAll(async () => {
  await buildServices();
  site = await SenderSite.create();
  for (const [recipe] of [...SDKS, ...DELIVERIES]) await shell(site, codeOf(recipe!, 'sh')[0]!);
  await site.start('ingest', 'relay');
}, 120_000);
afterAll(() => site.remove());

test.each(SDKS)('SND-2: the recipe for %s stores its event once', async (recipe, table) => {
  site.proxy.loseNext();
  await runProgram(site, recipe);
  expect(site.proxy.statuses).toEqual([200, 200]);
  expect(await site.ops(`0.${table}`)).toHaveLength(1);
});

test.each(DELIVERIES)('SND-2: the recipe for %s stores its event once', async (recipe, table) => {
  site.proxy.loseNext();
  await expect(runProgram(site, recipe)).rejects.toThrow();
  expect(await runProgram(site, recipe)).toMatch(/^200 .*"duplicates":1/);
  expect(await site.ops(`0.${table}`)).toHaveLength(1);
});
