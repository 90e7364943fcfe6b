import type { SettingFacts } from '@tidemark/service-kit/plain';
import { commandBlocks } from './commands.ts';
import { errorBlocks } from './errors.ts';
import { prose, withBlocks } from './markdown.ts';
import { metricBlocks } from './metrics.ts';
import { chartSettings, settingBlocks } from './settings.ts';

const rowsOf = (table = '') => table.split('\n').slice(2);

test('only the marked blocks of a page change, and a block that the page or the code lacks is an error', () => {
  const page = { path: 'a.md', text: 'before\n<!-- generated: one -->\nold\n<!-- end -->\nafter\n' };
  expect(withBlocks(page, { one: '$&' }).text).toBe('before\n<!-- generated: one -->\n\n$&\n\n<!-- end -->\nafter\n');
  expect(() => withBlocks(page, { one: '', two: '' })).toThrow('has the generated blocks one, but needs one, two');
  expect(() => withBlocks(page, {})).toThrow('a.md');
});

test('variables in a description become code, and paths of pages links', () => {
  expect(prose('in A_B, `C_D=1`; see docs/webhooks.md#retries.', 'docs/operating/a.md')).toBe(
    'in `A_B`, `C_D=1`; see [webhooks](../webhooks.md#retries).',
  );
});

test('every setting has one row, and the chart knows the file of a secret but no setting of the console', () => {
  const plain = { description: 'a | b', defaultText: null, choices: [], range: null, isSecret: false };
  const key: SettingFacts = { ...plain, name: 'TIDEMARK_KEY', isSecret: true };
  const size = { ...plain, name: 'RELAY_SIZE', defaultText: '2', range: '1 to 9' };
  const settings = [key, size, key, { ...plain, name: 'CONSOLE_PATH' }];
  const blocks = settingBlocks(settings);
  expect(rowsOf(blocks.shared)).toEqual(['| `TIDEMARK_KEY` | unset | a secret | a \\| b |']);
  expect(rowsOf(blocks.relay)).toEqual(['| `RELAY_SIZE` | `2` | 1 to 9 | a \\| b |']);
  expect(chartSettings(settings)).toBe('RELAY_SIZE\nTIDEMARK_KEY\nTIDEMARK_KEY_FILE\n');
  expect(() => settingBlocks([size, { ...size, defaultText: '3' }])).toThrow('RELAY_SIZE: two apps');
  expect(() => settingBlocks([{ ...size, description: '' }])).toThrow('RELAY_SIZE: has no description');
});

test('a metric is listed under its app with type and labels, and one of a test is not', () => {
  const blocks = metricBlocks([
    {
      path: 'apps/relay/src/main.ts',
      text: "m.histogram('tidemark_b', 'B.', [1], ['x', 'y']); m.counter('tidemark_a_total', 'A ' + 'a.'); m.gauge(1, 2);",
    },
    { path: 'libs/service-kit/index.ts', text: "m.gaugesOf('tidemark_c', 'C.', 'z', f);" },
    { path: 'libs/service-kit/x.spec.ts', text: "m.counter('tidemark_test', 'T.');" },
  ]);
  expect(rowsOf(blocks.relay)).toEqual([
    '| `tidemark_a_total` | counter |  | A a. |',
    '| `tidemark_b` | histogram | `x`, `y` | B. |',
  ]);
  expect(rowsOf(blocks.shared)).toEqual(['| `tidemark_c` | gauge | `z` | C. |']);
});

test.each(["metrics.gauge(name, 'A.')", "m.gauge('tidemark_a', help)", "m.gauge('tidemark_a', 'A.', labels)"])(
  'a metric that cannot be read from the source is an error: %s',
  (text) => {
    expect(() => metricBlocks([{ path: 'apps/relay/src/a.ts', text }])).toThrow('apps/relay/src/a.ts:1: write the');
  },
);

test('an error code has the status of its response, and needs a comment', () => {
  const rows = (members: string) =>
    rowsOf(errorBlocks({ path: 'a.ts', text: `export type FaultCode =${members};` }).codes);
  expect(rows("\n  /** A bug. */\n  | 'internal'")).toEqual(['| `internal` | 500 | `unknown` | A bug. |']);
  expect(() => rows("\n  /** A bug. */\n  | 'internal'\n  | 'gone'")).toThrow('gone needs a doc comment');
});

test('common options stand once, unless a command describes one differently', () => {
  const help = (name: string, ...options: string[]) => [`Usage: ${name}`, '', 'summary', '', ...options];
  const subcommands = [help('b bare', '  --json  JSON'), help('b more', '  --all   all', '  --json  JSON')];
  const { options, commands = '' } = commandBlocks([
    { name: 'a', lines: help('a', '  --relay URL  the relay', '  --json       JSON'), subcommands: [] },
    { name: 'b', lines: help('b', '  --relay URL  another relay'), subcommands },
  ]);
  expect(options).toBe('```text\n  --relay URL  the relay\n  --json       JSON\n```');
  expect(commands.split('\n').filter((line) => /^(Usage| {2}--)/.test(line))).toEqual([
    'Usage: a',
    'Usage: b',
    '  --relay URL  another relay',
    'Usage: b more',
    '  --all   all',
  ]);
});

test('a subcommand keeps its own notes and examples, and loses exit codes and the notes of its command', () => {
  const notes = ['Said by both.', 'Examples:', '  a b'];
  const { commands = '' } = commandBlocks([
    {
      name: 'a',
      lines: ['Usage: a [options]', '', 'summary', '', ...notes],
      subcommands: [['Usage: a b [options]', '', 'summary', '', 'Its own.', 'Exit codes: 0 done.', ...notes]],
    },
  ]);
  expect(commands).toContain('```text\nUsage: a\n\nsummary\n\nSaid by both.\n');
  expect(commands).toContain('```text\nUsage: a b\n\nIts own.\nExamples:\n  a b\n```');
});
