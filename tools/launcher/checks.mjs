// What npm test checks besides the tests: build, lint, types and format.
import { spawn } from 'node:child_process';
import path from 'node:path';
import { GC_FLAGS, toolEnvironment } from './node24.mjs';
import { NX, root } from './paths.mjs';
import { duration, say } from './terminal.mjs';

const BUILD = ['build', NX, 'run-many', '-t', 'build', '--output-style=static'];
/** Needs the project graph that the build creates. */
const LINT = ['lint', 'oxlint/bin/oxlint', '--deny-warnings', '.'];
const ON_SOURCES = [
  ['format', 'oxfmt/bin/oxfmt', '--check', '.'],
  ['types', 'typescript-native/bin/tsc', '-p', '.'],
  ['page types', 'typescript-native/bin/tsc', '-p', 'apps/console/page'],
];

/** Runs every check, also after one has failed. Resolves to the names of those that failed. */
export async function runChecks() {
  const failed = await Promise.all([runInTurn([BUILD, LINT]), runInTurn(ON_SOURCES)]);
  return failed.flat();
}

async function runInTurn(checks) {
  const failed = [];
  for (const check of checks) failed.push(...(await runCheck(check)));
  return failed;
}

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

function runTool(command, args) {
  const child = spawn(process.execPath, [...GC_FLAGS, path.resolve(root, 'node_modules', command), ...args], {
    cwd: root,
    env: toolEnvironment(),
  });
  let output = '';
  child.stdout.on('data', (chunk) => (output += chunk));
  child.stderr.on('data', (chunk) => (output += chunk));
  return new Promise((resolve) => child.once('close', (code) => resolve({ code, output })));
}
