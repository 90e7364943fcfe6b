import { Fault } from '@tidemark/kernel';
import { anOp } from '@tidemark/op-store/testing';
import { checkedReducers, loadReducers } from './load.ts';

const DECLARATION = {
  version: 1,
  domains: {
    shop: {
      revision: 3,
      documents: { product: { name: { merge: 'last', indexed: true } } },
      ops: [{ when: { field: 'name' }, writes: [{ kind: 'product', id: '{target_id}', set: { name: '{value}' } }] }],
    },
  },
};

/** A source that holds one file, as text or as a module. */
const holding = (held: unknown) => ({
  readText: async () => String(held),
  importModule: async () => ({ exported: held, digest: 'code' }),
});

async function problemOf(file: string, held: unknown): Promise<string> {
  const loaded = loadReducers(file, holding(held));
  const thrown = await loaded.then(
    () => null,
    (fault: unknown) => fault,
  );
  expect(thrown).toBeInstanceOf(Fault);
  expect(thrown).toMatchObject({ code: 'misconfigured' });
  return (thrown as Fault).message;
}

describe('reducers that are loaded from a file', () => {
  it.each([
    ['shop.json', JSON.stringify(DECLARATION)],
    ['SHOP.JSON', JSON.stringify(DECLARATION)],
    ['shop.ts', DECLARATION],
    ['shop.mjs', DECLARATION],
  ])('are those of the declaration in %s', async (file, held) => {
    const { reducers, indexes } = await loadReducers(file, holding(held));
    expect(reducers.map(({ domain, revision }) => [domain, revision])).toEqual([
      ['event', 0],
      ['shop', 3],
      ['*', 0],
    ]);
    expect(indexes).toEqual([{ kind: 'product', field: 'name' }]);
    expect(reducers[1]?.reduce({ seq: 1n, op: anOp({ field: 'name' }) }).kind).toBe('folded');
  });

  it.each([
    ['text that is no JSON', '{', /^r\.json: \/: invalid json/],
    [
      'a key that stands twice',
      '{"version":1,"domains":{"a":{"revision":0,"revision":1}}}',
      'r.json: /domains/a/revision: duplicate key',
    ],
    ['a fraction', '{"version":1.5}', 'r.json: /version: expected an integer within ±(2^53 - 1)'],
    [
      'an integer that JavaScript rounds',
      '{"a":[0,9007199254740993]}',
      'r.json: /a/1: expected an integer within ±(2^53 - 1)',
    ],
    ['a key of the language', '{"version":1,"domains":{},"__proto__":{}}', 'r.json: /__proto__: unknown key'],
  ])('are refused with %s', async (_, text, expected) => {
    expect(await problemOf('r.json', text)).toEqual(
      expected instanceof RegExp ? expect.stringMatching(expected) : expected,
    );
  });

  it('give the domain event their revision when they have a reducer of it, even one that folds nothing', async () => {
    const left = { version: 1, domains: { event: { revision: 4, documents: {}, ops: [] } } };
    const { reducers } = await loadReducers('r.ts', holding(left));
    expect(reducers.map(({ domain, revision }) => [domain, revision])).toEqual([
      ['event', 4],
      ['*', 0],
    ]);
    expect(reducers[0]?.reduce({ seq: 1n, op: anOp({ domain: 'event' }) })).toEqual({ kind: 'not_folded' });
  });

  it('are refused when the file cannot be read or the module cannot be run', async () => {
    const fails = () => Promise.reject(new Error('no such file'));
    for (const file of ['r.json', 'r.ts']) {
      const loaded = loadReducers(file, { readText: fails, importModule: fails });
      await expect(loaded).rejects.toMatchObject({ code: 'misconfigured', message: `${file}: no such file` });
    }
  });

  it.each([
    ['nothing', undefined, 'r.ts: /: expected an object as the default export, such as { projections: [order] }'],
    ['a text', 'x', 'r.ts: /: expected an object as the default export, such as { projections: [order] }'],
    ['no reducer', { reducers: [] }, 'r.ts: /reducers: expected a non-empty array'],
    ['what is no reducer', { reducers: [1] }, 'r.ts: /reducers/0: expected a reducer'],
    ['a reducer without domain', { reducers: [{}] }, 'r.ts: /reducers/0/domain: expected a string'],
    [
      'a reducer without revision',
      { reducers: [{ domain: 'd' }] },
      'r.ts: /reducers/0/revision: expected an integer within ±(2^53 - 1)',
    ],
    [
      'a reducer that does not reduce',
      { reducers: [{ domain: 'd', revision: 0 }] },
      'r.ts: /reducers/0/reduce: expected a function',
    ],
    [
      'two reducers of a domain',
      { reducers: [aReducer(), aReducer()] },
      'r.ts: /reducers/1: another reducer has this domain',
    ],
    [
      'an index of no field',
      { reducers: [aReducer()], indexes: [{ kind: 'k' }] },
      'r.ts: /indexes/0: field is missing',
    ],
    ['an unknown key', { reducers: [aReducer()], domains: {} }, 'r.ts: /domains: unknown key'],
  ])('are refused when a module exports %s', async (_, exported, expected) => {
    expect(await problemOf('r.ts', exported)).toBe(expected);
  });

  it('keep `this` of a reducer that is an object of a class', async () => {
    class Counting {
      readonly domain = 'd';
      readonly revision = 0;
      #met = 0;
      reduce() {
        return { kind: 'refused', reason: `met ${++this.#met}` };
      }
    }
    const { reducers } = await loadReducers('r.ts', holding({ reducers: [new Counting()] }));
    expect(reducers[1]?.reduce({ seq: 1n, op: anOp() })).toEqual({ kind: 'refused', reason: 'met 1' });
  });
});

function aReducer() {
  return { domain: 'd', revision: 0, reduce: () => ({ kind: 'not_folded' }) };
}

const CELL = {
  effect: 'register',
  kind: 'k',
  id: 'i',
  field: 'f',
  shape: 'register',
  member: '',
  value: '{"a":1}',
  rule: 'higher',
  version: { rank: 0n, lamport: 1n, site: 2n, seq: 3n },
};

const OTHER = { ...CELL, id: 'other' };

function answerOf(reduced: unknown) {
  const { reducers } = checkedReducers({ reducers: [{ domain: 'd', revision: 0, reduce: () => reduced }] }, 'r.ts');
  return reducers[0]!.reduce({ seq: 3n, op: anOp() });
}

const folding = (cell: object) => answerOf({ kind: 'folded', changes: [OTHER, { ...CELL, ...cell }] });

const NO_WRITE = { value: undefined, rule: undefined, version: undefined };

describe('the result of a reducer in code', () => {
  it('is refused if it is a promise, whose rejection is handled', () => {
    const rejected = Promise.reject(new Error('async'));
    const handle = jest.spyOn(rejected, 'catch');
    expect(answerOf(rejected)).toMatchObject({ kind: 'refused' });
    expect(handle).toHaveBeenCalled();
  });

  it.each([
    ['a register', {}],
    ['a member', { shape: 'set', member: 'tag' }],
    ['a count', { shape: 'counter', member: '-1', value: '-9223372036854775808' }],
    ['a remove', { effect: 'remove', shape: 'list', member: 'tag', seq: 3n, ...NO_WRITE }],
    ['the longest name', { id: 'é'.repeat(512) }],
  ])('is used as it is: %s', (_, cell) => {
    expect(folding(cell)).toEqual({ kind: 'folded', changes: [OTHER, { ...CELL, ...cell }] });
  });

  it.each([
    ['no text for a name', { id: 7 }, 'a name that is not well-formed text: id'],
    ['a name with half a character', { id: '\ud800' }, 'a name that is not well-formed text: id'],
    ['a name that no path can hold', { kind: 'é'.repeat(513) }, 'a name that is too long: kind'],
    [
      'an unknown shape',
      { shape: 'map', member: 'm' },
      'an unknown shape: use one of register, set, list, counter, latest',
    ],
    [
      'a register of several members',
      { member: 'm' },
      'a member that does not match the shape: it is "" for a register, and only there',
    ],
    [
      'a set of one nameless member',
      { shape: 'set' },
      'a member that does not match the shape: it is "" for a register, and only there',
    ],
    ['an unknown effect', { effect: 'delete' }, 'an unknown effect: use register or remove'],
    ['a remove without seq', { effect: 'remove' }, 'a seq that is not a 64-bit bigint'],
    ['an unknown rule', { rule: 'newest' }, 'an unknown rule: use higher or lower'],
    [
      'a version of numbers',
      { version: { ...CELL.version, lamport: 1 } },
      'a version that is not made of 64-bit bigints: rank, lamport, site and seq',
    ],
    [
      'a version beyond 64 bits',
      { version: { ...CELL.version, rank: 2n ** 63n } },
      'a version that is not made of 64-bit bigints: rank, lamport, site and seq',
    ],
    ['no version', { version: undefined }, 'a version that is not made of 64-bit bigints: rank, lamport, site and seq'],
    ['a value that is no text', { value: { a: 1 } }, 'a value that is not JSON text'],
    ['a value that is no JSON', { value: '{"a":1' }, 'a value that is not JSON text'],
    ['a value with more behind it', { value: '1 2' }, 'a value that is not JSON text'],
    [
      'a count that is a fraction',
      { shape: 'counter', member: '1', value: '1.5' },
      'a count that is not a 64-bit integer',
    ],
  ])('FLD-6: refuses its op when it has %s', (_, cell, problem) => {
    expect(folding(cell)).toEqual({ kind: 'refused', reason: `the reducer returned ${problem}` });
  });

  it('FLD-1: refuses its op when it writes one cell twice', () => {
    const other = { ...CELL, id: '1i', kind: 'k' };
    expect(answerOf({ kind: 'folded', changes: [CELL, other] }).kind).toBe('folded');
    expect(answerOf({ kind: 'folded', changes: [CELL, other, { ...CELL, value: '2' }] })).toEqual({
      kind: 'refused',
      reason: 'the op writes one cell twice',
    });
  });

  it.each([[undefined], [null], [{}], [{ kind: 'done' }]])('FLD-6: refuses its op when it is %p', (reduced) => {
    expect(answerOf(reduced)).toEqual({
      kind: 'refused',
      reason: 'the reducer returned an unknown result: its kind must be one of folded, not_folded, refused',
    });
  });
});
