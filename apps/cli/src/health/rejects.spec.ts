import { Api } from '../kit/api.ts';
import { rejectsIn } from './rejects.ts';

const REJECT = JSON.stringify({ id: 'a'.repeat(64), error: 'missing "id"', text: '{}', bytes: 2 });

test.each<[string, object, string | number, object[]]>([
  ['rejects', { head: 5, floor: 2 }, REJECT, [{ count: 3n, error: 'missing "id"' }]],
  ['rejects from after a restore', { head: 1_798_240_348_633_001, floor: 0 }, REJECT, [{ count: null }]],
  ['erased rejects', { head: 5, floor: 5 }, 500, []],
  ['events of a table that only has such a name', { head: 5, floor: 0 }, '{"error":"x"}', []],
])('a stream with %s', async (_, ends, last, expected) => {
  const relay = new Api('relay', 'http://service');
  relay.send = async (_method, route) => {
    const isHead = route === '/v1/streams/0.t_rejected/head';
    const text = JSON.stringify(isHead ? ends : { ops: [{ value: last }] });
    return { status: isHead || typeof last === 'string' ? 200 : last, headers: new Headers(), text };
  };
  const streams = ['0.t', 'notes_rejected', '0.t_rejected'].map((stream) => ({ stream }));
  expect(await rejectsIn(relay, streams, async () => null)).toMatchObject(
    expected.map((one) => ({ stream: '0.t_rejected', ...one })),
  );
});

test('for a caller who may only observe, the fold-worker says which rejects are not erased', async () => {
  const relay = new Api('relay', 'http://service');
  relay.send = async () => ({ status: 403, headers: new Headers(), text: '{"error":"no grant"}' });
  const streams = [{ stream: '0.a_rejected' }, { stream: '0.erased_rejected' }];
  expect(await rejectsIn(relay, streams, async () => [{ stream: '0.a_rejected', head: 5, floor: 1 }])).toEqual([
    { stream: '0.a_rejected', count: 4n, error: null },
  ]);
  expect(await rejectsIn(relay, streams, async () => null)).toEqual(
    streams.map(({ stream }) => ({ stream, count: null, error: null })),
  );
});
