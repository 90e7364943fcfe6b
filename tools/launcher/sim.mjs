// npm run sim [-- --seeds N --seed S --case NAME]: runs the simulator of tools/sim.
import { spawn } from 'node:child_process';
import path from 'node:path';
import { runScript } from './run-script.mjs';
import { root } from './paths.mjs';

await runScript((args) => {
  const main = path.join(root, 'tools', 'sim', 'src', 'main.ts');
  const child = spawn(process.execPath, [main, ...args], { cwd: root, stdio: 'inherit' });
  return new Promise((resolve) => child.once('exit', (code) => resolve(code ?? 1)));
});
