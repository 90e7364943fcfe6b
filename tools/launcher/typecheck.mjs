// node tools/launcher/typecheck.mjs libs/wire: checks the types of one project, and of what it imports.
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { root } from './paths.mjs';

const project = process.argv[2];
const folder = path.join(root, 'node_modules/.cache/types', project);
const sources = [path.join(root, project, 'src'), path.join(root, project)].find(existsSync);
const config = {
  extends: path.join(root, 'tsconfig.base.json'),
  compilerOptions: { incremental: true, rootDir: root },
  include: [sources],
};
mkdirSync(folder, { recursive: true });
writeFileSync(path.join(folder, 'tsconfig.json'), JSON.stringify(config));

// A web page has settings of its own.
for (const one of [folder, path.join(root, project, 'page')].filter(existsSync)) {
  const tsc = path.join(root, 'node_modules/typescript-native/bin/tsc');
  if (spawnSync(process.execPath, [tsc, '-p', one], { cwd: root, stdio: 'inherit' }).status !== 0) process.exitCode = 1;
}
