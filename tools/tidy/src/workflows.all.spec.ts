import { readFileSync, readdirSync } from 'node:fs';
import path from 'node:path';
import { run } from '@tidemark/tools-services';
import { programTests } from '@tidemark/tools-services/testing';

const root = path.resolve(import.meta.dirname, '../../..');
const read = (file: string) => readFileSync(path.join(root, file), 'utf8');

programTests('actionlint')('actionlint accepts the GitHub workflows', async ({ file }) => {
  const workflows = readdirSync(path.join(root, '.github/workflows')).map((name) => `.github/workflows/${name}`);
  expect(workflows).toHaveLength(3);
  expect(await run('sh', ['-c', '"$@" || echo refused', 'sh', file, ...workflows], { cwd: root })).toBe('');
});

test('the workflow of the gate runs the same steps as .ci/run', () => {
  const steps = (file: string) => read(file).match(/npm (test|run \S+( --\w*)*)/g);
  expect(steps('.ci/run')).toEqual(['npm test', 'npm run test:all -- --rest']);
  // The job `platforms` repeats the first step.
  expect(steps('.github/workflows/ci.yml')).toEqual([...steps('.ci/run')!, 'npm test']);
});

test('the workflow of the release check has a job for each list of steps', async () => {
  const matrix = JSON.parse(
    await run(process.execPath, ['tools/launcher/test-release.mjs', '--matrix'], { cwd: root }),
  );
  expect(read('.github/workflows/release.yml').match(/(?<=outputs\.steps\)\.)\w+/g)).toEqual(Object.keys(matrix));
  expect(matrix.debian).toEqual(expect.arrayContaining(['model/pairs', 'new-seeds/model', 'mutants', 'coverage']));
  expect(matrix.docker).toEqual(expect.arrayContaining(['compose/guide', 'kubernetes/guide']));
});

test('the release workflow keeps the package, the client, each image and the chart, and cannot publish them', () => {
  const workflow = read('.github/workflows/release.yml');
  const artifacts = workflow.match(/(?<=upload-artifact@v\d+\s+with:\s+name: )[a-z]+/g);
  expect(artifacts).toEqual(['logs', 'logs', 'package', 'client', 'image', 'chart']);
  // The command has no image of its own, because it is in all of them.
  const apps = readdirSync(path.join(root, 'apps')).filter((app) => app !== 'cli');
  expect(/app: \[(.*)\]/.exec(workflow)?.[1]?.split(', ').sort()).toEqual(apps.sort());
  expect(workflow).not.toMatch(/secrets\.|: write/);
});
