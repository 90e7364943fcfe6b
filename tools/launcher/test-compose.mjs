// npm run test:compose: runs the three images with real databases and brokers, and kills replicas under load.
import { hands, parse } from './hands.mjs';
import { runScript } from './run-script.mjs';
import { Problem, say } from './terminal.mjs';

const OPTIONS = {
  postgres: { type: 'boolean' },
  release: { type: 'string' },
  events: { type: 'string' },
  minutes: { type: 'string' },
  guide: { type: 'boolean' },
  example: { type: 'boolean' },
  help: { type: 'boolean' },
};

await runScript(async (args) => {
  const { readArguments, runComposeTest, usage } = await import('../compose-test/src/index.ts');
  const parsed = readArguments(parse(args, OPTIONS));
  if (typeof parsed === 'string') throw new Problem(parsed);
  if (parsed.help) {
    say(usage);
    return 0;
  }
  const { playDemo } = await import('../../apps/cli/src/start/demo.ts');
  return runComposeTest(parsed, { ...hands(), playDemo });
});
