import { claimAt } from './claims.ts';

test.each([
  ['o.id', { o: { id: 'a' } }, 'a'],
  ['/o/id', { o: { id: 'a' } }, 'a'],
  ['o.id', { 'o.id': 'a', o: { id: 'b' } }, 'a'],
  ['o.id', { 'o.id': null, o: { id: 'b' } }, null],
  ['kubernetes.io.namespace', { 'kubernetes.io': { namespace: 'a' } }, 'a'],
  ['/a~1b/0', { 'a/b': ['a'] }, 'a'],
  ['/o.id', { o: { id: 'a' } }, undefined],
  ['o.0', { o: ['a'] }, undefined],
  ['constructor.name', {}, undefined],
  ['/constructor/name', {}, undefined],
  ['/~', {}, undefined],
])('SEC-1: the claim %s of %j is %s', (name, claims, value) => {
  expect([claimAt(claims, name), claimAt(claims, name, 'pointer')]).toEqual([value, value]);
});

test('SEC-1: a name with a leading slash is first a name in rules and totals, and always a pointer in grants', () => {
  const claims = { '/org': 'named', org: 'pointed' };
  expect([claimAt(claims, '/org'), claimAt(claims, '/org', 'pointer')]).toEqual(['named', 'pointed']);
});
