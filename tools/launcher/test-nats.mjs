// node test-nats.mjs SUITE ARGUMENT...: npm test on the NATS server of a Debian suite, for npm run test:release.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { natsOfDebian } from '../services/src/nats.ts';
import { run } from '../services/src/programs.ts';
import { root } from './paths.mjs';
import { say } from './terminal.mjs';

const GUIDE = 'docs/operating/nats.md';

const [suite, ...args] = process.argv.slice(2);
const file = await natsOfDebian({ ...process.env, DEBIAN_SUITE: suite });
const [version] = /\d+\.\d+\.\d+/.exec(await run(file, ['--version']));
say(`NATS ${version}`);
const env = { ...process.env, PATH: `${path.dirname(file)}${path.delimiter}${process.env.PATH}` };
const [code] = await once(spawn('npm', ['test', '--', ...args], { cwd: root, env, stdio: 'inherit' }), 'exit');
const isNamed = readFileSync(path.join(root, GUIDE), 'utf8').includes(version);
if (!isNamed) say(`Debian ${suite} now has NATS ${version}: name it as a tested version in ${GUIDE}`);
process.exitCode = isNamed ? (code ?? 1) : 1;
