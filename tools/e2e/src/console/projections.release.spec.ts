import { shows, textsOf } from './page-steps.ts';
import { checkWidths, signToken, UsageSite } from './usage-site.ts';

const MODULE = `export default { projections: [{
  kind: 'order', revision: 0, table: 'sales',
  key: ({ data }) => data.order.toLowerCase(),
  fold(state, { data }) {
    if (data.quantity < 0) throw new Error('<b>a negative quantity</b>');
    return { items: (state?.items ?? 0) + data.quantity };
  },
}] };`;
const site = new UsageSite({ sales: { ordered: true, documents: false } }, (prepared) => {
  prepared.env['FOLD_REDUCERS'] = prepared.write('projections.mjs', MODULE);
});
const ORDERS = 'streams/acme.sales/documents/order';

site.pageTest('a failed key is shown with its event and reason, beside the other documents', async (open) => {
  const sales = Array.from({ length: 1100 }, (_, nth) => ({
    event_id: `e-${nth}`,
    order: `o-${1000 + nth}`,
    quantity: 2,
  }));
  await site.send('sales', [...sales, { event_id: 'refund', order: 'o-2050', quantity: -1 }]);
  const overview = await open('');
  await shows(overview, '[aria-label=Problems]', 'the projection order of acme.sales has failed');
  await overview.click('a.badge:has-text("order failed")');
  await shows(overview, '[aria-label="Failed keys"]', 'o-2050');

  const page = await open('tables/acme/sales', signToken('reader'));
  await shows(page, '[aria-label="Failed keys"]', 'has 1 failure');
  await page.click('a:has-text("Projection order")');
  await shows(page, '.grid tbody tr:first-child', 'o-10002');
  await shows(page, '[data-label=Reason]', '<b>a negative quantity</b>');
  await checkWidths(page, 'projection');
  await page.fill('[name=q]', 'o-205');
  await shows(page, '[data-fact=Count]', '9 matching documents');
  await page.click('[data-label=Key] a');
  await shows(page, '.tree', '"items": 2');
  await page.evaluate('history.back()');
  await page.click('[data-label=Event] >> text="refund"');
  await shows(page, '.tree', '"quantity": -1');
});

site.pageTest('an event without a key puts every document in doubt', async (open) => {
  await site.send('sales', [{ event_id: 'keyless', quantity: 1 }]);
  const page = await open(ORDERS);
  await shows(page, '[aria-label="Failed keys"]', 'Any of its documents may be wrong');
  expect(await textsOf(page, '[data-label=Key], [data-label=Event]')).toEqual([
    'any key',
    'keyless',
    'o-2050',
    'refund',
  ]);
  await page.click('.grid >> text="o-1000"');
  await shows(page, '[role=alert]', 'any key of the projection "order" may lack the event "keyless"');
});
