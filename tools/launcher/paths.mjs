import { existsSync, readFileSync, readdirSync } from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';

export const root = path.resolve(fileURLToPath(import.meta.url), '../../..');
/** False in an installed package, which has the built apps and not their sources. */
export const isCheckout = existsSync(path.join(root, 'apps'));
/** Run it with Node: on Windows the files in node_modules/.bin are shell scripts. */
export const NX = path.join(root, 'node_modules/nx/dist/bin/nx.js');
/** Where the build of a project (its folder, such as apps/relay) goes. */
export const outDir = (project) => path.join(root, 'dist', project);
/**
 * How a service is started, by the launcher, by tests and benchmarks, and in its image (docker/Dockerfile repeats it).
 * A young generation of at most 48 MB keeps 5,000 idle readers of a new relay at 110 MB instead of 190; one of 12 MB
 * makes small pushes a fifth slower.
 */
export const NODE_FLAGS = JSON.parse(readFileSync(new URL('node-flags.json', import.meta.url), 'utf8'));

/** Files under apps, libs and tools with this ending. Not by `globSync`, whose import would hide `requireNode`. */
export function sourceFiles(ending) {
  return ['apps', 'libs', 'tools'].flatMap((folder) =>
    readdirSync(path.join(root, folder), { recursive: true })
      .filter((file) => file.endsWith(ending) && !file.includes('node_modules'))
      .map((file) => path.join(folder, file)),
  );
}
