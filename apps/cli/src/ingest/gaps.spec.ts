import { Total } from '@tidemark/fold/total';
import { memberField, readJson } from '@tidemark/wire';
import { Gaps } from './gaps.ts';

test('a dry run names an empty customer, an empty cell for null, and a missing field that may not be null', () => {
  const by = [{ kind: 'member', field: memberField('customer') }] as const;
  const gaps = new Gaps([
    new Total({ name: 'usage', where: '{"kind":"call","error":[null]}', by, sum: [], min: [], max: [] }),
  ]);
  const records = ['{"kind":"login"}', '{"kind":"call","customer":""}', '{"Kind":"call","customer":"acme"}'];
  records.push('{"kind":"call","customer":"acme","error":""}');
  for (const [at, record] of records.entries()) gaps.check({ file: 'f', line: at + 1 }, readJson(record));
  const write = jest.spyOn(process.stderr, 'write').mockReturnValue(true);
  gaps.report();
  const printed = write.mock.calls.join('');
  write.mockRestore();
  expect(printed).toMatch(/^f:2: warning: .*"customer" is empty.*\nf:3: warning: .*"kind" is missing.*\nf:4: /);
  expect(printed).toMatch(/f:4: warning: .*"error" has another type.*\[null,""\].*\nfix these/);
});
