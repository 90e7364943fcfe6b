import { DATA, VENDORS, deliveryOf, startVendors } from './testing/vendors.ts';

let ingest: Awaited<ReturnType<typeof startVendors>>;
let now: number;

beforeEach(async () => {
  ingest = await startVendors();
  now = ingest.time.now();
});
afterEach(() => ingest.close());

describe.each(VENDORS)('%s', (vendor) => {
  test('SND-2, SND-5: a repeated delivery is one event with every digit, and no secret', async () => {
    const first = deliveryOf(vendor, 'a', now);
    expect(await ingest.deliver(vendor, first)).toMatch(/^200 .*"succeeded":1/);
    expect(await ingest.deliver(vendor, deliveryOf(vendor, 'a', now + 60_000))).toMatch(/^200 .*"duplicates":1/);
    await ingest.deliver(vendor, deliveryOf(vendor, 'b', now));
    const data = {
      shopify: `{"id":"a","topic":"orders/create","shop":"shop.example","body":${DATA}}`,
      slack: first.body.replace('"legacy-secret"', 'null'),
      paddle: first.body,
      linear: `{"id":"a","body":${first.body}}`,
    }[vendor];
    expect(ingest.events()).toMatchObject([{ id: 'a', data }, { id: 'b' }]);
  });

  test('SND-4: a wrong, missing or stale signature claims and stores nothing', async () => {
    const reserve = jest.spyOn(ingest.deduplicator, 'reserve');
    const { headers, body } = deliveryOf(vendor, 'a', now);
    const bad = [
      deliveryOf(vendor, 'a', now, { secret: 'wrong' }),
      { headers, body: `${body} ` },
      { headers: {}, body },
    ];
    if (vendor !== 'shopify') bad.push(deliveryOf(vendor, 'a', now - 302_000), deliveryOf(vendor, 'a', now + 302_000));
    if (vendor === 'linear') bad.push(deliveryOf(vendor, 'a', now, { body: '{}' }));
    for (const delivery of bad) expect(await ingest.deliver(vendor, delivery)).toMatch(/^401/);
    expect(reserve).not.toHaveBeenCalled();
    expect(ingest.events()).toEqual([]);
  });

  test('a json table accepts its deliveries too', async () => {
    expect(await ingest.deliver('plain', deliveryOf(vendor, 'a', now))).toMatch(/^200 .*"succeeded":1/);
  });
});

test.each([
  ['shopify', '<order/>', '<order/>'],
  ['paddle', '{"event_id":', 'event_id'],
  ['slack', '{"token":"legacy-secret","event":', 'event'],
] as const)('SND-1, SND-5: a broken body of %s is kept as a reject', async (vendor, body, kept) => {
  expect(await ingest.deliver(vendor, deliveryOf(vendor, 'a', now, { body }))).toMatch(/^200 .*"failed":1/);
  const texts = ingest.events().map(({ data }) => (JSON.parse(data) as { text: string }).text);
  expect(texts).toEqual([expect.stringContaining(kept)]);
  expect(texts[0]).not.toContain('legacy-secret');
});

test.each(['shopify', 'linear'] as const)('a delivery of %s without its id is refused', async (vendor) => {
  expect(await ingest.deliver(vendor, deliveryOf(vendor, '', now))).toMatch(/^400 .*the header \S+ is missing/);
});

test("SND-4: Slack's challenge is answered only if it is signed, and is not stored", async () => {
  const body = '{"token":"legacy-secret","challenge":"a\\"b","type":"url_verification"}';
  expect(await ingest.deliver('slack', deliveryOf('slack', '', now, { body }))).toBe('200 {"challenge":"a\\"b"}');
  expect(await ingest.deliver('slack', deliveryOf('slack', '', now, { body, secret: 'wrong' }))).toMatch(/^401/);
  expect(ingest.events()).toEqual([]);
  await ingest.deliver('slack', deliveryOf('slack', 'url_verification', now));
  expect(ingest.events()).toHaveLength(1);
});
