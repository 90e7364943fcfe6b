// How a key's events are found, and what a table offers that has partitions or keeps no rejects.
import { shows, textsOf } from './page-steps.ts';
import { checkWidths, signToken, UsageSite } from './usage-site.ts';

const MODULE = `const fold = (state, { data }) => ({ status: data.type.toLowerCase() });
export default { projections: [
  { kind: 'order', table: 'orders', key: ({ data }) => data.order, fold },
  { kind: 'line', from: 'order', key: ({ data }) => data.key + '/tea', fold: (_, { data }) => data.after },
  { kind: 'parcel', table: 'parcels', key: ({ data }) => data.order, fold },
  { kind: 'repo', table: 'pushes', key: ({ data }) => data.order, fold },
  { kind: 'quiet', table: 'hidden', key: ({ data }) => data.order, fold },
] };`;
const KEYED = { partitions: 4, partition_key: 'order' };
const TOTALS = { usage: { by: ['order'] } };
const TABLES = {
  orders: KEYED,
  hidden: { ...KEYED, documents: false },
  parcels: { ordered: true, schema: { properties: { grams: { anyOf: [{ type: ['number', 'null'] }, {}] } } } },
  pushes: { ...KEYED, sender: { format: 'json' } },
  billed: { totals: TOTALS },
  private: { totals: TOTALS, keep_rejects: false },
};
const site = new UsageSite(TABLES, (prepared) => {
  prepared.env['FOLD_REDUCERS'] = prepared.write('projections.mjs', MODULE);
});

/** In the order of their ids, the events of p-999 are paid, shipped and placed. */
const EVENTS = Array.from({ length: 12_000 }, (_, nth) => ({
  event_id: `x${nth}`,
  order: `p-${nth % 4000}`,
  price: 2.5,
  type: ['placed', 'paid', 'shipped'][Math.floor(nth / 4000)],
}));
const FEW = EVENTS.filter(({ order }) => order.startsWith('p-99'));
const TYPES = '.grid td:last-child';

site.pageTest('one click on a state shows the events of its key in the order of the log', async (open) => {
  await site.send('orders', EVENTS);
  await site.send('parcels', FEW);
  for (const [state, link] of [
    ['orders/documents/order/p-999', 'Events of p-999'],
    ['orders/documents/line/p-999%2Ftea', 'Events of p-999'],
    ['parcels/documents/parcel/p-999', 'Events with order = p-999'],
  ]) {
    const page = await open(`streams/acme.${state}`, signToken('reader'));
    await page.press(`a:has-text("${link}")`, 'Enter');
    await shows(page, '.grid tr:last-child time', ' UTC');
    expect(await textsOf(page, TYPES)).toEqual(['placed', 'paid', 'shipped']);
    await checkWidths(page, 'history');
    await page.click('.grid tr:last-child td:first-child a');
    await shows(page, '.tree', '"shipped"');
  }
});

site.pageTest("a sender's events are found by a key with a slash, and without a key", async (open) => {
  const events = [
    { event_id: 'a', order: 'ada/shop', type: 'placed' },
    { event_id: 'b', type: 'ping' },
  ];
  await site.send('pushes', events, '/v1/in/acme/pushes');
  const page = await open('streams/acme.pushes/documents/repo');
  await page.click('.grid td a');
  await page.click('a:has-text("Events of ada%2Fshop")');
  await shows(page, '.grid:has-text("Arrived")', 'placed');
  for (const [key, type] of Object.entries({ '(none)': 'ping', 'ada/shop': 'placed' })) {
    await page.fill('[name=q]', key);
    await shows(page, '.grid:has-text("Arrived")', type);
  }
});

site.pageTest("without documents, a state leads to its key's ops", async (open) => {
  await site.send('hidden', FEW);
  const page = await open('streams/acme.hidden/documents/quiet/p-99');
  await page.click('a:has-text("Events of p-99")');
  await shows(page, '.pager', '3 found');
});

site.pageTest('a typed key finds its events at once, and the search for an id goes on to the end', async (open) => {
  const page = await open('streams/acme.orders/documents/orders');
  await page.waitForSelector('.grid');
  const secondPage = Promise.withResolvers<void>();
  await page.route(/orders%3Fafter/, (request) => secondPage.promise.then(() => request.continue()));
  await page.keyboard.type('/p-99');
  await shows(page, '[data-fact=Count]', '3 events');
  await page.fill('[name=q]', 'x999');
  await shows(page, '[data-fact=Count]', 'Searching: 0 found in 1,000 documents');
  await checkWidths(page, 'searching');
  secondPage.resolve();
  await shows(page, '[data-fact=Count]', '11 matching documents');
  await shows(page, '.grid', '["p-999","x999"]');
  expect(await page.evaluate('document.activeElement.name')).toBe('q');
  await page.fill('[name=q]', 'p-99');
  await page.click('text="Search other keys too"');
  await shows(page, '[data-fact=Count]', '33 matching documents');
});

site.pageTest('the ops of a table that was created with partitions are offered by partition', async (open) => {
  const page = await open('tables/acme/orders');
  await page.click('a.button:text-is("Ops")');
  await shows(page, 'p.empty', 'in its 4 partitions');
  expect(await page.textContent('main')).not.toMatch(/no ops|split/);
  await checkWidths(page, 'partitions');
  await page.press('[aria-label=Partitions] >> text="Partition 3"', 'Enter');
  await shows(page, 'h1', 'acme.orders~3of4');
  await shows(page, '[data-label=Value]', 'shipped');
  await page.click('text="Documents"');
  await page.click('[aria-label=Kinds] >> text="order"');
  await shows(page, '.grid tbody', 'p-0shipped');
});

site.pageTest("a failed key puts only its own follower's states in doubt", async (open) => {
  await site.send('orders', [{ event_id: 'untyped', order: 'p-1' }]);
  const page = await open('streams/acme.orders/documents/line');
  await shows(page, '.notice.bad', 'The states of p-1 may be wrong');
  await page.click('.grid >> text="p-1/tea"');
  await shows(page, '.notice.bad', 'This state may be wrong');
  await shows(page, '[aria-label="Failed keys"] .command', 'untyped');
  const other = await open('streams/acme.orders/documents/line/p-2%2Ftea');
  await shows(other, '.tree', 'shipped');
  expect(await textsOf(other, '.notice.bad')).toEqual([]);
  const failed = await open('streams/acme.orders/documents/order/p-1');
  await failed.click('a:has-text("Events of p-1")');
  await shows(failed, '[data-fact=Count]', '4 events');
});

site.pageTest('the list of tables says which keep no rejects', async (open) => {
  const page = await open('tables/acme');
  for (const [table, text] of Object.entries({
    billed: 'none',
    private: 'not kept',
    parcels: 'flawed records are not kept without totals',
  }))
    await page.waitForSelector(`tr:has(a[href$="/${table}"]) [data-label=Rejects]:text-is("${text}")`);
  await checkWidths(page, 'kept-rejects');
});

site.pageTest('the form starts with the types of the schema, and has the focus', async (open) => {
  const page = await open('tables/acme/parcels');
  await page.press('text="Start from the schema"', 'Enter');
  await page.waitForSelector('text="Start from the schema"', { state: 'detached' });
  expect(JSON.parse(await page.inputValue('textarea:focus'))).toEqual({ event_id: '', grams: 0 });
});
