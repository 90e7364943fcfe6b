// npm run todo: the small web application in docs/examples/todo, beside the services of npm start.
import { execFileSync } from 'node:child_process';
import path from 'node:path';
import { installOnDemand } from './install.mjs';
import { toolEnvironment, runScript } from './run-script.mjs';
import { NX, outDir, root } from './paths.mjs';
import { Problem, complain, say } from './terminal.mjs';

const USAGE = `npm run todo               start the example application until Ctrl-C, and print its address
npm run todo -- --help     show this text

It uses the services of npm start, which must be running: RELAY_ADDR and FOLD_ADDR say where, if not on their usual ports.
If they have TIDEMARK_JWT_SECRET, give this command the same one.
docs/tutorial.md explains how it works.`;

const addresses = {
  relay: process.env.RELAY_ADDR || '127.0.0.1:8787',
  'fold-worker': process.env.FOLD_ADDR || '127.0.0.1:8789',
};
const urlOf = (name) => `http://${addresses[name].replace(/^(0\.0\.0\.0|\[::\]):/, '127.0.0.1:')}`;

/** Before anything is installed: on a new checkout `npm start` may be doing it. */
async function checkServices() {
  for (const name of ['relay', 'fold-worker']) {
    const there = await fetch(`${urlOf(name)}/livez`).catch(() => null);
    if (there !== null) continue;
    complain(`nothing answers at ${urlOf(name)}: run npm start in another terminal, and wait until it says "Try:"`);
    process.exit(1);
  }
}

const help = process.argv.includes('--help');
if (!help) await checkServices();

await runScript(async (args) => {
  if (help) {
    say(USAGE);
    return 0;
  }
  if (args.length > 0) throw new Problem(`unknown arguments: ${args.join(' ')}\n${USAGE}`);
  execFileSync(process.execPath, [NX, 'build', 'client'], { cwd: root, env: toolEnvironment() });
  const { createServer } = await installOnDemand('vite', []);
  const server = await createServer({
    root: path.join(root, 'docs/examples/todo'),
    cacheDir: path.join(root, 'node_modules/.cache/vite'),
    resolve: { alias: { '@tidemark/client': path.join(outDir('libs/client'), 'index.js') } },
    server: {
      fs: { allow: [root] },
      proxy: { '/relay': { target: urlOf('relay') }, '/fold': { target: urlOf('fold-worker') } },
    },
  });
  await server.listen();
  server.printUrls();
  return new Promise(() => {});
});
