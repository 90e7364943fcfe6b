import { cycleRules } from './cycle-rules.ts';

/** The violations in a tiny tree of paths and texts. */
const found = (texts: Record<string, string>): string[] =>
  cycleRules(Object.entries(texts).map(([name, text]) => ({ path: name, text })));

test('a cycle is reported once, at the import that closes it, with its files and no others', () => {
  const texts = {
    'libs/fold/index.ts': "import './a.ts';\nimport './c.ts';",
    'libs/fold/a.ts': "import './deep/b.ts';",
    'libs/fold/deep/b.ts': "import '../c.ts';",
    'libs/fold/c.ts': "import 'node:fs';\nimport './a.ts';",
  };
  expect(found(texts)).toEqual([
    'libs/fold/c.ts:2: import cycle libs/fold/c.ts -> libs/fold/a.ts -> libs/fold/deep/b.ts -> libs/fold/c.ts: ' +
      'move what these files share into one that imports none of them',
  ]);
});

test.each([
  "import type { A } from './a.ts';",
  "import { type A } from './a.ts';",
  "export * from './a.ts';",
  "export type { A } from './a.ts';",
  "await import('./a.ts');",
  "import './b.ts';",
])('%s closes a cycle', (code) => {
  expect(found({ 'libs/fold/a.ts': "import './b.ts';", 'libs/fold/b.ts': code })).toHaveLength(1);
});

test.each(['tsx', 'mjs'])('a cycle of .%s files is found', (ending) => {
  const texts = {
    [`tools/x/a.${ending}`]: `import './b.${ending}';`,
    [`tools/x/b.${ending}`]: `import './a.${ending}';`,
  };
  expect(found(texts)).toHaveLength(1);
});

test('two ways to one file, comments, strings and imports of data are no cycle', () => {
  const texts = {
    'libs/fold/a.ts': "import './b.ts';\nimport './c.ts';",
    'libs/fold/b.ts': "import './c.ts';\nimport data from './data.json' with { type: 'json' };",
    'libs/fold/c.ts': `// import './a.ts';\nexport const code = "import './a.ts';";`,
  };
  expect(found(texts)).toEqual([]);
});
