import { tablesReport } from './report.ts';

test('a report leaves out the tables of emitted records, so that ingest and the fold-worker agree', () => {
  const rules = { table: 'a_emitted', revision: 1, indexed: [], totals: [], documents: false } as const;
  const report = tablesReport('', [], Object.entries({ real: rules, emitted: { ...rules, emitted: true as const } }));
  expect(Object.keys(report.rules)).toEqual(['real']);
});
