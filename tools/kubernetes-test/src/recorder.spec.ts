import { Recorder } from './recorder.ts';

const URL = 'http://relay:8787/streams/a/ops';

/** Sends one request to a service that does `answer`; what goes wrong is noted, and told to the caller as well. */
async function sent(answer: () => Promise<Response>, query = '') {
  const recorder = new Recorder();
  const outcome = recorder
    .around(answer)(URL + query)
    .then((response) => response.text());
  return { text: await outcome.catch((error: Error) => error.message), ...recorder.report() };
}

const broken = () =>
  new ReadableStream({
    start: (controller) => controller.enqueue(new TextEncoder().encode('{"op')),
    pull: (controller) => controller.error(new TypeError('terminated')),
  });

test('an answer reaches the caller as it was, and no failure is noted', async () => {
  const { text, requests, failures } = await sent(() => Promise.resolve(new Response('taken')));
  expect({ text, requests, failures }).toEqual({ text: 'taken', requests: 1, failures: [] });
});

test.each([
  [
    'no answer',
    () => Promise.reject(new TypeError('fetch failed', { cause: { code: 'ECONNRESET' } })),
    'fetch failed: ECONNRESET',
  ],
  ['a status of an error', () => Promise.resolve(new Response('full', { status: 503 })), '503 full'],
  ['a timeout without `wait`', () => Promise.resolve(new Response('late', { status: 504 })), '504 late'],
  ['a body that breaks off', () => Promise.resolve(new Response(broken())), 'terminated'],
])('%s is noted', async (_, answer, what) => {
  const { failures } = await sent(answer as () => Promise<Response>);
  expect(failures).toMatchObject([{ request: 'GET relay:8787/streams/a/ops', what }]);
});

test('a long poll that ends without news is no failure', async () => {
  const { failures, late } = await sent(() => Promise.resolve(new Response('{}', { status: 504 })), '?wait=10');
  expect([failures, late]).toEqual([[], 1]);
});

test('a request that hangs until its caller gives up is a failure', async () => {
  const recorder = new Recorder();
  const given = AbortSignal.abort();
  const send = recorder.around((_, init) => Promise.reject(init?.signal?.reason as Error));
  await expect(send(URL, { signal: given })).rejects.toThrow();
  expect(recorder.report().failures).toMatchObject([{ what: 'no answer before the client gave up' }]);
});
