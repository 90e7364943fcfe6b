import { existsSync } from 'node:fs';
import path from 'node:path';
import { installOnDemand } from './install.mjs';
import { root } from './paths.mjs';
import { say } from './terminal.mjs';

/**
 * The pure deciders: files without I/O that decide what happens to data. Their value is the number of mutants that
 * behave like the original and therefore survive. To add a file, give it a spec of the same name and run
 * `npm run test:mutants -- FILE`.
 */
const DECIDERS = {
  'libs/billing/decide.ts': 1,
  'libs/fold/epochs/epoch-step.ts': 0,
  'libs/fold/epochs/table-step.ts': 1,
  'libs/fold/watermark/watermark.ts': 11,
  'libs/ingest/permission.ts': 0,
  'libs/ingest/settle.ts': 0,
  'libs/lifetime/retention/cut-step.ts': 0,
  'libs/op-store/dynamodb/append-round.ts': 0,
  'libs/op-store/dynamodb/settle-round.ts': 1,
  'libs/relay/push-round.ts': 0,
};

/**
 * The compiler already refuses these mutants: a kind that does not exist, a member that is missing, an unchecked
 * `undefined`.
 */
const FOUND_BY_TYPES = ['StringLiteral', 'ObjectLiteral', 'ArrayDeclaration', 'OptionalChaining'];

/**
 * Mutation tests: makes many small changes to the deciders, one at a time, and runs the spec of the changed file. A
 * change that no test notices is a survivor. Prints the survivors, and resolves to the number of files that passed and
 * one problem for each other file.
 * @param {string[]} files none: all deciders
 */
export async function testMutants(files) {
  const names =
    files.length === 0 ? Object.keys(DECIDERS) : files.map((file) => path.relative(root, path.resolve(file)));
  const missing = names.filter((name) => !existsSync(path.join(root, specOf(name))));
  if (missing.length > 0) return { passed: 0, problems: missing.map((name) => `mutants: no file ${specOf(name)}`) };
  const problems = [];
  for (const name of names) problems.push(...judge(name, await runStryker(name)));
  return { passed: names.length - problems.length, problems };
}

const specOf = (file) => file.replace(/\.ts$/, '.spec.ts');

/** One file at a time, because each mutant loads every spec of the run. */
async function runStryker(name) {
  const { Stryker } = await installOnDemand('@stryker-mutator/core', ['@stryker-mutator/jest-runner']);
  const stryker = new Stryker({
    mutate: [name],
    mutator: { excludedMutations: FOUND_BY_TYPES },
    ignoreStatic: true,
    coverageAnalysis: 'perTest',
    testRunner: 'jest',
    testRunnerNodeArgs: ['--experimental-vm-modules', '--disable-warning=ExperimentalWarning'],
    jest: {
      configFile: 'jest.config.cjs',
      config: {
        testMatch: [`**/${specOf(name)}`],
        // Stryker loads the environment itself, and does not know `<rootDir>`.
        testEnvironment: path.join(import.meta.dirname, 'jest-environment.cjs'),
      },
      enableFindRelatedTests: false,
    },
    concurrency: 2,
    // A copy of the repository, which git, Jest and the linter ignore.
    tempDirName: 'dist/mutants',
    ignorePatterns: ['coverage', 'data', 'dist', 'docs', '.nx'],
    reporters: ['progress-append-only'],
    disableTypeChecks: false,
    logLevel: 'warn',
  });
  return stryker.runMutationTest();
}

function judge(name, results) {
  const survivors = results.filter(({ status }) => status === 'Survived' || status === 'NoCoverage');
  const tested = results.filter(({ status }) => status !== 'Ignored').length;
  say(`${name}: ${tested} mutants, ${survivors.length} survived`);
  for (const { location, replacement, mutatorName } of survivors)
    say(`  ${name}:${location.start.line}:${location.start.column}  ${mutatorName}: ${replacement}`);
  const known = DECIDERS[name] ?? 0;
  return survivors.length > known ? [`mutants: ${survivors.length} of ${name} survived, ${known} are known`] : [];
}
