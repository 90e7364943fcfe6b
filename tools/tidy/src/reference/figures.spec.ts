import { readFileSync } from 'node:fs';
import path from 'node:path';
import { figureBlocks, FIGURES_SOURCE } from './figures.ts';

const published = JSON.parse(readFileSync(path.resolve(import.meta.dirname, '../../../..', FIGURES_SOURCE), 'utf8'));
const SQLite = { rate: 13_460, ofTable: 0.404, cpuUs: 170, writtenKb: 0.0004 };
const Postgres = { rate: 996, ofTable: 1.52, cpuUs: 300 };
const TABLES = { 'The SQLite table with a total': { cpuUs: 25 }, 'The Postgres table with a total': { cpuUs: 70 } };

function withWholePath(rows: object): ReturnType<typeof figureBlocks> {
  const figures = {
    ...published,
    'whole-path': { version: '9.1.0', machine: 'a laptop', rows: { ...rows, ...TABLES } },
  };
  return figureBlocks({ path: FIGURES_SOURCE, text: JSON.stringify(figures) });
}

test('a table has two significant digits, empty cells for what was not measured, and its version and machine', () => {
  const block = withWholePath({ SQLite, Postgres })['docs/operating/performance.md']?.['figures-whole-path'];
  expect(block?.split('\n').slice(2)).toEqual([
    '| SQLite |  | 13,000 | 0.4 x |  | 170 | 0 |  |',
    '| Postgres |  | 1,000 | 1.5 x |  | 300 |  |  |',
    '| The SQLite table with a total |  |  |  |  | 25 |  |  |',
    '| The Postgres table with a total |  |  |  |  | 70 |  |  |',
    '',
    'Measured with Tidemark 9.1.0 on a laptop.',
  ]);
});

test('the README compares batches by CPU, and needs each of its figures', () => {
  const block = withWholePath({ SQLite, Postgres })['README.md']?.['figures-summary'];
  expect(block).toContain('| Batches, SQLite | 13,000 events a second | 6.8 x the CPU of a plain table |');
  expect(block).toContain('| Batches, Postgres | 1,000 events a second | 4.3 x the CPU of a plain table |');
  expect(() => withWholePath({ SQLite })).toThrow('the row "Postgres" needs the number rate');
});
