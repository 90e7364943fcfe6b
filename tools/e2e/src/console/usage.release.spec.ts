// The console of a business with 200 customers and 20,000 events, of which one is dated 2072.
import type { Page } from '../testing/application.ts';
import { downloadCsv, shows, textsOf } from './page-steps.ts';
import { checkWidths, newKeys, signToken, UsageSite } from './usage-site.ts';

const site = new UsageSite({
  calls: { totals: { usage: { by: ['customer', { field: 'time', every: 'day' }, 'model'], sum: ['price'] } } },
  costs: { id_field: 'whole-row' },
});
const EXPLORE = 'tables/acme/calls/usage';
const RECORDS = 'streams/acme.calls/documents/calls';
/** Each customer has a small and a large call on each of 50 days. The price is the customer's number. */
const CALLS = Array.from({ length: 20_000 }, (_, nth) => {
  const [number, round] = [(nth % 200) + 1, Math.floor(nth / 200)];
  return {
    event_id: `call-${String(nth).padStart(5, '0')}`,
    customer: { 7: 'acme', 8: 'acme-labs' }[number] ?? `customer-${number}`,
    model: round % 2 ? 'large' : 'small',
    time: new Date(Date.UTC(2025, 0, 1 + Math.floor(round / 2))).toISOString(),
    price: number,
  };
});

beforeAll(async () => {
  await site.send('calls', CALLS.slice(0, 10_000));
  await site.send('calls', CALLS.slice(10_000));
  await site.send('calls', [{ event_id: 'misdated', customer: 'customer-200', time: '2072-01-01', price: 1 }]);
}, 300_000);

const focused = (page: Page) => page.evaluate('document.activeElement.name || document.activeElement.textContent');

site.pageTest("only the issuer's JWT for this audience signs in, and starts where it may read", async (open) => {
  const foreign = [
    signToken('admin', {}, newKeys().privateKey),
    signToken('admin', { iss: 'https://other.test/' }),
    signToken('admin', { aud: 'other' }),
  ];
  for (const token of foreign) await shows(await open('', token), '[role=alert]', 'The token is not valid');
  const reader = await open('', signToken('reader'));
  await shows(reader, 'h2', 'Tenant acme');
  expect(await textsOf(reader, '.top nav a')).toEqual(['Tables', 'Streams']);
  await reader.click('td >> text="calls"');
  await reader.click('text="Records"');
  await reader.click('text=Table and totals');
  await reader.waitForSelector('.columns');
  const sender = await open('', signToken('sender'));
  await sender.click('td >> text="calls"');
  await sender.waitForSelector('[name=event]');
  expect(await textsOf(sender, 'main a')).toEqual(['tenant acme']);
});

site.pageTest('the cards and the file have what the fields say, with the cursor still in one', async (open) => {
  const page = await open(EXPLORE);
  await page.fill('[name=to]', '2025-01-03');
  await page.click('[name=q]');
  await page.keyboard.type('acme');
  expect(await focused(page)).toBe('q');
  const days = ['01', '02'].map((day) => `2025-01-${day}T00:00:00Z,acme,2,14`);
  expect(await downloadCsv(page)).toEqual(['time,customer,count,sum.price', ...days]);
  expect(await focused(page)).toBe('Download CSV');

  await page.selectOption('[aria-label=Window]', 'month');
  await page.selectOption('[aria-label="Group by"]', 'model');
  await page.click('.bars >> text="large"');
  await page.waitForSelector('[data-fact=Range] >> text="14"');
  const fields = await Promise.all(['to', 'q', 'q.model'].map((name) => page.inputValue(`[name="${name}"]`)));
  expect(fields).toEqual(['2025-01-03', 'acme', 'large']);
  await checkWidths(page, 'explore');

  await page.press('[name=from]', '1');
  await shows(page, '[role=alert]', 'Complete the date');
  expect(await textsOf(page, '[data-fact=Range], .filters [aria-disabled=true]')).toEqual(['Download CSV']);
});

site.pageTest('a search that is not exact counts nothing in any card, and offers similar values', async (open) => {
  const page = await open(`${EXPLORE}?q=ACME+`);
  await shows(page, '[aria-label="Similar values"]', 'acme-labs');
  await page.waitForSelector('.totals:not(:has([aria-busy]))');
  expect(await textsOf(page, '.totals .empty')).toEqual(Array(2).fill('No such event has been counted.'));
  await checkWidths(page, 'similar');
  await page.click('[aria-label="Similar values"] >> text="acme"');
  await page.waitForSelector('[data-fact=Range] >> text="700"');
});

site.pageTest('the keyboard reads a chart, whose axis a misdated event does not stretch', async (open) => {
  const page = await open(EXPLORE);
  await page.press('.columns', 'ArrowLeft');
  await page.waitForSelector('.columns[aria-valuetext="2025-02-18: 40,200"]');
  await page.keyboard.press('Home');
  await shows(page, '[data-fact=Period]', '2025-01-01: 40,200');
  expect(await textsOf(page, '.x span')).toEqual(['2025-01-01', '2025-02-19']);
  await shows(page, '.over-time', 'The chart has 50 of 51 periods');
  await page.selectOption('[aria-label="Group by"]', 'model');
  await shows(page, '.bars span', '(missing)');
});

site.pageTest('groups sort by any column, both ways', async (open) => {
  const page = await open(`${EXPLORE}?list=all`);
  await shows(page, 'tbody tr:first-child', 'customer-200');
  await checkWidths(page, 'groups');
  await page.press('th >> text="sum.price" >> ..', 'Enter');
  await page.waitForSelector('tbody tr:first-child >> text="customer-1"');
  await page.press('th >> text="customer" >> ..', 'Enter');
  await page.waitForSelector('tbody tr:first-child >> text="acme"');
  await page.keyboard.press('Enter');
  await page.click('text="Last"');
  await shows(page, '.pager', 'Rows 181 to 200 of 200');
  await page.waitForSelector('tbody tr:last-child >> text="acme"');
});

site.pageTest('records page both ways past row 1,000, and an id is found among all', async (open) => {
  const page = await open(`${RECORDS}?row=950`);
  await shows(page, '.card > header', 'To sort, filter down');
  await page.evaluate('scrollTo(0, document.body.scrollHeight)');
  await page.press('.pager >> text="Next"', 'Enter');
  await shows(page, '.pager', 'Rows 1,001 to 1,050');
  const isInView = (selector: string) =>
    `(({ top }) => top >= 0 && top < innerHeight)(document.querySelector('${selector}').getBoundingClientRect())`;
  expect(await page.evaluate(`${isInView('tbody tr')} && ${isInView(':focus')}`)).toBe(true);
  expect(await focused(page)).toBe('Next');
  await checkWidths(page, 'records');
  await page.reload();
  await shows(page, 'tbody tr:first-child', 'call-01000');
  await page.click('text="Previous"');
  await shows(page, '.pager', 'Rows 951 to 1,000');
  await page.fill('[name=q]', 'call-19999');
  await shows(page, 'tbody tr:first-child', 'call-19999');
});

site.pageTest(
  'the focus stays on the link between charts and list, and each quick press turns a page',
  async (open) => {
    const page = await open(EXPLORE);
    await page.press('text="List all"', 'Enter');
    await shows(page, 'a:focus', 'Show charts');
    await page.keyboard.press('Enter');
    await shows(page, 'a:focus', 'List all');

    const records = await open(`${RECORDS}?row=800`);
    await shows(records, '.pager', 'Rows 801 to 850');
    const pressAtOnce = (button: number, times: number) =>
      records.evaluate(
        `for (let i = 0; i < ${times}; i++) document.querySelectorAll('.pager button')[${button}].click()`,
      );
    await pressAtOnce(2, 10);
    await shows(records, '.pager', 'Rows 1,301 to 1,350');
    await pressAtOnce(1, 30);
    await shows(records, '.pager', 'Rows 1 to 50');
    await records.fill('[name=q]', 'nowhere');
    await shows(records, '[data-fact=Count]', '0 matching documents');
  },
);

site.pageTest('an empty range and a missing permission are each said once', async (open) => {
  for (const time of ['', 'T00:00:00Z']) {
    const page = await open(`${EXPLORE}?from=2025-02-01${time}&to=2025-01-01${time}`);
    await shows(page, '[role=alert]', 'he range is empty');
    expect(await textsOf(page, '[role=alert], .warnings, .checking, .totals')).toHaveLength(1);
  }
  const sender = await open('tables/acme/calls/unknown', signToken('sender'));
  await sender.waitForSelector('main:not(:has([aria-busy])) >> text=Your token does not allow this');
  expect(await sender.textContent('main')).not.toContain('no such total');
  await shows(await open('tables/acme/calls/unknown'), 'p', 'There is no such total.');
});

site.pageTest('a consumer can be moved at any width, and ids of whole rows are not typed', async (open) => {
  await site.tidemark('consumers', 'create', 'acme.calls', 'billing-export', '--from', '1');
  const page = await open('consumers');
  await page.waitForSelector('text="Move"');
  await checkWidths(page, 'consumers');
  const costs = await open('tables/acme/costs');
  await shows(costs, '[data-fact=Id]', 'whole-row');
  expect(await textsOf(costs, '.post')).toEqual([]);
});

site.pageTest('a fold-worker that hangs is named, and the page recovers', async (open) => {
  const page = await open(`${EXPLORE}?q=acme`);
  await page.waitForSelector('[data-fact=Range] >> text="700"');
  site.service('fold-worker').kill('SIGSTOP');
  try {
    await page.fill('[name=q]', 'acme-labs');
    await shows(page, '[aria-label=Outages]', 'No response from fold-worker.');
    expect(await page.textContent('[aria-label=Outages]')).toContain('It may only be busy');
    await shows(page, '.totals [role=alert]', 'fold-worker has not responded');
    expect(await textsOf(page, '.dot.live')).toEqual([]);
    await checkWidths(page, 'outage');
  } finally {
    site.service('fold-worker').kill('SIGCONT');
  }
  await page.waitForSelector('[data-fact=Range] >> text="800"');
  await page.waitForSelector('.dot.live');
});

site.pageTest("a post's result stays through an outage, until the next edit", async (open) => {
  const [page, overview] = [await open('tables/acme/calls'), await open('')];
  await page.fill('[name=event]', '{"event_id":"typed","customer":"acme","time":"2025-03-01","price":1}');
  await site.stop();
  await shows(page, '[aria-label=Outages]', 'ingest');
  await page.click('text="Post"');
  await shows(page, '.post [role=status]', 'Not stored');
  for (const name of ['ingest', 'relay', 'fold-worker']) await shows(overview, '.badge.bad', `${name} not ready`);
  await site.resume('relay', 'ingest', 'fold-worker');
  await page.waitForSelector('.dot.live');
  await shows(page, '.post [role=status]', 'Not stored');
  await page.click('text="Post"');
  await shows(page, '.post [role=status]', 'The event is stored');
  await page.press('[name=event]', 'Space');
  await shows(page, '.post [role=status]', 'will count');
});
