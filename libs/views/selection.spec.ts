import type { Condition, FieldShape } from './port.ts';
import { seen } from './selection.ts';

const whereOf = (tests: object) =>
  Object.entries(tests).map(([test, value]) => ({ field: 'f', test, value: String(value) }) as Condition);
const member = (n: bigint) => [`t${n}`, { value: `${n}`, version: { rank: 0n, lamport: n, site: n, seq: n } }] as const;

test.each<[FieldShape, object, boolean]>([
  ['counter', { eq: 21 }, true],
  ['counter', { eq: 20 }, false],
  ['latest', { eq: 20 }, true],
  ['latest', { eq: 1 }, false],
  ['set', { gt: 0, lt: 10 }, true],
  ['set', { gt: 2, lt: 10 }, false],
])('FLD-8: a %s of 1 and 20 meets %j: %s', (shape, tests, isMet) => {
  const fields = new Map([['f', { shape, members: new Map([member(20n), member(1n)]) }]]);
  expect(seen({ kind: 'k', id: 'a', fields }, whereOf(tests)) !== null).toBe(isMet);
});
