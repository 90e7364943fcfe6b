import { strict as assert } from 'node:assert';
import { LENIENT_RULES, parseTenant, tableFileName } from '@tidemark/tables/files';
import { findRisks } from './risks.ts';

test.each([
  [[['ok', 'cached']], 1],
  [[['ok', null]], 0],
  [['failed', [null]], 0],
])('totals that filter an optional field by %j get %i requests to require it', (conditions, count) => {
  const totals = conditions.map((status, at) => [`total${at}`, { by: [], where: { status } }]);
  const text = JSON.stringify({ require_id: true, totals: Object.fromEntries(totals) });
  const parsed = parseTenant('0', new Map([[tableFileName('calls'), { kind: 'text', text }]]), LENIENT_RULES);
  assert(parsed.kind === 'good');
  expect(findRisks(parsed.settings.tables.get('calls')!)).toHaveLength(count);
});
