// npm run docs: generates the reference of settings, metrics, commands, routes and error codes from the code.
import { readFileSync, writeFileSync } from 'node:fs';
import module from 'node:module';
import path from 'node:path';
import { runScript } from './run-script.mjs';
import { root } from './paths.mjs';
import { complain, say } from './terminal.mjs';

const USAGE = `npm run docs               generate the reference pages, the tables of figures and the chart's list of settings
npm run docs -- --check    change nothing, and fail if one of them is stale`;

await runScript(async (args) => {
  if (args.some((arg) => arg !== '--check')) {
    say(USAGE);
    return args[0] === '--help' ? 0 : 1;
  }
  module.enableCompileCache(path.join(root, 'node_modules', '.cache', 'tidemark'));
  const { repository } = await import('../tidy/src/source.ts');
  const { referenceFiles } = await import('../tidy/src/reference/index.ts');
  const { allHelp } = await import('../../apps/cli/src/main.ts');
  const files = referenceFiles(repository(), { settings: await allSettings(), commands: await allHelp() });
  const stale = files.filter((file) => readFileSync(path.join(root, file.path), 'utf8') !== file.text);
  if (args.includes('--check')) {
    for (const file of stale) complain(`${file.path} is stale: run npm run docs`);
    return stale.length === 0 ? 0 : 1;
  }
  for (const file of stale) {
    writeFileSync(path.join(root, file.path), file.text);
    say(file.path);
  }
  return 0;
});

async function allSettings() {
  const { settingFacts } = await import('../../libs/service-kit/plain.ts');
  const { relaySettings } = await import('../../apps/relay/src/config.ts');
  const { ingestSettings } = await import('../../apps/ingest/src/config.ts');
  const { foldSettings } = await import('../../apps/fold-worker/src/config.ts');
  const { consoleSettings } = await import('../../apps/console/src/config.ts');
  return [relaySettings, ingestSettings, foldSettings, consoleSettings].flatMap(settingFacts);
}
