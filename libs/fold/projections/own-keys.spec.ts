import { project } from './driver.ts';
import type { Projection } from './projection.ts';

describe('PAR-10: project with a partition key', () => {
  const order: Projection<string, { order: string; also?: string }> = {
    kind: 'order',
    table: 'orders',
    key: ({ data }) => [data.order, data.also ?? `${data.order}/line`],
    fold: (_, { id }) => id,
  };
  const run = (record: object, ...followers: Projection[]) =>
    project([order as Projection, ...followers], [record], { partitionKey: 'order' });

  test('keys that begin with it pass, and the id has it', () => {
    expect(run({ order: 7 }).order).toEqual({ 7: '["7","1"]', '7/line': '["7","1"]' });
  });

  test('a key that crosses partitions throws, also in a follower, and so does a record without the key', () => {
    expect(() => run({ order: 'o-1', also: 'o-10' })).toThrow(/order failed at record 1: key returned "o-10"/);
    const stock = { kind: 'stock', from: 'order', key: () => 'tea', fold: () => 1 };
    expect(() => run({ order: 'o-1' }, stock)).toThrow(/stock failed at record 1: key returned "tea"/);
    expect(() => run({})).toThrow('record 1 lacks the partition key "order"');
  });
});
