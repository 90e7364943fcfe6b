import { missingLine, stepsOf } from './first-steps.ts';

const block = (kind: string, text: string, indent = ''): string =>
  [`\`\`\`${kind}`, ...text.split('\n'), '```', ''].map((line) => indent + line).join('\n') + '\n';

test('marked blocks are steps, also in a list, and each has the output that follows it', () => {
  const page = [
    block('sh', 'not run'),
    block('sh first-steps', 'one\ntwo'),
    block('text output', 'first\n\nsecond'),
    block('sh first-steps', 'three', '   '),
  ];
  expect(stepsOf(page.join(''))).toEqual([
    { line: 5, commands: 'one\ntwo\n', output: ['first', 'second'] },
    { line: 16, commands: 'three\n', output: [] },
  ]);
});

test.each([
  ['output without a step', block('text output', 'a')],
  ['output after a block that is not run', block('sh first-steps', 'a') + block('sh', 'b') + block('text output', 'c')],
  ['a misspelled mark', block('bash first-steps', 'a')],
  ['an empty step', block('sh first-steps', '')],
])('a page with %s is refused', (_what, page) => {
  expect(() => stepsOf(page)).toThrow(/^line \d+: /);
});

test.each<[expected: string[], printed: string, missing: string | null]>([
  [['a  1', 'b 2'], 'a 1\nother\nb    2\n', null],
  [['{"ok":true}', '401'], '{"ok":true}401', null],
  [['relay ... ready'], 'relay  1.0  ready\n', null],
  [['relay ... ready'], 'relay down\ningest ready\n', 'relay ... ready'],
  [['b', 'a'], 'a\nb\n', 'a'],
  [['a', 'a'], 'a\n', 'a'],
  [['accepted...6'], 'accepted 16\n', 'accepted...6'],
  [['sum 6'], 'sum 6.5\n', 'sum 6'],
  [['ready'], 'unready\n', 'ready'],
  [['9.90'], '9x90\n', '9.90'],
])('of the lines %j, the output %j lacks %j', (expected, printed, missing) => {
  expect(missingLine(expected, printed)).toBe(missing);
});
