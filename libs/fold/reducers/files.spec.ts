import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';

let folder: string;
beforeEach(() => {
  folder = mkdtempSync(path.join(os.tmpdir(), 'tidemark-reducers-'));
});
afterEach(() => rmSync(folder, { recursive: true }));

function write(name: string, text: string, encoding: BufferEncoding = 'utf8'): string {
  const file = path.join(folder, name);
  mkdirSync(path.dirname(file), { recursive: true });
  writeFileSync(file, text, encoding);
  return file;
}

/** Jest has a module loader of its own, so Node opens the files in another process. */
function open(...files: string[]): { domains?: string[]; codeDigest?: string; error?: string }[] {
  const script = `
    const { openReducers } = await import('./libs/fold/reducers/files.ts');
    const results = [];
    for (const FOLD_REDUCERS of process.argv.slice(1))
      results.push(await openReducers({ FOLD_REDUCERS }).then(
        ({ reducers, codeDigest }) => ({ domains: reducers.map(({ domain }) => domain), codeDigest }),
        ({ code, message }) => ({ error: code + ' ' + message })));
    console.log(JSON.stringify(results));`;
  return JSON.parse(
    execFileSync(process.execPath, ['--input-type=module', '-e', script, ...files], { encoding: 'utf8' }),
  );
}

test('OPS-2: a file is read in UTF-8, with or without a byte order mark, and refused in another encoding', () => {
  const declaration = JSON.stringify({
    version: 1,
    domains: { café: { revision: 0, documents: { item: { title: 'last' } }, ops: [] } },
  });
  const texts = Object.entries({ 'r.json': declaration, 'r.mjs': `export default ${declaration};` });
  const good = texts.flatMap(([name, text]) => [write(`0${name}`, text), write(`1${name}`, `\uFEFF${text}`)]);
  const bad = texts.map(([name, text]) => write(name, text, 'latin1'));
  expect(open(...good, ...bad)).toEqual([
    ...good.map(() => ({ domains: ['event', 'café', '*'] })),
    ...bad.map((file) => ({ error: `misconfigured ${file}: not UTF-8: save it as UTF-8` })),
  ]);
});

test('PRJ-4: the digest of a module covers what it imports, but not its folder, line ends or installed packages', () => {
  const copy = (name: string, { rate = '1', installed = '1', end = '\n' } = {}) => {
    write(`${name}/node_modules/tax/index.js`, `module.exports = ${installed};`);
    write(`${name}/rules/rate.ts`, `export const rate: number = ${rate};`);
    write(`${name}/rules/all.mjs`, `import 'tax';${end}export * from './rate.ts';`);
    return write(`${name}/module.mjs`, `import './rules/all.mjs';${end}export default { projections: [] };`);
  };
  const first = copy('a');
  const files = [first, first, copy('b', { installed: '2', end: '\r\n' }), copy('c', { rate: '2' })];
  const [digest, again, elsewhere, edited] = open(...files).map(({ codeDigest }) => codeDigest);
  expect([digest, again, elsewhere]).toEqual([expect.stringMatching(/^[0-9a-f]{16}$/), digest, digest]);
  expect(edited).toMatch(new RegExp(`^(?!${digest})[0-9a-f]{16}$`));
});
