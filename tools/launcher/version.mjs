// Writes the version of package.json into the files that repeat it. npm runs this for `npm version X`.
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { runScript } from './run-script.mjs';
import { root } from './paths.mjs';
import { say } from './terminal.mjs';

await runScript(async (args) => {
  if (args.length > 0) {
    say('npm run version     writes the version of package.json into the chart, the images, the APIs and the manual');
    return args[0] === '--help' ? 0 : 1;
  }
  const { repository } = await import('../tidy/src/source.ts');
  const { withVersion } = await import('../tidy/src/version-rules.ts');
  for (const file of withVersion(repository())) {
    writeFileSync(path.join(root, file.path), file.text);
    say(file.path);
  }
  return spawnSync(process.execPath, [path.join(import.meta.dirname, 'kustomize.mjs')], { stdio: 'inherit' }).status;
});
