import { HOUR, rulesOf } from '../testing/rig.ts';
import { dueScan } from './scan.ts';

const RULES = rulesOf({ age: '90d' });
const FIRST = dueScan(undefined, RULES, 0, true)!;

test.each([
  [999, 0, true, true],
  [999, 23, false, false],
  [999, 24, false, true],
  [999, -24, false, true],
  [1_000_000, 69, true, false],
  [1_000_000, 70, false, true],
])(
  'after a scan of %d streams and %d hours, with a new relay %s, the next is due: %s',
  (streams, hours, isNew, isDue) => {
    const next = dueScan({ ...FIRST, streams, endedAtMs: 0 }, RULES, hours * HOUR, isNew);
    expect(next).toEqual(isDue ? { ...FIRST, beganAtMs: hours * HOUR } : null);
  },
);

test('an unfinished scan continues, and new rules begin another at once', () => {
  const last = { ...FIRST, after: 's', streams: 1_000_000 };
  expect(dueScan(last, RULES, 99 * HOUR, true)).toBe(last);
  for (const endedAtMs of [null, 0])
    expect(dueScan({ ...last, endedAtMs }, rulesOf({ age: '9d' }), 1, false)).toMatchObject({
      after: null,
      streams: 0,
    });
});
