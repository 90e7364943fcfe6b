import { ManualTime } from '@tidemark/kernel/testing';
import { anOp, MemoryOpStore } from '@tidemark/op-store/testing';
import { parseWhere } from '@tidemark/views';
import { isExcepted, WebhookFilter } from './filter.ts';

test.each([
  ['["push","release"]', '{"type":"release"}', true, null],
  ['["push",7]', '{"type":8}', false, null],
  ['["push",null]', '{}', true, null],
  ['[null]', '{"type":"push"}', false, null],
  ['["push","release"]', '{"kind":"push"}', false, { field: 'type', after: 0n }],
  ['["7","8"]', '{"type":7}', false, { field: 'type', after: 0n }],
])('CON-3: the list of types %s selects %s: %s', (list, value, isSelected, missing) => {
  const where = parseWhere(`{"type":${list}}`);
  const filter = new WebhookFilter({ opStore: new MemoryOpStore(), clock: new ManualTime() }, where, null, () => true);
  const sequencedOp = { seq: 1n, op: anOp({ value }) };
  expect(filter.meets(sequencedOp)).toBe(isSelected);
  expect(filter.state).toMatchObject({ missing });
  expect(isExcepted(sequencedOp, [where])).toBe(isSelected);
});
