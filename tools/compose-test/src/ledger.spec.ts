import { readJson } from '@tidemark/wire';
import { LoadLedger, documentKey } from './ledger.ts';

const op = (n: number) => ({ stream: '0.events', opId: `op-${n}`, kind: 'events', id: `e-${n}`, body: `{"n":${n}}` });
const view = (...numbers: number[]) =>
  new Map(numbers.map((n) => [documentKey('events', `e-${n}`), readJson(`{"n":${n}}`)]));
const log = (...numbers: number[]) =>
  numbers.map((n, at) => ({ opId: `op-${n}`, lamport: BigInt(at), targetKind: 'events', targetId: `e-${n}` }));

let ledger: LoadLedger;

beforeEach(() => {
  ledger = new LoadLedger();
  for (const n of [1, 2, 2]) ledger.add(op(n));
});

test('what is in the log once and in the view breaks no promise, also beside ops that nobody saw accepted', () => {
  expect(ledger.violations('0.events', log(1, 2, 3), view(1, 2, 3))).toEqual([]);
  expect([ledger.size, ledger.streams]).toEqual([2, ['0.events']]);
});

test('an accepted op that the log does not hold is lost', () => {
  expect(ledger.violations('0.events', log(2), view(2))).toEqual([
    '0.events: op op-1 was accepted and lost',
    '0.events: events e-1 is not in the view',
  ]);
});

test('an op that the log holds twice is named, whoever sent it', () => {
  expect(ledger.violations('0.events', log(1, 2, 7, 7), view(1, 2, 7))).toEqual([
    '0.events: op op-7 is in the log 2 times',
  ]);
});

test('a document that is missing, and one that is another, are named', () => {
  const other = new Map([[documentKey('events', 'e-2'), readJson('{"n":3}')]]);
  expect(ledger.violations('0.events', log(1, 2), other)).toEqual([
    '0.events: events e-1 is not in the view',
    '0.events: events e-2 is {"n":3} in the view, and {"n":2} was accepted',
  ]);
});

test('a document that no op made is named', () => {
  expect(ledger.violations('0.events', log(1, 2), view(1, 2, 4))).toEqual([
    '0.events: no op in the log made events e-4',
  ]);
});

test('ops of one client that changed places are named, and those of two clients are free', () => {
  const ordered = new LoadLedger();
  for (const [n, by] of [
    [1, 'a'],
    [2, 'a'],
    [3, 'b'],
  ] as const)
    ordered.add({ ...op(n), by });
  expect(ordered.violations('0.events', log(3, 1, 2), view(1, 2, 3))).toEqual([]);
  expect(ordered.violations('0.events', log(2, 3, 1), view(1, 2, 3))).toEqual([
    '0.events: op op-2 of a is in the log before one that was sent earlier',
  ]);
});

test.each([
  [{ targetId: 'e-1' }, view(1, 2), 'events e-1 is in the log as op-1 and as op-3'],
  [{ lamport: 1n }, view(1, 2, 3), 'the lamport of op op-3 does not rise'],
  [{}, view(1, 2), 'events e-3 is in the log, and not in the view'],
])('an op that nobody saw accepted is checked too (%#)', (change, folded, problem) => {
  const ops = log(1, 2, 3).map((one, at) => (at === 2 ? { ...one, ...change } : one));
  expect(ledger.violations('0.events', ops, folded)).toEqual([`0.events: ${problem}`]);
});
