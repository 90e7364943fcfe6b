import { deliveryOf, startVendors } from './testing/vendors.ts';

test('OPS-4: an overloaded pool refuses the posts of all routes, and causes a warning for a minute', async () => {
  const ingest = await startVendors();
  const deliver = () => ingest.deliver('shopify', deliveryOf('shopify', 'a', ingest.time.now()));
  try {
    expect(ingest.overload.warnings()).toEqual([]);
    ingest.pool.isOverloaded = true;
    const { status, headers } = await ingest.post('{"id":"a"}', {}, '?table=plain');
    expect([status, headers.get('retry-after'), headers.get('tidemark-outcome')]).toEqual([503, '1', 'not-done']);
    expect(await deliver()).toMatch(/^503 .*too many requests are waiting for the database/);
    expect(ingest.events()).toEqual([]);
    const metrics = await (await fetch(`${ingest.url}/metrics`)).text();
    expect(metrics).toMatch(/^tidemark_http_refused_total\{bound="store".* 2$/m);

    ingest.pool.isOverloaded = false;
    expect(await deliver()).toMatch(/^200/);
    expect(ingest.overload.warnings()).toEqual([expect.stringContaining('raise INGEST_PG_POOL_MAX')]);
    ingest.time.advance(60_000);
    expect(ingest.overload.warnings()).toEqual([]);
  } finally {
    await ingest.close();
  }
});
