import { connectFold as connectExact } from './index.ts';
import { connectFold } from './plain/index.ts';
import { ScriptedService, httpResponse } from './testing/service.ts';

const warning = 'outdated';
const ROWS = '"rows":[{"c":null,"count":2,"sum":{"a":9007199254740993.10,"b":null}}],"more":true,"undated":3';

describe.each([
  ['plain', connectFold, Number],
  ['exact', connectExact, BigInt],
] as const)('the %s client', (_name, connect, integer) => {
  function foldOf(body: string, status = 200) {
    const service = new ScriptedService(() => httpResponse(status, body, { 'tidemark-warning': warning }));
    return { fold: connect(service.options), seen: service.seen };
  }

  test('QRY-1: sends a query, and returns amounts with every digit', async () => {
    const { fold, seen } = foldOf(`{${ROWS},"last_seq":0,"folded_through":9}`);
    const where = { c: [2n ** 63n, null], '/d/e': 7 };
    expect(
      await fold.query('s', 't', { arrivedTo: '2026-04-18T00:00+02:00', by: ['c', '/d/e'], distinct: [], where }),
    ).toMatchObject({
      rows: [{ c: null, count: '2', sum: { a: '9007199254740993.10', b: null } }],
      more: true,
      undated: integer(3),
      lastSeq: integer(0),
      foldedThrough: integer(9),
      warning,
    });
    expect(Object.fromEntries(new URL(seen[0]!.url).searchParams)).toEqual({
      arrived_to: '2026-04-18T00:00+02:00',
      by: 'c,/d/e',
      where: '{"c":["9223372036854775808",null],"/d/e":["7"]}',
    });
    expect(await foldOf(`{${ROWS}}`).fold.query('s', 't')).toMatchObject({ lastSeq: null, foldedThrough: null });
  });

  test('QRY-2: refuses options and values that would select other events', async () => {
    const { fold, seen } = foldOf('{"error":"no total"}', 404);
    await expect(fold.query('s', 't', { arrived_to: 'x' } as never)).rejects.toThrow('unknown: arrived_to');
    for (const c of [undefined, [undefined], NaN, 2 ** 53, { gt: 1 }])
      await expect(fold.query('s', 't', { where: { c } } as never)).rejects.toThrow('where.c must be');
    expect(seen).toEqual([]);
    await expect(fold.query('s', 't')).rejects.toThrow('no total');
  });

  test('passes on the warning of a document, a list, changes and a missing document', async () => {
    const one = '{"id":"a","fields":{},"versions":{},"folded_through":9}';
    const page = `{"documents":[${one}],"next":"a","folded_through":9,"removed":[],"reset":true,"complete":true}`;
    expect(await foldOf(one).fold.document('s', 'k', 'a')).toMatchObject({ warning });
    expect(await foldOf(page).fold.documents('s', 'k')).toMatchObject({ warning });
    expect((await foldOf(page).fold.changes('s', 'k').next()).value).toMatchObject({ warning });
    const onWarning = jest.fn();
    const { fold } = foldOf(JSON.stringify({ error: 'no document "a" of kind "k"' }), 404);
    expect(await fold.document('s', 'k', 'a', { onWarning })).toBeNull();
    expect(onWarning.mock.calls).toEqual([[warning]]);
  });
});
