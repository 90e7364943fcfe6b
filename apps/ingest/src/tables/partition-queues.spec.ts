import { openTable } from '@tidemark/ingest';
import { Fault } from '@tidemark/kernel';
import { memberField } from '@tidemark/wire';
import { PartitionQueues } from './partition-queues.ts';

test("PAR-9: without its queues, only a table without a partition key uses the tenant's queue", async () => {
  const queues = new PartitionQueues('0', () => Promise.reject(new Fault('disk_full', 'no room')));
  const calls = { ...openTable('calls'), partitions: 4 };
  const orders = { ...openTable('orders'), partitions: 4, partitionKey: memberField('order') };
  const lookup = await queues.open(new Map(Object.entries({ calls, orders })), null);
  const served = lookup.kind === 'served' ? [...lookup.tables.values()] : [];
  expect(served.map(({ partitions }) => partitions)).toEqual([0, 4]);
  expect(queues.warnings()).toEqual([
    expect.stringContaining("uses the tenant's queue"),
    expect.stringContaining('has a partition key, and may return 503'),
  ]);
});
