// Adds the feature module of docs/extending.md to a copy of ingest, checks its types, and runs its test.
import { spawnSync } from 'node:child_process';
import { cpSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { OwnFolder, run } from '@tidemark/tools-services';
import { blocksOf } from '../manual/code-blocks.ts';
import { root } from '../testing/root.ts';

const COPIED = [
  'apps/ingest',
  'docs/examples/region-module.patch',
  'docs/protocol/ingest.openapi.json',
  'jest.config.cjs',
  'tsconfig.base.json',
];
const LINKED = ['libs', 'node_modules', 'tools'];

test('the feature module of extending.md compiles, and passes its test', async () => {
  const folder = await OwnFolder.make(os.tmpdir(), 'extending');
  try {
    const copy = folder.path;
    for (const name of COPIED) cpSync(path.join(root, name), path.join(copy, name), { recursive: true });
    for (const name of LINKED) symlinkSync(path.join(root, name), path.join(copy, name));
    await addModule(copy);

    const project = {
      extends: './tsconfig.base.json',
      compilerOptions: { rootDir: '/' },
      include: ['apps/ingest/src/region'],
    };
    writeFileSync(path.join(copy, 'tsconfig.json'), JSON.stringify(project));
    const tsc = ['node_modules/typescript-native/bin/tsc', '-p', '.'];
    expect(spawnSync(process.execPath, tsc, { cwd: copy, encoding: 'utf8' })).toMatchObject({ stdout: '', status: 0 });

    const jest = ['--experimental-vm-modules', 'node_modules/jest/bin/jest.js', '--roots=apps', '--json'];
    const args = [...jest, '--outputFile=result.json', 'apps/ingest/src/region/region.spec.ts'];
    await run(process.execPath, args, { cwd: copy });
    const result: unknown = JSON.parse(readFileSync(path.join(copy, 'result.json'), 'utf8'));
    expect(result).toMatchObject({ numPassedTests: 1, numTotalTests: 1 });
  } finally {
    await folder.remove();
  }
});

/** Runs the page's commands that come before its test. */
async function addModule(copy: string): Promise<void> {
  const [block] = blocksOf('docs/extending.md', 'sh');
  const [commands = ''] = block?.code.split('npm test') ?? [];
  expect(commands).toContain('git apply');
  await run('sh', ['-ec', commands], { cwd: copy });
  expect(readFileSync(path.join(copy, 'apps/ingest/src/access.ts'), 'utf8')).toContain('/v1/region/:tenant');
}
