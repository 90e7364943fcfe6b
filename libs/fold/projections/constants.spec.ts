import { execFileSync } from 'node:child_process';
import { runInThisContext } from 'node:vm';
import { checkedReducers } from '../reducers/load.ts';
import { findObjects } from './captures.ts';
import { project } from './driver.ts';
import { nextState, reasonOf } from './step.ts';

const EVENTS = [
  { cart: 'a', user: 'ada', sku: 'tea', cents: 250 },
  { cart: 'b', user: 'bo', sku: 'cup', cents: 900 },
  { cart: 'a', user: 'cy', sku: 'pot', cents: 1 },
];

/** Returns the projection of a new module, whose `source` may replace `key` and `emit`. */
function load(source: string, fold: string, mode = "'use strict';") {
  const module = `(() => { ${mode}
    const EMPTY = { owner: null, cents: 0, lines: [] }, NONE = {}, LIST = [];
    let key = ({ data }) => data.cart, emit;
    ${source};
    return { kind: 'cart', table: 'carts', key, emit, fold(state, { data }) { ${fold} } };
  })()`;
  return runInThisContext(module, { filename: 'carts.js' });
}

/** Folds each event into a new key, far into a log, as a worker does. Returns the states or the reasons. */
function outcomesOf(exported: object, events: readonly object[] = EVENTS, state = 'null'): string[] {
  const [projection] = checkedReducers({ projections: [exported] }, 'carts.js').projections!.all;
  return events.map((data) => {
    try {
      return nextState(projection!, state, { id: '', seq: 1_000_000n, arrivedAt: '', text: JSON.stringify(data) }, 'k');
    } catch (thrown) {
      return reasonOf(thrown);
    }
  });
}

const OWN = 'cart.owner ??= data.user';
const FAILURE = expect.stringContaining('change a deep copy');

describe.each([
  ['strict', "'use strict';"],
  ['sloppy', ''],
])('PRJ-1: in %s code, a key fails if its result has a change of a constant', (_, mode) => {
  test.each([
    ['that is changed once', '', `const cart = state ?? EMPTY; ${OWN}; return cart`],
    ['whose list is changed', '', 'const cart = state ?? { ...EMPTY }; cart.lines.push(data.sku); return cart'],
    ['whose list is changed once', '', 'if (!EMPTY.lines.length) EMPTY.lines.push(data.sku); return { ...EMPTY }'],
    ['that loses a member', '', 'delete EMPTY.owner; return EMPTY'],
    ['that is then spread', '', 'const cart = state ?? EMPTY; cart.cents += data.cents; return { ...cart }'],
    ['that is then spread and extended', '', `const cart = state ?? EMPTY; ${OWN}; return { ...cart, cents: 5 }`],
    ['that is then cloned', '', 'EMPTY.lines.push(data.sku); return JSON.parse(JSON.stringify(EMPTY))'],
    ['that was empty', '', 'const seen = state ?? NONE; seen[data.sku] = true; return seen'],
    ['that only enters a calculation', '', 'EMPTY.cents += data.cents; return EMPTY.cents * 2'],
    ['that is a variable', 'let count = 0', 'return { count: ++count }'],
    ['that is made later', 'let first', 'first ??= { lines: [] }; first.lines.push(data.sku); return first'],
    ['that is spread within the state', '', `const cart = EMPTY; ${OWN}; return { carts: [{ ...cart }] }`],
    [
      'in a private field',
      'const carts = new (class { #first = { lines: [] }; start() { return this.#first } })()',
      'const cart = carts.start(); cart.lines.push(data.sku); return cart',
    ],
    [
      'in a helper beside a large package',
      `const _ = Object.fromEntries(Array.from({ length: 300 }, (_, nth) => ['f' + nth, () => nth]));
       const helpers = { start: () => EMPTY }`,
      `_.f1(); const cart = helpers.start(); ${OWN}; return cart`,
    ],
    [
      'that is spread beside a table',
      'const RATES = Object.fromEntries(Array.from({ length: 60 }, (_, nth) => ["r" + nth, { nth }]))',
      `const { nth } = RATES.r1, cart = state ?? EMPTY; ${OWN}; return { ...cart, nth }`,
    ],
    ['that is a list', '', 'const list = state ?? LIST; list.push(data.sku); return [...list, "end"]'],
    ['in a helper', 'const start = (state) => state ?? EMPTY', `const cart = start(state); ${OWN}; return cart`],
    [
      'in a closure',
      'const start = ((first) => (state) => state ?? first)({ owner: null })',
      `const cart = start(state); ${OWN}; return cart`,
    ],
    [
      'of a bound function',
      'const start = ((first) => first).bind(null, { owner: null })',
      `const cart = start(); ${OWN}; return cart`,
    ],
    [
      'in a method of a base class',
      'class Base { start() { return EMPTY } }; const carts = new (class extends Base {})()',
      `const cart = carts.start(); ${OWN}; return cart`,
    ],
    [
      'in a Map',
      'const FIRST = new Map([["cart", { owner: null }]])',
      `const cart = FIRST.get("cart"); ${OWN}; return cart`,
    ],
    [
      'behind a getter, as a compiler exports it',
      'const other = { get FIRST() { return EMPTY } }',
      `const cart = other.FIRST; ${OWN}; return cart`,
    ],
    [
      'in a large table',
      'const FIRST = Array.from({ length: 500 }, () => ({ owner: null }))',
      `const cart = FIRST[499]; ${OWN}; return cart`,
    ],
  ])('%s', (_name, source, fold) => {
    expect(() => project([load(source, fold, mode)], EVENTS)).toThrow(/record 1: .*change a deep copy/);
    const outcomes = outcomesOf(load(source, fold, mode));
    expect(outcomes).toEqual([FAILURE, FAILURE, FAILURE]);
    expect(outcomes[1]).not.toMatch(/ada|tea|250/);
  });

  test.each([
    ['an object', 'const seen = state ?? NONE; seen[data.sku] = true; return { ...seen }', '{"0":true}'],
    [
      'a list within the state',
      'if (!EMPTY.lines.includes(data.sku)) EMPTY.lines.push(data.sku); return { lines: [...EMPTY.lines] }',
      '{"lines":[0]}',
    ],
  ])('from the second key on, if %s began empty and is spread', (_name, fold, first) => {
    const events = Array.from({ length: 50 }, (_, sku) => ({ sku }));
    expect(outcomesOf(load('', fold, mode), events)).toEqual([first, ...events.slice(1).map(() => FAILURE)]);
  });

  test('that other keys have returned before', () => {
    const fold = 'if (data.cart === "b") EMPTY.owner = data.user; return EMPTY';
    expect(outcomesOf(load('', fold, mode))).toEqual(['{"owner":null,"cents":0,"lines":[]}', FAILURE, FAILURE]);
  });

  test('that a call has changed before it threw, or without returning it', () => {
    for (const end of ['throw "no"', 'return "no"']) {
      const fold = `if (data.cart === "b") return { ...EMPTY }; EMPTY.lines.push(data.sku); ${end}`;
      expect(outcomesOf(load('', fold, mode), EVENTS.slice(0, 2))).toEqual([expect.stringContaining('no'), FAILURE]);
    }
  });

  test('in a later state of the key', () => {
    const fold = `const cart = EMPTY; ${OWN}; return cart`;
    expect(outcomesOf(load('', fold, mode), EVENTS, '{}')).toEqual([FAILURE, FAILURE, FAILURE]);
  });

  test.each([
    ['emit', 'emit = ({ data }) => { NONE.cart ??= data.key; return NONE }'],
    ['key', 'key = ({ data }) => { LIST.push(data.cart); return LIST }'],
  ])('also in %s', (_name, source) => {
    expect(() => project([load(source, 'return 1', mode)], EVENTS)).toThrow(/record 1: .*change a deep copy/);
  });
});

test('PRJ-1: the reason has the name of the constant', () => {
  const [reason] = outcomesOf(load('', 'EMPTY.lines[0] ??= 1; return { ...EMPTY }'));
  expect(reason).toContain('a call has written into EMPTY.lines: ');
});

test('PRJ-1: in an ES module, only the call that changes a returned constant fails, with its line', () => {
  const script = `import { nextState, reasonOf } from '${new URL('step.ts', import.meta.url)}';
    import { copyConstants } from '${new URL('constants.ts', import.meta.url)}';
    const EMPTY = { cents: 0 }, OTHER = { lines: [] };
    const folds = { read: () => EMPTY, add: () => (EMPTY.cents = 5), push: () => (OTHER.lines.push(1), OTHER) };
    const projection = { key() {}, fold: (state, event, key) => folds[key]() };
    copyConstants([projection]);
    for (const key of ['read', 'add', 'read', 'push'])
      try { console.log(nextState(projection, 'null', { seq: 1n, text: '{}' }, key)); }
      catch (thrown) { console.log(reasonOf(thrown)); }`;
  const lines = execFileSync(process.execPath, ['--input-type=module', '--eval', script], { encoding: 'utf8' });
  const failure = expect.stringMatching(/^TypeError: Cannot .*deep copy.* at \[eval1\]:4:\d+$/);
  expect(lines.trim().split('\n')).toEqual(['{"cents":0}', failure, '{"cents":0}', failure]);
});

test('PRJ-1: sloppy code never meets a frozen constant, whose change it would ignore', () => {
  const fold = 'EMPTY.owner = data.user; return data.cart === "a" ? EMPTY : `for ${EMPTY.owner}`';
  expect(outcomesOf(load('', fold, ''), EVENTS.slice(0, 2))).toEqual([FAILURE, '"for bo"']);
  const later = 'if (data.cart === "a") return EMPTY; EMPTY.owner = data.user; return `for ${EMPTY.owner}`';
  expect(outcomesOf(load('', later, ''))[1]).toBe('"for bo"');
});

test('PRJ-1: keys whose results lack the change go on', () => {
  const fold = 'if (data.cart === "b") return { lines: [] }; EMPTY.lines.push(data.sku); return EMPTY';
  expect(outcomesOf(load('', fold))).toEqual([FAILURE, '{"lines":[]}', FAILURE]);
});

test('PRJ-1: an object without a copy that a failed call has changed also fails the keys that only return it', () => {
  const fold = 'first ??= { lines: [] }; if (data.cart === "a") first.lines.push(data.sku); return { ...first, EURO }';
  const source = 'let first; const EURO = Object.freeze({ code: "EUR" })';
  expect(outcomesOf(load(source, fold))).toEqual([FAILURE, FAILURE, FAILURE]);
  const other = load(source, `if (data.cart === "b") return { EURO }; ${fold}`);
  expect(outcomesOf(other)).toEqual([FAILURE, '{"EURO":{"code":"EUR"}}', FAILURE]);
});

test.each([
  ['returns a constant', '', 'return state ? { ...state, cents: data.cents } : EMPTY', { cents: 1 }, { cents: 0 }],
  [
    'has a cache',
    'const upper = (sku) => (NONE[sku] ??= sku.toUpperCase())',
    'return { ...(state ?? EMPTY), owner: upper(data.sku) }',
    { owner: 'POT' },
    { owner: 'CUP' },
  ],
  [
    'returns what it caches, under the same name',
    'const upper = (sku) => (NONE[sku] ??= sku.toUpperCase())',
    'return { [data.sku]: upper(data.sku) }',
    { pot: 'POT' },
    { cup: 'CUP' },
  ],
  ['sorts a constant', 'const STEPS = [2, 1]', 'return [...STEPS.sort()]', [1, 2], [1, 2]],
  [
    'counts its calls, as for the coverage of tests',
    'const calls = { 0: 0 }',
    'calls[0] = 1; return { 0: 1 }',
    { 0: 1 },
    { 0: 1 },
  ],
  ['reads a clock that ticks between two calls', 'let calls = 0', 'return Math.min(1, calls++)', 1, 1],
  [
    'caches what is no JSON',
    'const format = (sku) => (NONE[sku] ??= new Intl.NumberFormat("en"))',
    'return { [data.sku]: format(data.sku).format(data.cents) }',
    { pot: '1' },
    { cup: '900' },
  ],
  [
    'fills a table at its first call',
    'let isFilled = false; const fill = () => { if (!isFilled) LIST.push(7, 8); isFilled = true }',
    'fill(); return { cents: LIST[1] }',
    { cents: 8 },
    { cents: 8 },
  ],
  [
    'has getters and proxies that throw',
    'const traps = { get a() { throw 1 }, b: new Proxy({}, { ownKeys() { throw 1 } }), c: new Uint8Array(9) }',
    'return { cents: traps.c.length }',
    { cents: 9 },
    { cents: 9 },
  ],
])('PRJ-1: a module works if it %s', (_, source, fold, a, b) => {
  expect(project([load(source, fold)], EVENTS)['cart']).toMatchObject({ a, b });
  expect(EVENTS.some(Object.isFrozen)).toBe(false);
});

test('a large table is not searched', () => {
  const rows = Array.from({ length: 5000 }, () => ({ cents: 1 }));
  const first = { rows };
  expect([...findObjects(() => first).values()]).toEqual(['first']);
});

test('a cache that has grown is no longer compared', () => {
  const cache: Record<string, number> = {};
  const projection = {
    kind: 'k',
    table: 't',
    key: () => 'a',
    fold: (_: unknown, { id }: { id: string }) => (cache[id] = 1),
  };
  const keys = jest.spyOn(Object, 'keys');
  project(
    [projection],
    Array.from({ length: 1000 }, () => ({})),
  );
  const reads = keys.mock.calls.filter(([object]) => object === cache).length;
  keys.mockRestore();
  expect(reads).toBeLessThan(100);
});

test('a cache is emptied once for a result, however many of its objects look like it', () => {
  const cache: Record<string, number> = {};
  let calls = 0;
  const fold = () => (calls++, Array.from({ length: 100 }, () => ({ tea: (cache['tea'] ??= 250) })));
  project([{ kind: 'k', table: 't', key: () => 'a', fold }], [{}]);
  expect(calls).toBe(3);
});
