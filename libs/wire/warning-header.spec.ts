import { readWarningHeader } from './warning-header.ts';

const read = (warning: string) => readWarningHeader(new Headers({ 'tidemark-warning': warning }));

test('a warning spells the name of a field as its author did', () => {
  expect(read('"Geb\\u00fchr \\u20ac \\u65e5 \\ud83d\\ude00" is missing')).toBe('"Gebühr € 日 😀" is missing');
});

test.each(['\\\\u00fc', '\\u001b', '\\u009b', '\\u202e', '\\u00a0', '\\ud800', '\\u12'])(
  '%s stays as it is',
  (text) => {
    expect(read(text)).toBe(text);
  },
);

test('a response without the header has no warning', () => {
  expect(readWarningHeader(new Headers())).toBeNull();
});
