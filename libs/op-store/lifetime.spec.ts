import { decodeState, encodeState, NO_LIFETIME, type StreamLifetime } from './lifetime.ts';

const LIFE: StreamLifetime = {
  ...NO_LIFETIME,
  erasedThrough: 3n,
  listStart: 2n,
  cleanedUpThrough: 1n,
  floor: 6n,
  ruleDeletedThrough: 5n,
  idsForgottenThrough: 4n,
};

/** Released builds read and write this text. */
const STORED = [
  '{"version":{"int64":"0"},"erasure":{"int64":"3"},"erased":{"int64":"2"},"purged":{"int64":"1"},',
  '"floor":{"int64":"6"},"deleted":{"int64":"5"},"snapshot":null,"archivedOps":0,"listed":{"int64":"0"},',
  `"chain":"${'0'.repeat(64)}","keptOps":0,"keptBytes":0,"lookAt":{"int64":"0"},"forgotten":{"int64":"4"},`,
  '"erasedAtMs":0,"heads":[],"floors":[],"jumps":[],"folds":[],"readers":[],"heldSinceMs":null,"erasureWarning":null}',
].join('');

test('LIF-22: the lifetime of a stream is stored under the keys of released builds', () => {
  expect(encodeState(LIFE)).toBe(STORED);
  expect(decodeState(STORED)).toEqual(LIFE);
});
