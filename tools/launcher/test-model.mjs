// npm run test:model [-- --seed N]: runs the model-based test of the whole product.
import { spawn } from 'node:child_process';
import path from 'node:path';
import { isolated } from './isolated.mjs';
import { runScript } from './run-script.mjs';
import { root } from './paths.mjs';

await runScript((args) => {
  const main = path.join(root, 'tools/e2e/src/model/main.ts');
  const env = { ...isolated(process.env), NODE_COMPILE_CACHE: path.join(root, 'node_modules/.cache/tidemark') };
  const child = spawn(process.execPath, [main, ...args], { cwd: root, env, stdio: 'inherit' });
  return new Promise((resolve) => child.once('exit', (code) => resolve(code ?? 1)));
});
