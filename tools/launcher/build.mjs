// node tools/launcher/build.mjs apps/relay -> dist/apps/relay: main.js, chunks, maps, package.json and
// package-lock.json, ready for `npm ci --omit=dev` and `node main.js`.
import { builtinModules, createRequire } from 'node:module';
import { readFile, rm, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { bundle } from './bundle.mjs';
import { outDir, root } from './paths.mjs';

const project = process.argv[2];
await rm(outDir(project), { recursive: true, force: true });
const chunks = await bundle(project);

const readJson = async (file) => JSON.parse(await readFile(path.join(root, file), 'utf8'));
const rootPackage = await readJson('package.json');
const lock = await readJson('package-lock.json');
const app = await readJson(`${project}/package.json`);

const packageName = (id) =>
  id
    .split('/')
    .slice(0, id.startsWith('@') ? 2 : 1)
    .join('/');
const imported = chunks.flatMap((chunk) => [...(chunk.imports ?? []), ...(chunk.dynamicImports ?? [])]);
const files = new Set(chunks.map((chunk) => chunk.fileName));
// Bundled Nest stays a dependency, so that an image has its licences, and the bill of materials names it.
const named = imported.map((id) => id.replace(/^\.\/nest-(.+)\.js$/, '@nestjs/$1'));
const external = named.filter((id) => !files.has(id) && !id.startsWith('node:') && !builtinModules.includes(id));
const dependencies = {};
// runtimeOnly: packages that other packages load by name at run time, or that the command `tidemark` needs in the image
// of this app.
for (const name of [...new Set([...external.map(packageName), ...(app.runtimeOnly ?? [])])].sort()) {
  const entry = lock.packages[`node_modules/${name}`];
  if (entry === undefined)
    throw new Error(`${project} needs ${name}, which is not a dependency of the root package.json`);
  dependencies[name] = entry.version;
}

const manifest = {
  name: app.name,
  version: rootPackage.version,
  private: true,
  license: rootPackage.license,
  type: 'module',
  main: 'main.js',
  engines: rootPackage.engines,
  dependencies,
  allowScripts: rootPackage.allowScripts,
};
for (const [parent, children] of Object.entries(rootPackage.overrides)) {
  if (!(parent in dependencies)) continue;
  const versions = Object.keys(children).map((name) => [name, lock.packages[`node_modules/${name}`].version]);
  manifest.overrides = { ...manifest.overrides, [parent]: Object.fromEntries(versions) };
}
await writeFile(path.join(outDir(project), 'package.json'), `${JSON.stringify(manifest, null, 2)}\n`);

process.env.NX_DAEMON = 'false';
const require = createRequire(import.meta.url);
const graph = await require('@nx/devkit').createProjectGraphAsync({ exitOnError: true });
const reduced = JSON.parse(require('@nx/js').createLockFile(manifest, graph, 'npm'));
// The root package bundles its libraries, so there all are development dependencies. Here none is.
for (const entry of Object.values(reduced.packages)) for (const flag of ['dev', 'devOptional']) delete entry[flag];
await writeFile(path.join(outDir(project), 'package-lock.json'), `${JSON.stringify(reduced, null, 2)}\n`);
console.log(`${project}: ${chunks.length} files, ${Object.keys(dependencies).length} direct dependencies`);
process.exit(0);
