import { type SubscriberPosition, nextStep, parsePosition, positionText, shownPosition } from './position.ts';

const at = (fields: Partial<SubscriberPosition> = {}): SubscriberPosition => ({
  epoch: 2,
  revisions: '9f86d081',
  through: 512n,
  late: 3,
  after: null,
  isFresh: false,
  ...fields,
});

const [topic, op] = ['5e1f03b7', 'c4a1d2ef'];

test.each([
  [at(), '2.5e1f03b7.512.3.9f86d081c4a1d2ef'],
  [at({ isFresh: true }), '2.5e1f03b7.512.3.9f86d081c4a1d2eff'],
  [at({ after: '' }), '2.5e1f03b7.512.3.9f86d081c4a1d2ef-'],
  [at({ after: 'a.b\n😀' }), '2.5e1f03b7.512.3.9f86d081c4a1d2ef-YS5iCvCfmIA'],
  [at({ through: 2n ** 63n - 1n }), '2.5e1f03b7.9223372036854775807.3.9f86d081c4a1d2ef'],
])('LIF-18: a position travels as text, for its own topic: %#', (position, text) => {
  const named = { position, topic, op };
  expect([positionText(named), parsePosition(text, topic)]).toEqual([text, named]);
  expect(parsePosition(text, '00000001')).toBeNull();
});

test.each(['2.9f86d081.512.3', '2.9f86d081.512.3f', '2.9f86d081.512.3.', '2.9f86d081.512.3.YS5iCvCfmIA'])(
  'LIF-18: a position of an earlier release is of no topic: %s',
  (text) => expect(parsePosition(text, topic)).toBeNull(),
);

test.each(['', '0', '2.9f86d081.512', '2.9f86d081.-1.0', '2.9f86d081.9223372036854775808.0', '2.9f86d081.1.0 '])(
  'a text that is no position is malformed: %j',
  (text) => {
    const fault = { code: 'malformed', message: 'since: expected the `next` of an earlier page' };
    expect(() => parsePosition(text, topic)).toThrow(expect.objectContaining(fault));
  },
);

const FAR = 512n + 10_001n;

test.each([
  ['snapshot', 'a new subscriber', null, at()],
  ['snapshot', 'another epoch', at({ epoch: 1 }), at()],
  ['snapshot', 'another epoch within a snapshot', at({ epoch: 1, after: 'a' }), at()],
  ['snapshot', 'other reducers in the same epoch', at({ revisions: '00000000' }), at()],
  ['continue', 'an unfinished snapshot', at({ after: 'a' }), at({ through: FAR })],
  ['nothing', 'a view that fell back', at({ through: 513n }), at()],
  ['nothing', 'a view that fell back within a snapshot', at({ through: 513n, after: 'a' }), at()],
  ['snapshot', 'a view that lost late ops', at({ late: 4 }), at()],
  ['nothing', 'a subscriber with everything', at(), at()],
  ['changes', 'new ops', at({ through: 511n }), at()],
  ['changes', 'a late op', at({ late: 2 }), at()],
  ['changes', '10,000 ops', at(), at({ through: FAR - 1n })],
  ['snapshot', 'more than 10,000 ops', at(), at({ through: FAR })],
  ['changes', 'more than 10,000 ops during a snapshot', at({ isFresh: true }), at({ through: FAR })],
  ['changes', '100 late ops', at({ late: 3 }), at({ late: 103 })],
  ['snapshot', 'more than 100 late ops', at({ late: 3 }), at({ late: 104 })],
] as const)('LIF-18, LIF-20: %s for %s', (step, _, since, shown) => {
  expect(nextStep(since, shown)).toBe(step);
});

test('a stream without a mark has a position too', () => {
  expect(shownPosition(null)).toMatchObject({ epoch: 0, through: 0n, late: 0 });
});
