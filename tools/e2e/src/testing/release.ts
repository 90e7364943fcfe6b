import { globSync, mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import path from 'node:path';
import { run } from '@tidemark/tools-services';
import type { ServiceName } from './launcher.ts';
import { root } from './root.ts';

const RELEASE = '994bad1';
export const current = root;

/** Builds services of the last release in an empty folder, with the registry's packages of this checkout. Returns its checkout. */
export async function buildRelease(folder: string, ...names: readonly ServiceName[]): Promise<string> {
  const released = path.join(folder, 'checkout');
  mkdirSync(path.join(released, 'node_modules/@tidemark'), { recursive: true });
  await run('sh', ['-c', 'git archive "$1" | tar -x -C "$2"', 'sh', RELEASE, released], { cwd: current });
  symlinkSync(path.join(current, 'node_modules'), path.join(folder, 'node_modules'));
  for (const manifest of globSync(`${released}/libs/**/package.json`)) {
    const { name } = JSON.parse(readFileSync(manifest, 'utf8')) as { name: string };
    symlinkSync(path.dirname(manifest), path.join(released, 'node_modules', name));
  }
  const build = `import { bundle } from './tools/launcher/bundle.mjs'; for (const name of ${JSON.stringify(names)}) await bundle('apps/' + name)`;
  await run(process.execPath, ['--input-type=module', '--eval', build], { cwd: released });
  return released;
}
