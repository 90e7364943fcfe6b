import { readFileSync } from 'node:fs';
import path from 'node:path';
import { figureBlocks, FIGURES_SOURCE } from './figures.ts';

const published = JSON.parse(readFileSync(path.resolve(import.meta.dirname, '../../../..', FIGURES_SOURCE), 'utf8'));
const SQLite = { rate: 13_460, ofTable: 0.404, cpuUs: 0.0004 };
const Postgres = { rate: 996, ofTable: 1.52 };

function withWholePath(rows: object): ReturnType<typeof figureBlocks> {
  const figures = { ...published, 'whole-path': { version: '9.1.0', machine: 'a laptop', rows } };
  return figureBlocks({ path: FIGURES_SOURCE, text: JSON.stringify(figures) });
}

test('a table has two significant digits, empty cells for what was not measured, and its version and machine', () => {
  const block = withWholePath({ SQLite, Postgres })['docs/operating/performance.md']?.['figures-whole-path'];
  expect(block?.split('\n').slice(2)).toEqual([
    '| SQLite |  | 13,000 | 0.4 x |  | 0 |  |  |',
    '| Postgres |  | 1,000 | 1.5 x |  |  |  |  |',
    '',
    'Measured with Tidemark 9.1.0 on a laptop.',
  ]);
});

test('the README says whether Tidemark is slower or faster, and needs each of its figures', () => {
  const block = withWholePath({ SQLite, Postgres })['README.md']?.['figures-summary'];
  expect(block).toContain('| Batches, SQLite | 13,000 events a second | 2.5 x slower than a plain table |');
  expect(block).toContain('| Batches, Postgres | 1,000 events a second | 1.5 x faster than a plain table |');
  expect(() => withWholePath({ SQLite })).toThrow('the row "Postgres" needs the number rate');
});
