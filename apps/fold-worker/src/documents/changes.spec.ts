import { Fault } from '@tidemark/kernel';
import { until } from '@tidemark/kernel/testing';
import { STREAM, startFold } from '../testing/fold.ts';

let fold: Awaited<ReturnType<typeof startFold>>;
beforeEach(async () => {
  fold = await startFold();
});
afterEach(() => fold.close());

interface Page {
  readonly documents: { id: string; fields: object }[];
  readonly next: string;
}

const ask = (query = '', headers: Record<string, string> = {}) =>
  fetch(`${fold.url}/v1/streams/${STREAM}/changes/events${query}`, { headers });
const page = async (query = '') => (await (await ask(query)).json()) as Page;

async function append(...ids: string[]): Promise<void> {
  await fold.append(...ids);
  await fold.worker.tick();
}

test('LIF-18: pages are a snapshot and then changes', async () => {
  await append('a', 'b');
  const first = await page('?limit=1');
  expect(first).toEqual({
    reset: true,
    removed: [],
    complete: false,
    folded_through: 2,
    next: expect.any(String),
    documents: [{ kind: 'events', id: 'a', fields: { body: { n: 0 } }, versions: { body: expect.anything() } }],
  });
  const second = await page(`?limit=1&since=${first.next}`);
  expect(second).toMatchObject({ reset: false, documents: [{ id: 'b' }], complete: true, folded_through: 2 });
  const waiting = page(`?since=${second.next}&wait=50`);
  await until(() => fold.counts.waiting !== 0);
  await append('b', 'c');
  expect(await waiting).toMatchObject({ reset: false, documents: [{ id: 'b' }, { id: 'c' }], folded_through: 4 });
  expect(await page('?prefix=c')).toMatchObject({ documents: [{ id: 'c' }], complete: true });
});

test('a POST gets the same pages, also by long poll, and reads no other route', async () => {
  const post = (route: string) => fetch(`${fold.url}/v1/streams/${STREAM}/${route}`, { method: 'POST' });
  await append('a');
  const first = await page();
  expect(await (await post('changes/events')).json()).toEqual(first);
  const waiting = post(`changes/events?since=${first.next}&wait=50`);
  await until(() => fold.counts.waiting !== 0);
  await append('b');
  expect(await (await waiting).json()).toMatchObject({ reset: false, documents: [{ id: 'b' }] });
  expect((await post('documents/events')).status).toBe(405);
});

test('LIF-18: events are the same pages, and resume at Last-Event-ID', async () => {
  await append('a');
  const { next } = await page();
  const headers = { accept: 'text/event-stream' };
  const response = await ask('?since=', { ...headers, 'last-event-id': next });
  expect([response.status, response.headers.get('content-type')]).toEqual([200, 'text/event-stream']);
  // Or the client would send its next request to a service that has ended the stream because it stops.
  expect(response.headers.get('connection')).toBe('close');
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
  await append('b\n');
  let text = '';
  while (!/\ndata: .*"id":"b.*\n\n/.test(text)) text += (await reader.read()).value;
  expect(text).not.toContain('"id":"a"');
  const [, id, data] = /^id: (.*)\ndata: (.*"b.*)$/m.exec(text)!;
  expect(JSON.parse(data!)).toMatchObject({ documents: [{ id: 'b\n' }], next: id });
  await reader.cancel();
  await until(() => fold.counts.waiting === 0);
});

test.each([
  ['?since=x', 'since: expected the `next` of an earlier page'],
  ['?limit=0', 'limit'],
  ['?wait=56', 'wait'],
  ['?where=a', 'where: unknown query parameter; this route has only prefix, since, limit, wait'],
])('a bad parameter is a 400 that names it: %s', async (query, error) => {
  const answer = await ask(query);
  expect([answer.status, await answer.json()]).toEqual([400, { error: expect.stringContaining(error) }]);
});

test('OPS-4: a subscriber too many is told when to come again', async () => {
  const { next } = await page();
  const leaving = new AbortController();
  const all = Array.from({ length: 5 }, () =>
    fetch(`${fold.url}/v1/streams/${STREAM}/changes/events?since=${next}&wait=50`, { signal: leaving.signal }),
  );
  await until(() => fold.counts.waiting >= 5);
  const deferred = await ask('', { accept: 'text/event-stream' });
  expect([deferred.status, await deferred.text()]).toEqual([200, 'retry: 5000\n\n']);
  const refused = await ask(`?since=${next}&wait=50`);
  expect([refused.status, refused.headers.get('retry-after')]).toEqual([503, '5']);
  leaving.abort();
  await Promise.allSettled(all);
});

test('LIF-18: while the store is away a request for events gets a stream that ends, and other routes a 503', async () => {
  const headers = { accept: 'text/event-stream' };
  jest.spyOn(fold.views, 'mark').mockRejectedValue(new Fault('unavailable', 'no server'));
  const deferred = await ask('', headers);
  const named = ['content-type', 'tidemark-outcome'].map((name) => deferred.headers.get(name));
  expect([deferred.status, ...named]).toEqual([200, 'text/event-stream', 'not-done']);
  expect(await deferred.text()).toBe('retry: 5000\n\n');
  expect((await fetch(`${fold.url}/v1/streams/${STREAM}/documents/events`, { headers })).status).toBe(503);
  const metrics = await (await fetch(`${fold.url}/metrics`)).text();
  expect(metrics).toMatch(/^tidemark_http_request_seconds_count\{.*changes.*status="503".* 1$/m);
});

test('no cache may keep a document, a list, or the answer that there is none', async () => {
  await append('a');
  for (const place of ['documents/events/a', 'documents/events/none', 'documents/events', 'changes/events']) {
    const { headers } = await fetch(`${fold.url}/v1/streams/${STREAM}/${place}`);
    expect([place, headers.get('cache-control')]).toEqual([place, 'no-store']);
  }
});
