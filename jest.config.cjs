// One configuration for every project: TypeScript through swc to CommonJS, run with --experimental-vm-modules so that
// Jest can require the ESM-only packages (docs/adr/0004-jest.md). A file's name says which command runs it: *.long.spec.ts
// `npm run test:long`, *.all.spec.ts `npm run test:all`, any other *.spec.ts `npm test` as well. Without a suite: all but the long ones.
const suite = process.env.TIDEMARK_TEST_SUITE ?? 'all';
const only = { long: '.long', rest: '.all' }[suite] ?? '';
const without = { long: [], rest: [], quick: ['all', 'long'] }[suite] ?? ['long'];
const isLight = suite === 'quick' && !process.argv.includes('--coverage');

module.exports = {
  rootDir: __dirname,
  testEnvironment: 'node',
  // A machine that does other work too may be many times slower; a test that hangs still ends.
  testTimeout: 30_000,
  roots: ['<rootDir>/apps', '<rootDir>/libs', '<rootDir>/tools'],
  testMatch: [`**/*${only}.spec.ts`],
  testPathIgnorePatterns: ['/node_modules/', ...without.map((name) => `\\.${name}\\.spec\\.ts$`)],
  modulePathIgnorePatterns: ['<rootDir>/dist'],
  transform: {
    '^.+\\.ts$': [
      '@swc/jest',
      {
        swcrc: false,
        sourceMaps: 'inline',
        jsc: {
          parser: { syntax: 'typescript', decorators: true },
          transform: { legacyDecorator: true },
          target: 'es2024',
          keepClassNames: true,
        },
        module: { type: 'commonjs' },
      },
    ],
  },
  moduleNameMapper: { '^fast-check$': '<rootDir>/tools/launcher/seeded-fast-check.cjs' },
  testSequencer: '<rootDir>/tools/launcher/longest-first.cjs',
  coverageProvider: 'v8',
  coverageDirectory: '<rootDir>/coverage',
  collectCoverageFrom: ['apps/*/src/**/*.ts', 'libs/**/*.ts', '!**/*.spec.ts'],
  coverageReporters: ['json'],
  // On two cores a third worker uses the time in which the others wait for servers. Coverage and whole services leave none.
  maxWorkers: isLight ? 3 : 2,
  // V8's coverage looks at every script that a process has ever loaded, so an old worker spends seconds after each file. A new one is quick.
  workerIdleMemoryLimit: isLight ? '1GB' : '500MB',
};
