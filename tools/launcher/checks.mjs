// What the gate checks besides the tests: build, lint, types, format and floating promises.
import { spawn } from 'node:child_process';
import path from 'node:path';
import { onDemandFolder } from './install.mjs';
import { GC_FLAGS, toolEnvironment } from './run-script.mjs';
import { NX, root } from './paths.mjs';
import { Problem, duration, say } from './terminal.mjs';

const BUILD = ['build', NX, 'run-many', '-t', 'build', '--output-style=static'];
/** Needs the project graph that the build creates. */
const LINT = ['lint', 'oxlint/bin/oxlint', '--deny-warnings', '.'];
const PROMISES = ['floating promises', 'oxlint/bin/oxlint', '--type-aware', '-c', 'tools/launcher/lint-promises.json'];
const ON_SOURCES = [
  ['format', 'oxfmt/bin/oxfmt', '--check', '.'],
  ['types', 'typescript-native/bin/tsc', '-p', '.'],
  ['page types', 'typescript-native/bin/tsc', '-p', 'apps/console/page'],
];

/** Runs every check of the first step, also after one has failed. Resolves to the names of those that failed. */
export async function runChecks() {
  const failed = await Promise.all([runInTurn([BUILD, LINT]), runInTurn(ON_SOURCES)]);
  return failed.flat();
}

/**
 * Finds promises that nothing awaits or handles, and resolves like `runChecks`. The rule needs types and a further
 * program, so it belongs to the second step.
 */
export async function checkPromises() {
  try {
    const folder = await onDemandFolder(['oxlint-tsgolint']);
    const env = { OXLINT_TSGOLINT_PATH: path.join(folder, 'node_modules/.bin/tsgolint') };
    return await runCheck([...PROMISES, 'apps', 'libs', 'tools'], env);
  } catch (error) {
    if (!(error instanceof Problem)) throw error;
    say(`not available, so floating promises are not checked: oxlint-tsgolint: ${error.message}`);
    return process.env.CI ? ['floating promises were not checked'] : [];
  }
}

async function runInTurn(checks) {
  const failed = [];
  for (const check of checks) failed.push(...(await runCheck(check)));
  return failed;
}

async function runCheck([name, command, ...args], env = {}) {
  const startedMs = Date.now();
  const { code, output } = await runTool(command, args, env);
  // Without Nx's project graph the boundary rule prints a warning and passes everything.
  const skipped = name === 'lint' && output.includes('No cached ProjectGraph');
  const passed = code === 0 && !skipped;
  say(`${passed ? 'ok  ' : 'FAIL'} ${name} (${duration(Date.now() - startedMs)})`);
  if (passed) return [];
  say(output);
  return [skipped ? 'lint: the module boundaries were not checked' : name];
}

function runTool(command, args, env) {
  const child = spawn(process.execPath, [...GC_FLAGS, path.resolve(root, 'node_modules', command), ...args], {
    cwd: root,
    env: { ...toolEnvironment(), ...env },
  });
  let output = '';
  child.stdout.on('data', (chunk) => (output += chunk));
  child.stderr.on('data', (chunk) => (output += chunk));
  return new Promise((resolve) => child.once('close', (code) => resolve({ code, output })));
}
