// dist/package/projection: what the npm package exports as `tidemark/projection`.
import { copyFile } from 'node:fs/promises';
import path from 'node:path';
import { rolldown } from 'rolldown';
import { dts } from 'rolldown-plugin-dts';
import { root } from './paths.mjs';

/** Writes an ES module, and the same code and types as CommonJS, which Jest needs by default. */
export async function buildProjection(folder) {
  const options = {
    input: { index: 'libs/fold/projection.ts' },
    cwd: root,
    platform: 'neutral',
    tsconfig: path.join(root, 'tsconfig.json'),
    treeshake: { moduleSideEffects: false },
    external: /^node:/,
    checks: { bundlerTimings: false, pluginTimings: false },
  };
  // The plugin starts another compiler for each file that this list lacks.
  const include = [
    'libs/fold/projection.ts',
    'libs/fold/projections',
    'libs/fold/reducers',
    'libs/wire',
    'libs/kernel',
  ];
  const types = dts({ sourcemap: false, tsconfigRaw: { include, exclude: ['**/*.spec.ts'] }, tsc: { eager: true } });
  const module = await rolldown({ ...options, plugins: [types] });
  await module.write({ dir: folder, format: 'esm' });
  await module.close();
  const commonjs = await rolldown(options);
  await commonjs.write({ dir: folder, format: 'cjs', strict: true, entryFileNames: 'index.cjs' });
  await commonjs.close();
  await copyFile(path.join(folder, 'index.d.ts'), path.join(folder, 'index.d.cts'));
}
