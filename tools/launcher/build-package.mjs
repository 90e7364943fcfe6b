// dist/package: what the npm package ships. It contains all libraries, at the versions of the lock file, so that an
// installation resolves nothing, runs no script, and cannot collide with the Nest or TypeORM of the application around
// it.
import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { rolldown } from 'rolldown';
import { input, nodeCheck, threads } from './bundle.mjs';
import { buildProjection } from './build-projection.mjs';
import { pageAssets } from './page-assets.mjs';
import { outDir, root } from './paths.mjs';
import { packageFolders, sbom } from './sbom.mjs';

const folder = outDir('package');
const NATIVE = ['better-sqlite3', 'classic-level'];
const installed = (name) => path.join(root, 'node_modules', name);

/** A package with native code finds its programs, one for each platform, from the folder of its binding.js. */
const natives = {
  name: 'natives',
  transform: {
    filter: { id: new RegExp(`node_modules/(${NATIVE.join('|')})/(lib/)?binding\\.js$`) },
    handler(text, id) {
      // A package that is built on Windows must run elsewhere too.
      const place = JSON.stringify(path.relative(installed(''), path.dirname(id)).replaceAll(path.sep, '/'));
      return text.replaceAll('__dirname', `require('node:path').join(PACKAGE_CHUNKS, '../native', ${place})`);
    },
  },
};

export async function buildPackage() {
  const apps = readdirSync(path.join(root, 'apps')).filter((app) => existsSync(input(`apps/${app}`).input));
  const bundled = [];
  const inventory = {
    name: 'inventory',
    generateBundle(_options, files) {
      for (const id of Object.values(files).flatMap((file) => file.moduleIds ?? []))
        bundled.push(id, ...(this.getModuleInfo(id)?.meta.pageInputs ?? []));
    },
  };
  const build = await rolldown({
    ...input('apps/cli'),
    cwd: root,
    input: Object.fromEntries(apps.map((app) => [app, input(`apps/${app}`).input])),
    external: [],
    transform: { target: 'node26', define: { PACKAGE_CHUNKS: 'import.meta.dirname' } },
    plugins: [threads, pageAssets, natives, inventory, ...apps.map((app) => nodeCheck(app, `${app}/main.js`))],
    // Nest and TypeORM name many optional packages that we do not use.
    onLog: (level, log, print) => (log.id?.includes('node_modules') ? undefined : print(level, log)),
  });
  rmSync(folder, { recursive: true, force: true });
  await build.write({
    dir: folder,
    format: 'esm',
    keepNames: true,
    strictExecutionOrder: true,
    entryFileNames: '[name]/app.js',
    chunkFileNames: 'chunks/[name]-[hash].js',
  });
  await build.close();
  const copy = (from, to) => cpSync(from, path.join(folder, to), { recursive: true });
  for (const name of NATIVE) copy(installed(`${name}/prebuilds`), `native/${name}/prebuilds`);
  const packages = packageFolders(bundled);
  writeFileSync(path.join(folder, 'THIRD-PARTY-LICENSES.txt'), licences(packages));
  writeFileSync(path.join(folder, 'sbom.cdx.json'), sbom(packages));
  await buildProjection(path.join(folder, 'projection'));
  execFileSync(process.execPath, [
    path.join(import.meta.dirname, 'build-client.mjs'),
    `${folder}/client`,
    '--unpacked',
  ]);
}

/** Name, version and licence texts of the packages in these folders. */
function licences(packages) {
  const sections = packages.map((place) => {
    const read = (file) => readFileSync(path.join(place, file), 'utf8');
    const { name, version, license } = JSON.parse(read('package.json'));
    // LevelDB and Snappy, which are compiled in, have their own.
    const names = readdirSync(place, { recursive: NATIVE.includes(name) });
    const texts = names.filter((file) => /^(licen[cs]e|notice|copying)\b/i.test(path.basename(file))).map(read);
    return [`${name} ${version} (${license})`, ...texts].join('\n\n');
  });
  return sections.join(`\n${'='.repeat(80)}\n`);
}
