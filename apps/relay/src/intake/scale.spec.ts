import { MemoryBroker } from '@tidemark/broker/testing';
import { ManualTime } from '@tidemark/kernel/testing';
import { relayScale } from './scale.ts';

test('OPS-7: a relay for each part of the backlog, and no more than there are tenants with queued events', async () => {
  const time = new ManualTime();
  const broker = new MemoryBroker({ clock: time, sleeper: time });
  for (const tenant of ['a', 'b', 'idle']) await broker.openQueue(tenant, 1n << 20n);
  const publish = async (tenant: string, count: number) => {
    for (let i = 0; i < count; i++) await broker.publish({ queueName: tenant, table: 't' }, Buffer.from('{}'));
  };
  const scale = relayScale(broker, { RELAY_STORE: 'postgres' });
  expect(await scale(10)).toEqual({ replicas: 1, reason: '0 queued events, one replica for each 10' });
  await publish('a', 5);
  await publish('b', 6);
  expect(await scale(10)).toMatchObject({ replicas: 2 });
  expect(await scale(1)).toEqual({
    replicas: 2,
    reason:
      '11 queued events, one replica for each 1, but more would not help: one relay drains each queue, and 2 have events',
  });
  expect(await relayScale(broker, { RELAY_STORE: 'sqlite' })(1)).toMatchObject({ replicas: 1 });
});

test('OPS-7: a relay without an intake has no backlog', async () => {
  expect(await relayScale(null, { RELAY_STORE: 'postgres' })(1)).toEqual({
    replicas: 1,
    reason: 'this relay takes no queued events: scale it by CPU',
  });
});
