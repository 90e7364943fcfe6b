import { connectFold } from './fold-client.ts';
import { connectFold as connectPlain } from './plain/fold.ts';
import { ScriptedService, httpResponse } from './testing/service.ts';

const page = (next: string, ids: readonly string[], rest = '"removed":[],"complete":true') => {
  const documents = ids.map(
    (id) => `{"kind":"k","id":"${id}","fields":{"n":1},"versions":{"n":{"lamport":7,"site":1,"seq":2}}}`,
  );
  return httpResponse(
    200,
    `{"reset":${next === '1'},"documents":[${documents.join()}],${rest},"folded_through":9,"next":"${next}"}`,
  );
};

test('LIF-18: changes come page after page, each after the one before, until the caller leaves', async () => {
  const service = new ScriptedService((_, nth) =>
    nth === 1
      ? page('1', ['a', 'b'], '"removed":[],"complete":false')
      : page(String(nth), [], '"removed":["a"],"complete":true'),
  );
  const seen = [];
  for await (const one of connectFold(service.options).changes('s', 'k', { prefix: 'a&b', limit: 2 })) {
    seen.push([one.reset, one.documents.map(({ id }) => id), one.removed, one.complete]);
    if (seen.length === 2) break;
  }
  expect(seen).toEqual([
    [true, ['a', 'b'], [], false],
    [false, [], ['a'], true],
  ]);
  expect(service.seen.map(({ url }) => url)).toEqual([
    'http://service/v1/streams/s/changes/k?wait=25&prefix=a%26b&limit=2',
    'http://service/v1/streams/s/changes/k?wait=25&prefix=a%26b&limit=2&since=1',
  ]);
});

test('LIF-18: pages without a change are not yielded, and the end of the signal is the end', async () => {
  const leave = new AbortController();
  const service = new ScriptedService((_, nth) => {
    if (nth === 3) leave.abort();
    return nth === 1 ? page('2', ['a']) : page('2', []);
  });
  const fold = connectPlain(service.options);
  const all = (async () => {
    const seen = [];
    for await (const one of fold.changes<{ n: number }>('s', 'k', { since: '1', signal: leave.signal })) seen.push(one);
    return seen;
  })();
  expect(await service.ended(all)).toEqual([
    {
      reset: false,
      removed: [],
      complete: true,
      foldedThrough: 9,
      next: '2',
      documents: [{ id: 'a', fields: { n: 1 }, lamport: 7, foldedThrough: 9 }],
    },
  ]);
});
