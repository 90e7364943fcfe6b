import path from 'node:path';
import { run } from '@tidemark/tools-services';

const root = path.resolve(import.meta.dirname, '../../..');

async function affectedBy(file: string): Promise<string[]> {
  const nx = [path.join(root, 'node_modules/.bin/nx'), 'show', 'projects', '--affected', `--files=${file}`, '--json'];
  return JSON.parse(await run(process.execPath, nx, { cwd: root, env: { ...process.env, NX_DAEMON: 'false' } }));
}

test.each([
  ['apps/ingest/src/main.ts', ['ingest', 'tools-e2e'], ['relay', 'libs-ingest', 'tools-chart']],
  ['libs/relay/push.ts', ['libs-relay', 'relay', 'tools-e2e', 'tools-sim'], ['ingest', 'libs-fold']],
  ['docker/kubernetes/chart/values.yaml', ['tools-chart', 'tools-kubernetes-test'], ['relay', 'libs-wire']],
  ['docs/examples/tasks.json', ['libs-fold', 'tools-e2e', 'tools-tidy'], ['ingest', 'libs-wire']],
])(
  'nx affected knows which projects a change of %s reaches',
  async (file, reached, spared) => {
    const affected = await affectedBy(file);
    expect(affected).toEqual(expect.arrayContaining(reached));
    expect(affected.filter((name) => spared.includes(name))).toEqual([]);
  },
  120_000,
);
