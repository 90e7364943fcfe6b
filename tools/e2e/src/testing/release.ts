import { createHash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { type Release, requireRelease, run } from '@tidemark/tools-services';
import { root } from './root.ts';

const BUILDER = path.join(import.meta.dirname, 'release-builder.ts');

/** This build, where a test could also name the folder of a release. */
export const current: string = root;

/**
 * Resolves to a folder with the build of a release, which runs with the registry's packages of this checkout. Pass it
 * to `ServiceProcess`, `operatorCommand` or `runWithClient`. A release is built once, also if several processes ask for
 * it at the same time, and again only when the builder has changed. Checkouts that share a cache each get a build.
 */
export async function buildRelease(release: Release): Promise<string> {
  const builder = createHash('sha256').update(readFileSync(BUILDER)).update(root).digest('hex').slice(0, 8);
  const folder = path.join(root, 'node_modules/.cache/releases', `${release}-${builder}`);
  if (existsSync(folder)) return folder;
  await requireRelease(release);
  await run(process.execPath, [BUILDER, release, folder]);
  return folder;
}

/**
 * Runs a module and resolves to what it prints. It can import the client of a release from `./client/exact.js` and,
 * except for the first release, from `./client/plain.js`.
 */
export function runWithClient(released: string, program: string, ...args: string[]): Promise<string> {
  return run(process.execPath, ['--input-type=module', '--eval', program, ...args], { cwd: released });
}
