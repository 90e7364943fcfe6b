// node tools/launcher/build-client.mjs [FOLDER [--unpacked]] -> dist/libs/client, or the folder: @tidemark/client with
// its packed file.
import { execFileSync } from 'node:child_process';
import { copyFile, mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { rolldown } from 'rolldown';
import { dts } from 'rolldown-plugin-dts';
import { npmCommand } from './install.mjs';
import { outDir, root } from './paths.mjs';

const folder = path.resolve(process.argv[2] ?? outDir('libs/client'));
const { version, license } = JSON.parse(await readFile(path.join(root, 'package.json'), 'utf8'));

/** `exact` is what programs in this repository import as @tidemark/libs-client. */
const input = { index: 'libs/client/plain/index.ts', exact: 'libs/client/index.ts' };

/**
 * A bundler takes `module`, and a Node that can require an ES module takes `module-sync`, so that `import` and
 * `require` give the same ServiceError. TypeScript finds the types beside each file.
 */
const entry = (name) => ({
  module: `./${name}.js`,
  'module-sync': `./${name}.js`,
  require: `./commonjs/${name}.js`,
  default: `./${name}.js`,
});

const manifest = {
  name: '@tidemark/client',
  version,
  description: 'Push, pull and read documents of Tidemark, from Node and browsers.',
  license,
  type: 'module',
  sideEffects: false,
  exports: { '.': entry('index'), './exact': entry('exact') },
  files: ['*.js', '*.d.ts', 'commonjs', 'examples'],
  engines: { node: '>=20.3' },
};

const build = await rolldown({
  input,
  cwd: root,
  platform: 'neutral',
  tsconfig: path.join(root, 'tsconfig.json'),
  // Packages of the repository that the client uses contain code for servers too.
  treeshake: { moduleSideEffects: false },
  transform: { target: 'es2022' },
  external: /^node:/,
  checks: { bundlerTimings: false, pluginTimings: false },
  plugins: [
    dts({
      sourcemap: false,
      tsconfigRaw: { include: ['libs/client', 'libs/wire', 'libs/kernel'], exclude: ['**/*.spec.ts'] },
      tsc: { eager: true },
    }),
  ],
});
await rm(folder, { recursive: true, force: true });
const { output } = await build.write({ dir: folder, format: 'esm', chunkFileNames: '[name].js' });
await build.close();

const imports = output.flatMap((file) => [...(file.imports ?? []), ...(file.dynamicImports ?? [])]);
const foreign = imports.filter((name) => !output.some(({ fileName }) => fileName === name));
if (foreign.length > 0) throw new Error(`the client must not need ${foreign.join(', ')}`);

// The same code and types as CommonJS, which Jest needs by default.
const commonjs = path.join(folder, 'commonjs');
const converted = await rolldown({
  input: Object.keys(input).map((name) => `./${name}.js`),
  cwd: folder,
  tsconfig: false,
});
await converted.write({ dir: commonjs, format: 'cjs', strict: true, chunkFileNames: '[name].js' });
await converted.close();
await writeFile(path.join(commonjs, 'package.json'), '{ "type": "commonjs", "sideEffects": false }\n');
for (const { fileName } of output) {
  if (fileName.endsWith('.d.ts')) await copyFile(path.join(folder, fileName), path.join(commonjs, fileName));
}

await writeFile(path.join(folder, 'package.json'), `${JSON.stringify(manifest, null, 2)}\n`);
await copyFile(path.join(root, 'LICENSE'), path.join(folder, 'LICENSE'));
const clientPage = await readFile(path.join(root, 'docs/protocol/client.md'), 'utf8');
const meterPage = await readFile(path.join(root, 'docs/meter.md'), 'utf8');
const page = `${clientPage}\n${meterPage}`
  .replaceAll('(../meter.md)', '(#the-meter)')
  .replaceAll('(protocol/client.md#', '(#');
const withOwnName = (text) => text.replaceAll(/(?<=['`])tidemark\/client/g, '@tidemark/client');
await mkdir(path.join(folder, 'examples'));
for (const name of ['groceries.js', 'groceries-live.js', 'groceries-log.js']) {
  const example = await readFile(path.join(root, 'docs/examples', name), 'utf8');
  await writeFile(path.join(folder, 'examples', name), withOwnName(example));
}
const ownPage = withOwnName(page).replaceAll('(../examples/groceries', '(./examples/groceries');
// The package does not have the other pages.
await writeFile(
  path.join(folder, 'README.md'),
  ownPage.replace(/\[([^\]]+)\]\((?!#|https?:|\.\/examples)[^)]*\)/g, '$1'),
);
if (process.argv[3] !== '--unpacked') {
  const packed = execFileSync(...npmCommand(['pack', '--silent', '--ignore-scripts']), {
    cwd: folder,
    encoding: 'utf8',
  });
  console.log(path.relative(root, path.join(folder, packed.trim())));
}
