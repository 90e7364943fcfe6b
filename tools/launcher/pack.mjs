// The last step of npm run release: writes the package, the client, the chart and their checksums to dist/release.
import { hash } from 'node:crypto';
import { copyFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { condaProgram } from '../services/src/conda.ts';
import { run } from '../services/src/programs.ts';
import { outDir, root } from './paths.mjs';
import { say } from './terminal.mjs';

const { version } = JSON.parse(readFileSync(path.join(root, 'package.json'), 'utf8'));
const folder = outDir('release');
const client = `tidemark-client-${version}.tgz`;
const helm = await condaProgram('helm', process.env);

rmSync(folder, { recursive: true, force: true });
mkdirSync(folder, { recursive: true });
await run('npm', ['pack', '--pack-destination', folder], { cwd: root });
await run('npx', ['nx', 'build', 'client'], { cwd: root });
copyFileSync(path.join(outDir('libs/client'), client), path.join(folder, client));
// The chart's file has the same name as the package's.
await run(helm, ['package', 'docker/kubernetes/chart', '--destination', path.join(folder, 'chart')], { cwd: root });

const files = [`tidemark-${version}.tgz`, client, `chart/tidemark-${version}.tgz`];
const sums = files.map((file) => `${hash('sha256', readFileSync(path.join(folder, file)))}  ${file}`).join('\n');
writeFileSync(path.join(folder, 'SHA256SUMS'), `${sums}\n`);
say(sums);
