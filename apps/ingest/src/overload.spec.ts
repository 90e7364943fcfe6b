import { once } from 'node:events';
import { connect } from 'node:net';
import { deliveryOf, startVendors } from './testing/vendors.ts';

test('OPS-4: an overload refuses the posts of all routes, and causes a warning for a minute', async () => {
  const ingest = await startVendors();
  const deliver = () => ingest.deliver('shopify', deliveryOf('shopify', 'a', ingest.time.now()));
  try {
    expect(ingest.overload.warnings()).toEqual([]);
    const refuses = jest.spyOn(ingest.service.load, 'refuses').mockReturnValue(true);
    const { status, headers } = await ingest.post('{"id":"a"}', {}, '?table=plain');
    expect([status, headers.get('retry-after'), headers.get('tidemark-outcome')]).toEqual([503, '1', 'not-done']);
    expect(await deliver()).toMatch(/^503 .*too many requests are waiting for the database/);
    expect(ingest.events()).toEqual([]);
    const metrics = await (await fetch(`${ingest.url}/metrics`)).text();
    expect(metrics).toMatch(/^tidemark_http_refused_total\{bound="store".* 2$/m);

    refuses.mockRestore();
    expect(await deliver()).toMatch(/^200/);
    expect(ingest.overload.warnings()).toEqual([expect.stringContaining('raise INGEST_PG_POOL_MAX')]);
    ingest.time.advance(60_000);
    expect(ingest.overload.warnings()).toEqual([]);
  } finally {
    await ingest.close();
  }
});

test('OPS-4: a post that is refused in the line gets the same response, metric and warning', async () => {
  const ingest = await startVendors();
  try {
    jest.spyOn(ingest.service.load, 'enter').mockImplementation((_tenant, _records, onTurn) => onTurn(null));
    const { status, headers } = await ingest.post('{"id":"a"}', {}, '?table=plain');
    expect([status, headers.get('retry-after'), headers.get('tidemark-outcome')]).toEqual([503, '1', 'not-done']);
    const delivered = await ingest.deliver('shopify', deliveryOf('shopify', 'a', ingest.time.now()));
    expect(delivered).toMatch(/^503 .*too many requests are waiting for the database/);
    expect(ingest.events()).toEqual([]);
    const metrics = await (await fetch(`${ingest.url}/metrics`)).text();
    expect(metrics).toMatch(/^tidemark_http_refused_total\{bound="store".* 2$/m);
    expect(ingest.overload.warnings()).toHaveLength(1);
  } finally {
    await ingest.close();
  }
});

test('OPS-4: both kinds of refusal tell the sender when the service has scheduled its retry', async () => {
  const ingest = await startVendors();
  try {
    const { load } = ingest.service;
    jest.spyOn(load, 'scheduleRetryMs').mockReturnValueOnce(6200).mockReturnValueOnce(30_000);
    jest.spyOn(load, 'refuses').mockReturnValueOnce(true);
    jest.spyOn(load, 'enter').mockImplementation((_tenant, _records, onTurn) => onTurn(null));
    const retryAfter = async () => (await ingest.post('{"id":"a"}', {}, '?table=plain')).headers.get('retry-after');
    expect([await retryAfter(), await retryAfter()]).toEqual(['7', '30']);
  } finally {
    await ingest.close();
  }
});

test('OPS-4: a post is judged by the tenant of its route or header, and by whether its body may be large', async () => {
  const ingest = await startVendors();
  try {
    const refuses = jest.spyOn(ingest.service.load, 'refuses').mockReturnValue(true);
    await ingest.post('{}');
    await ingest.post('{}'.padEnd(10_000), { 'x-tenant-id': 'acme' });
    await ingest.post('{}', { 'content-encoding': 'gzip' });
    await fetch(`${ingest.url}/v1/in/globex/orders`, { method: 'POST', body: '{}', headers: { 'x-tenant-id': 'a' } });
    expect(refuses.mock.calls.map((call) => call.slice(0, 2))).toEqual([
      ['0', false],
      ['acme', true],
      ['0', true],
      ['globex', false],
    ]);
  } finally {
    await ingest.close();
  }
});

/** A connection that sends the head and the body of each post in one packet. */
function connectTo(url: string) {
  const socket = connect(Number(new URL(url).port), '127.0.0.1');
  const send = (route = '/v1/ingest?table=plain', body = '{}') => {
    const headers = `host: a\r\ncontent-type: application/json\r\ncontent-length: ${body.length}`;
    socket.write(`POST ${route} HTTP/1.1\r\n${headers}\r\n\r\n${body}`);
  };
  const post = async (body?: string) => {
    send(undefined, body);
    return String(await once(socket, 'data'));
  };
  return { socket, send, post };
}

test('OPS-4: a connection counts as open once a post is stored, and a refusal closes it', async () => {
  const ingest = await startVendors();
  try {
    const { load } = ingest.service;
    const refuses = jest.spyOn(load, 'refuses');
    const served = Promise.withResolvers<void>();
    const recordServed = jest.spyOn(load, 'recordServedConnection').mockImplementation(served.resolve);
    const { post } = connectTo(ingest.url);
    expect([await post(), await post()]).toEqual(Array(2).fill(expect.stringMatching(/^HTTP.1.1 200/)));
    expect(recordServed).not.toHaveBeenCalled();
    refuses.mockReturnValue(true);
    // Without a body, the request is complete when it is refused, as a small one can be.
    expect(await post('')).toMatch(/^HTTP.1.1 503.*connection: close/is);
    expect(refuses.mock.calls.map(([, , isOpen]) => isOpen)).toEqual([false, true, true]);
    await served.promise;
    expect(recordServed).toHaveBeenCalledTimes(1);
  } finally {
    await ingest.close();
  }
});

test('OPS-4: a flood of connections causes a warning for a minute, even if nothing is refused', async () => {
  const ingest = await startVendors();
  try {
    jest.spyOn(ingest.service.load, 'floodedAtMs', 'get').mockReturnValue(ingest.time.monotonic());
    expect(ingest.overload.warnings()).toEqual([expect.stringContaining("ingest's CPU is full")]);
    ingest.time.advance(60_000);
    expect(ingest.overload.warnings()).toEqual([]);
  } finally {
    await ingest.close();
  }
});

test.each([
  ['ingest', '/v1/ingest?table=plain'],
  ['receive', '/v1/in/0/plain'],
] as const)(
  'OPS-4: `%s` can tell when its sender has left, and the connection counts as served',
  async (method, route) => {
    const ingest = await startVendors();
    try {
      const arrived = Promise.withResolvers<() => boolean>();
      const response = Promise.withResolvers<never>();
      jest.spyOn(ingest.service, method).mockImplementation(({ hasSenderLeft }) => {
        arrived.resolve(hasSenderLeft!);
        return response.promise;
      });
      const { socket, send } = connectTo(ingest.url);
      send(route);
      const hasSenderLeft = await arrived.promise;
      expect(hasSenderLeft()).toBe(false);
      await once(socket.end().resume(), 'close');
      expect(hasSenderLeft()).toBe(true);
      const refunded = Promise.withResolvers<void>();
      jest.spyOn(ingest.service.load, 'recordServedConnection').mockImplementation(refunded.resolve);
      response.resolve({ status: 200, body: '{}', headers: {} } as never);
      await refunded.promise;
    } finally {
      await ingest.close();
    }
  },
);
