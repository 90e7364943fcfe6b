// npm run kustomize: makes docker/kubernetes/kustomize from the chart.
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { runScript } from './run-script.mjs';
import { Problem, say } from './terminal.mjs';

await runScript(async (args) => {
  if (args.length > 0) {
    say(
      'npm run kustomize     make docker/kubernetes/kustomize from the chart; needs helm, or micromamba to install it',
    );
    return args[0] === '--help' ? 0 : 1;
  }
  const { kubernetesFolder, kustomizeFiles } = await import('../chart/src/index.ts');
  const { findProgram } = await import('../services/src/index.ts');
  const helm = await findProgram('helm');
  if ('kind' in helm) throw new Problem(helm.reason);
  const files = await kustomizeFiles(helm.file);
  const folder = path.join(kubernetesFolder, 'kustomize');
  rmSync(folder, { recursive: true, force: true });
  for (const [name, text] of Object.entries(files)) {
    const file = path.join(folder, name);
    mkdirSync(path.dirname(file), { recursive: true });
    writeFileSync(file, text);
  }
  say(`${Object.keys(files).length} files in docker/kubernetes/kustomize`);
  return 0;
});
