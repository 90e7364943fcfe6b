import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import type { ReducerSettings } from './files.ts';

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

interface Opened {
  readonly domains?: string[];
  readonly codeDigest?: string;
  readonly earlierDigests?: string[];
  readonly covered?: string[];
  readonly error?: string;
}

/** Jest has a module loader of its own, so Node opens the files in another process. */
function open(...files: (string | ReducerSettings)[]): Opened[] {
  const settings = files.map((file) => (typeof file === 'string' ? { FOLD_REDUCERS: file } : file));
  const script = `
    const { openReducers } = await import('./libs/fold/module/files.ts');
    const results = [];
    for (const settings of JSON.parse(process.argv[1]))
      results.push(await openReducers(settings).then(
        ({ reducers, codeDigest, earlierDigests, covered }) =>
          ({ domains: reducers.map(({ domain }) => domain), codeDigest, earlierDigests, covered }),
        ({ code, message }) => ({ error: code + ' ' + message })));
    console.log(JSON.stringify(results));`;
  return JSON.parse(
    execFileSync(process.execPath, ['--input-type=module', '-e', script, JSON.stringify(settings)], {
      encoding: 'utf8',
    }),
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

test('PRJ-4: a file that is edited just after the module has read it does not lend its digest to the old code', () => {
  const source = `import fs from 'node:fs';
    const file = new URL('price.txt', import.meta.url);
    fs.readFileSync(file);
    if (!process.send) fs.writeFileSync(file, '25');
    export default { projections: [] };`;
  const module = project('edited', { 'module.mjs': source, 'price.txt': '10' });
  const [first, second] = [open(module), open(module)].map(([opened]) => opened!.codeDigest);
  expect(first).not.toBe(second);
});

/** Writes a project, and returns its module. */
function project(name: string, files: Record<string, string>): string {
  for (const [file, text] of Object.entries(files)) write(`${name}/${file}`, text);
  return path.join(folder, name, 'module.mjs');
}

const link = (target: string, name: string): void => {
  mkdirSync(path.dirname(path.join(folder, name)), { recursive: true });
  symlinkSync(path.join(folder, target), path.join(folder, name), 'junction');
};

const digestsOf = (...files: string[]) =>
  open(...files).map(({ codeDigest, error }) => codeDigest ?? assert.fail(error));

const EXPORT = 'export default { projections: [] };';

/** The files of a package in a folder. */
const packageIn = (at: string, name: string, files: Record<string, string>, manifest: object = {}) => {
  const all = { 'package.json': JSON.stringify({ name, version: '1.0.0', ...manifest }), ...files };
  return Object.fromEntries(Object.entries(all).map(([file, text]) => [`${at}/${file}`, text]));
};

const RULES = {
  'index.js': `require('./inner.js');\nrequire('fs').readFileSync(__dirname + '/rates.csv');`,
  'inner.js': `require('money');`,
  'rates.csv': 'a,1\n',
};
const MONEY = { 'index.js': 'exports.digits = 2;\n' };
const SHOP = {
  'module.mjs': `import '@shop/rules';\n${EXPORT}`,
  ...packageIn('node_modules/@shop/rules', '@shop/rules', RULES),
  ...packageIn('node_modules/money', 'money', MONEY),
};

test('PRJ-4: a module without packages keeps the digest of 0.13.0, whatever its folder and line ends', () => {
  const copy = (name: string, rate: number, end: string) =>
    project(name, {
      'rules/rate.ts': `export const rate: number = ${rate};`,
      'rules/all.mjs': `import 'node:fs';${end}export * from './rate.ts';`,
      'module.mjs': `import './rules/all.mjs';${end}${EXPORT}`,
    });
  const [digest, elsewhere, edited] = digestsOf(copy('a', 1, '\n'), copy('b', 1, '\r\n'), copy('c', 2, '\n'));
  expect([digest, elsewhere]).toEqual(['564c65d9e857e619', digest]);
  expect(edited).not.toBe(digest);
});

test('PRJ-4: the digest changes with the code, data or version of any package that is loaded', () => {
  const edits: Record<string, string>[] = [
    {},
    { 'node_modules/@shop/rules/inner.js': `require('money'); // patched` },
    { 'node_modules/@shop/rules/rates.csv': 'a,2\n' },
    { 'node_modules/money/index.js': 'exports.digits = 3;\n' },
    packageIn('node_modules/money', 'money', MONEY, { version: '1.0.1' }),
  ];
  const digests = digestsOf(...edits.map((edit, at) => project(`p${at}`, { ...SHOP, ...edit })));
  expect(new Set(digests).size).toBe(edits.length);
  for (const digest of digests) expect(digest).toMatch(/^[0-9a-f]{16}$/);
});

test('PRJ-4: the digest is the same in each layout of node_modules, and if its packages were loaded before', () => {
  const module = { 'module.mjs': SHOP['module.mjs'] };
  const store = 'node_modules/.pnpm/rules@1/node_modules';
  const windows = Object.entries(SHOP).map(([file, text]) => [file, text.replaceAll('\n', '\r\n')]);
  const files = [
    project('npm', { ...SHOP, 'other.mjs': `import '@shop/rules'; ${EXPORT}` }),
    project('windows', Object.fromEntries(windows)),
    project('pnpm', {
      ...module,
      ...packageIn(`${store}/@shop/rules`, '@shop/rules', RULES),
      ...packageIn('node_modules/.pnpm/money@1/node_modules/money', 'money', MONEY),
    }),
    project('workspace', {
      ...module,
      ...packageIn('rules', '@shop/rules', { ...RULES, 'unused.js': '' }),
      ...packageIn('rules/node_modules/money', 'money', MONEY),
    }),
  ];
  link(`pnpm/${store}/@shop/rules`, 'pnpm/node_modules/@shop/rules');
  link('pnpm/node_modules/.pnpm/money@1/node_modules/money', `pnpm/${store}/money`);
  link('workspace/rules', 'workspace/node_modules/@shop/rules');
  const [, ...digests] = digestsOf(path.join(folder, 'npm/other.mjs'), ...files);
  expect(digests).toEqual(files.map(() => digests[0]));
});

test('PRJ-4: the digest has the version of a native addon, and neither its binary nor its platform', () => {
  const copy = (os: string, version: string) =>
    project(os + version, {
      'module.mjs': `import 'fast';\n${EXPORT}`,
      ...packageIn('node_modules/fast', 'fast', {
        'index.js': `
          require.extensions['.node'] = () => {};
          for (const os of ['linux', 'darwin']) try { require('fast-' + os); } catch {}
          try { require('fs').readFileSync('/proc/self/stat'); } catch {}`,
      }),
      ...packageIn(
        `node_modules/fast-${os}`,
        `fast-${os}`,
        { [`${os}.node`]: os },
        { version, main: `${os}.node`, os: [os], cpu: ['x64'] },
      ),
    });
  const [linux, darwin, updated] = digestsOf(copy('linux', '1.0.0'), copy('darwin', '1.0.0'), copy('linux', '2.0.0'));
  expect(darwin).toBe(linux);
  expect(updated).not.toBe(linux);
});

test('PRJ-4: the digest covers the files that are read while loading, but no environment, output or Tidemark', () => {
  const reads = {
    sync: 'readFileSync(FILE)',
    promise: 'await readFile(FILE)',
    callback: 'await promisify(fs.readFile)(FILE)',
    descriptor: 'fs.closeSync(fs.openSync(FILE))',
    handle: 'await (await fs.promises.open(FILE)).close()',
    stream: 'await fs.createReadStream(FILE).toArray()',
    blob: 'await fs.openAsBlob(FILE)',
    package: 'load(FILE)',
  };
  const omitted = {
    '.env.local': 'readFileSync(FILE)',
    settings: 'config(FILE)',
    log: `fs.closeSync(fs.openSync(FILE, 'a'))`,
    missing: `await readFile(FILE + '.json').catch(() => {})`,
  };
  const calls = Object.entries({ ...reads, ...omitted });
  const reader = { 'index.js': `module.exports = (file) => require('fs').readFileSync(file);` };
  const file = project('a', {
    ...Object.fromEntries(calls.map(([name]) => [name, ''])),
    ...packageIn('node_modules/loader', 'loader', reader),
    ...packageIn('node_modules/dotenv', 'dotenv', reader),
    ...packageIn('node_modules/tidemark', 'tidemark', {
      'index.js': `require('fs').readFileSync(__dirname + '/package.json');`,
    }),
    'module.mjs': `
      import fs, { readFileSync } from 'node:fs';
      import { readFile } from 'node:fs/promises';
      import { promisify } from 'node:util';
      import load from 'loader';
      import config from 'dotenv';
      import 'tidemark';
      ${calls.map(([name, call]) => call.replace('FILE', `import.meta.dirname + '/${name}'`)).join(';\n')};
      ${EXPORT}`,
  });
  const names = open(file)[0]!.covered!.map((name) => path.basename(name));
  expect(names).toEqual(['module.mjs', ...Object.keys(reads).sort(), 'dotenv@1.0.0', 'loader@1.0.0']);
});

test('PRJ-4: the digest changes if two price lists trade places, but not with their line ends', () => {
  const module = `
    import { readFileSync } from 'node:fs';
    for (const zone of ['eu', 'us']) readFileSync(new URL(zone + '/prices', import.meta.url));
    ${EXPORT}`;
  const copy = (name: string, eu: string, us: string) =>
    project(name, { 'module.mjs': module, 'eu/prices': eu, 'us/prices': us });
  const long = '1\n'.repeat(100_000);
  const files = [copy('a', long, '2'), copy('b', long.replaceAll('\n', '\r\n'), '2'), copy('c', '2', long)];
  const [digest, windows, traded] = digestsOf(...files);
  expect(windows).toBe(digest);
  expect(traded).not.toBe(digest);
});

test('PRJ-4: the digest of 0.13.0 stays valid until FOLD_SAME_CODE shows that a package has changed since', () => {
  const file = project('a', SHOP);
  const updated = project('b', { ...SHOP, 'node_modules/money/index.js': '' });
  const [digest] = digestsOf(file);
  const [old, older] = ['af0559f9e7854c0f', '0123456789abcdef'];
  const results = open(
    file,
    { FOLD_REDUCERS: file, FOLD_SAME_CODE: `${older},${old},${digest}` },
    { FOLD_REDUCERS: file, FOLD_SAME_CODE: `${older},${digest}` },
    { FOLD_REDUCERS: updated, FOLD_SAME_CODE: `${old},${digest}` },
  );
  expect(results.map(({ earlierDigests }) => earlierDigests)).toEqual([[old], [old, older], [old], []]);
});

test('a module that tsc has compiled to CommonJS is loaded', () => {
  const text = `Object.defineProperty(exports, '__esModule', { value: true }); exports.default = { projections: [] };`;
  expect(open(write('module.cjs', text))).toMatchObject([{ domains: ['event', '*'] }]);
});

test('a syntax error names its file and line', () => {
  const names = ['zones.ts', 'zones.mjs', 'zones.cjs'];
  const files = names.map((name) =>
    project(`in ${name}`, { 'module.mjs': `import './${name}';`, [name]: 'const zones = {\n  a: 1,\n  b: 2 c: 3 };' }),
  );
  const places = names.map((name) => ({ error: expect.stringContaining(`${path.join(`in ${name}`, name)}:3)`) }));
  expect(open(...files)).toEqual(places);
});
