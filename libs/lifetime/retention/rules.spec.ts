import { parseRules, ruleFor } from './rules.ts';

const parse = (rules: unknown, hasArchive = true) => parseRules(Buffer.from(JSON.stringify({ rules })), hasArchive);

test('LIF-5: the first rule that fits a stream counts', () => {
  const rules = parse(
    [{ streams: ['0.audit'] }, { streams: ['x', '0.*'], age: '2d', bytes: '4GiB', then: 'delete' }],
    false,
  );
  expect(ruleFor(rules, '0.audit')).toMatchObject({ deletes: false, ageMs: Infinity });
  expect(ruleFor(rules, '0.audits')).toMatchObject({
    deletes: true,
    ageMs: 172_800_000,
    bytes: 2 ** 32,
    ops: Infinity,
  });
  expect(ruleFor(rules, 'xy')).toBeUndefined();
});

test.each([
  ...[30, '30', '6m', '0d', '1.5d', null].map((age) => ({ age })),
  ...[0, '5', null].map((ops) => ({ ops })),
  ...['*', [], [''], ['a*b']].map((streams) => ({ streams })),
  ...[{ bytes: '4GB' }, { ids: '1y' }, { then: 'Delete' }, { snapshot: 'https://a/\nb' }, { agee: '1d' }],
])('LIF-5: %j is refused with its place', (mistake) => {
  expect(() => parse([{ streams: ['*'], ...mistake }])).toThrow(new RegExp(`^rules\\[0\\].*${Object.keys(mistake)}`));
});

test('LIF-5: so are a broken file, a missing archive, and an exception behind the rule that it is meant to escape', () => {
  expect(() => parseRules(Buffer.from('{"rules":['), true)).toThrow('not JSON');
  expect(() => parse({})).toThrow('rules: must be a list');
  expect(() => parse([null])).toThrow('rules[0]: must be an object');
  expect(() => parse([{ streams: ['*'], ops: 1 }], false)).toThrow('TIDEMARK_ARCHIVE is not set');
  expect(() => parse([{ streams: ['0.*'] }, { streams: ['0.audit*'] }])).toThrow('put this rule before it');
});

test('LIF-5: a member that is given twice is refused', () => {
  const file = Buffer.from('{"rules":[{"streams":["*"],"age":"90d","age":"1s"}]}');
  expect(() => parseRules(file, true)).toThrow('rules[0]: "age" is given twice');
});
