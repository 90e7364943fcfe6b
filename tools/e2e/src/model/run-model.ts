import { execFile } from 'node:child_process';
import { root } from '../testing/root.ts';

/** Runs `npm run test:model` on servers of its own, and returns its output. Rejects with the steps of a failure. */
export function runModel(...args: string[]): Promise<string> {
  const env = { ...process.env, DYNAMODB_ENDPOINT: undefined };
  const command = ['tools/launcher/test-model.mjs', '--no-shrink', ...args];
  return new Promise((resolve, reject) =>
    execFile(process.execPath, command, { cwd: root, env, maxBuffer: Infinity }, (error, stdout, stderr) =>
      error === null ? resolve(stdout) : reject(new Error(stdout + stderr)),
    ),
  );
}
