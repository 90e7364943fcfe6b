// Adds the feature module of docs/extending.md to a copy of ingest, checks its types, and runs the page's test.
import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { OwnFolder, run } from '@tidemark/tools-services';
import { root } from '../testing/root.ts';

/** A whole file, or a change to one. Its first line names the file. */
const LISTING = /^```(ts|diff)\n ?\/\/ (\S+)\n([^]*?)^```/gm;
const COPIED = ['apps/ingest', 'docs/protocol/ingest.openapi.json', 'jest.config.cjs', 'tsconfig.base.json'];
const LINKED = ['libs', 'node_modules', 'tools'];

test('the feature module of extending.md compiles, and passes its test', async () => {
  const folder = await OwnFolder.make(os.tmpdir(), 'extending');
  try {
    const copy = folder.path;
    for (const name of COPIED) cpSync(path.join(root, name), path.join(copy, name), { recursive: true });
    for (const name of LINKED) symlinkSync(path.join(root, name), path.join(copy, name));
    applyListings(readFileSync(path.join(root, 'docs/extending.md'), 'utf8'), copy);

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

function applyListings(page: string, copy: string): void {
  for (const [, language, name = '', listing = ''] of page.matchAll(LISTING)) {
    const file = path.join(copy, name);
    mkdirSync(path.dirname(file), { recursive: true });
    writeFileSync(file, language === 'ts' ? listing : applyDiff(readFileSync(file, 'utf8'), listing));
  }
}

function applyDiff(text: string, diff: string): string {
  const before = diff.replace(/^\+.*\n/gm, '').replace(/^./gm, '');
  const after = diff.replace(/^-.*\n/gm, '').replace(/^./gm, '');
  expect(text).toContain(before);
  return text.replace(before, () => after);
}
