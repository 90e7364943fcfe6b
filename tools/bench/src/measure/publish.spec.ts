import { spawnSync } from 'node:child_process';
import { replaceTables, type Rows } from './publish.ts';

const other = { note: 'stays', rows: { a: { ms: 3 } } };
const TEXT = JSON.stringify({ own: { note: 'outdated', rows: { a: { rate: 1 } } }, other });

test('a benchmark replaces its own tables, and leaves the others', () => {
  const text = replaceTables(TEXT, { own: { rows: { a: { rate: 1234.56, syncs: NaN } } } });
  expect(JSON.parse(text)).toEqual({ own: { rows: { a: { rate: 1235 } } }, other });
});

test.each<Rows>([{}, { a: {} }, { a: { rate: NaN } }])('the rows %j would drop a figure, and are refused', (rows) => {
  expect(() => replaceTables(TEXT, { own: { rows } })).toThrow('not measured:\n  own: a: rate\n');
});

test.each([
  ['partitions --publish', 0, 'publish\n'],
  ['partitions --publish --dry-run --quick', 0, 'dry-run\n'],
  ['partitions --publish --quick', 2, ''],
  ['partitions idle --publish', 2, ''],
  ['--publish', 2, ''],
])('only a complete run publishes: scale %s exits with %i', (words, status, stdout) => {
  const script = `console.log((await import('./publish.ts')).readPublishMode('scale', 'partitions'))`;
  const args = ['--input-type=module', '-e', script, '--', 'scale', ...words.split(' ')];
  const result = spawnSync(process.execPath, args, { cwd: import.meta.dirname, encoding: 'utf8' });
  expect(result).toMatchObject({ status, stdout });
});
