// What npm test checks besides the tests: build, lint, types and format.
import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { GC_FLAGS, toolEnvironment } from './node24.mjs';
import { root, sourceFiles } from './paths.mjs';
import { duration, say } from './terminal.mjs';

const BUILD = ['build', '.bin/nx', 'run-many', '-t', 'build', '--output-style=static'];
const ON_SOURCES = [
  ['format', '.bin/oxfmt', '--check', '.'],
  ['types', 'typescript-native/bin/tsc', '-p', '.'],
  ['page types', 'typescript-native/bin/tsc', '-p', 'apps/console/page'],
];

/** Runs every check but lint, also after one has failed. Resolves to the names of those that failed. */
export async function runChecks() {
  const built = runCheck(BUILD);
  const failed = [];
  for (const check of ON_SOURCES) failed.push(...(await runCheck(check)));
  return [...(await built), ...failed];
}

/** The same for lint, which needs the project graph that the build creates. */
export const runLint = () =>
  runCheck(['lint', '.bin/eslint', '--max-warnings=0', '--cache', '--cache-strategy=content', lintCache(), '.']);

async function runCheck([name, command, ...args]) {
  const startedMs = Date.now();
  const { code, output } = await runTool(command, args);
  // Without Nx's project graph the boundary rule prints a warning and passes everything.
  const skipped = name === 'lint' && output.includes('No cached ProjectGraph');
  const passed = code === 0 && !skipped;
  say(`${passed ? 'ok  ' : 'FAIL'} ${name} (${duration(Date.now() - startedMs)})`);
  if (passed) return [];
  say(output);
  return [skipped ? 'lint: the module boundaries were not checked' : name];
}

/** What a file may import depends on the rules and the tags of all packages, so a change of these needs a new cache. */
function lintCache() {
  const hash = createHash('sha256');
  const manifests = sourceFiles('package.json').sort();
  for (const file of ['eslint.config.mjs', 'package-lock.json', ...manifests])
    hash.update(`${file}\n${readFileSync(path.join(root, file), 'utf8')}`);
  return `--cache-location=node_modules/.cache/eslint/${hash.digest('hex').slice(0, 16)}`;
}

function runTool(command, args) {
  const child = spawn(process.execPath, [...GC_FLAGS, path.join(root, 'node_modules', command), ...args], {
    cwd: root,
    env: toolEnvironment(),
  });
  let output = '';
  child.stdout.on('data', (chunk) => (output += chunk));
  child.stderr.on('data', (chunk) => (output += chunk));
  return new Promise((resolve) => child.once('close', (code) => resolve({ code, output })));
}
