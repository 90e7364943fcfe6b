import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { root } from './root.ts';

const folder = mkdtempSync(path.join(tmpdir(), 'jest-environment-'));
afterAll(() => rmSync(folder, { recursive: true }));

const SETUP = `module.exports = () => {
  for (const stream of [process.stdout, process.stderr]) stream.on('error', function ofRunner() {});
};`;

const SPEC = `test.each(['stdout', 'stderr'])('%s', (name) => {
  process[name].on('error', function ofSpec() {});
  expect(process[name].listeners('error').map((listener) => listener.name)).toEqual(['ofRunner', 'ofSpec']);
});`;

test("a spec's listeners on stdout and stderr end with its file, and the runner's stay", () => {
  for (const [name, text] of Object.entries({ 'setup.js': SETUP, 'a.spec.js': SPEC, 'b.spec.js': SPEC }))
    writeFileSync(path.join(folder, name), text);
  const config = JSON.stringify({
    rootDir: folder,
    cacheDirectory: '<rootDir>/cache',
    globalSetup: '<rootDir>/setup.js',
    testEnvironment: path.join(root, 'tools/launcher/jest-environment.cjs'),
    transform: {},
  });
  const args = ['node_modules/jest/bin/jest.js', '--runInBand', '--json', '--no-watchman', '--config', config];
  const { status, stdout, stderr } = spawnSync(process.execPath, args, {
    cwd: root,
    encoding: 'utf8',
    timeout: 25_000,
  });
  if (status !== 0) throw new Error(`Jest exited with ${status}:\n${stderr}`);
  expect(JSON.parse(stdout)).toMatchObject({ numPassedTests: 4, numFailedTests: 0 });
});
