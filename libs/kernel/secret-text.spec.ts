import { passwordText, secretLines, secretText } from './secret-text.ts';

test.each([
  ['# live\nkey\n', 'key'],
  ['\ufeff# live\r\n\r\nkey\r\n#\r\n', 'key'],
  ['  # indented\n\t#\ttab\n#\u00a0no-break space\nkey\n\ufeff# of an appended file', 'key'],
  ['#key\n', '#key'],
  ['key # is part of it\n', 'key # is part of it'],
  [' two\r\nlines \n\n', ' two\r\nlines \n'],
  ['postgres://new\n#postgres://old\n', 'postgres://new'],
  ['#issuer\n-----BEGIN X-----\nAA\n-----END X-----\n', '-----BEGIN X-----\nAA\n-----END X-----'],
  ['\n', ''],
])('the file %j has the secret %j', (text, secret) => {
  expect(secretText(text)).toBe(secret);
});

test.each([
  ['# hunter2\n', /^has only comments$/],
  ['#hunter2\nkey', /^is ambiguous in line 1: /],
  ['key\r\n\r\n  #hunter2', /^is ambiguous in line 3: /],
  ['# revoked\n#hunter2', /^is ambiguous in line 2: /],
  ['####################\n# hunter2', /^is ambiguous in line 1: /],
])('the file %j is refused, and not quoted', (text, problem) => {
  expect(() => secretText(text)).toThrow(problem);
  expect(() => secretText(text)).not.toThrow('hunter2');
});

test('lines keep their numbers', () => {
  expect(secretLines('# old\none\n# new\ntwo')).toEqual(['', 'one', '', 'two']);
});

test('a password of one line is never a comment', () => {
  expect(['# word\r\n', '#word', '# live\n word \n'].map(passwordText)).toEqual(['# word', '#word', 'word']);
});
