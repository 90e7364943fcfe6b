import { differOnlyByStandIns } from './states.ts';

const X = 'forgotten-3f9a1c07b2e4';
const statesOf = (states: object) => Object.entries(states).map(([id, state]) => ({ id, text: JSON.stringify(state) }));

test.each<[string, object, object, boolean]>([
  ['a copy', { a: { mail: 'a@b', n: 1 } }, { a: { mail: X, n: 1 } }, true],
  ['a text in capitals', { a: 'Dear ANN' }, { a: `Dear ${X.toUpperCase()}` }, true],
  ['the name of a member', { team: { 'a@b': true, 'c@d': true } }, { team: { [X]: true, 'c@d': true } }, true],
  ['two keys', { 'a@b': 1, 'c@d': 2 }, { [`${X}/1`]: 2, [`${X}/2`]: 1 }, true],
  ['a figure', { all: 0 }, { all: 1 }, false],
  ['a number that became a text', { all: 10 }, { all: `0${X}` }, false],
  ['a branch', { a: 'staff' }, { a: 'paying' }, false],
  ['a key that is split', { DE: 15 }, { DE: 5, [X]: 10 }, false],
  ['keys that are joined', { 'a@b': 1, 'c@d': 1 }, { [X]: 1 }, false],
  ['members that are joined', { team: { 'a@b': 1, 'c@d': 1 } }, { team: { [X]: 1 } }, false],
  ['a new key without a stand-in', { staff: 1 }, { paying: 1 }, false],
  ['a new key with another state', { 'a@b': 'staff' }, { [X]: 'paying' }, false],
])('ERA-8: the check of states judges %s', (_, before, after, expected) => {
  expect(differOnlyByStandIns(statesOf(before), statesOf(after))).toBe(expected);
});
