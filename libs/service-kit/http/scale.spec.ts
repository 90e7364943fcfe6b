import { scaleOf } from './scale.ts';

const backlog = { items: 0, what: 'queued events', replicasMax: 3, because: '3 tenants have some' };

test('OPS-7: the backlog determines the number of replicas: at least one, and never more than have something to do', () => {
  const replicas = (items: number, replicasMax = 3) => scaleOf({ ...backlog, items, replicasMax }, 100).replicas;
  expect([0, 1, 100, 101, 300, 301, 1e9].map((items) => replicas(items))).toEqual([1, 1, 1, 2, 3, 3, 3]);
  expect(replicas(500, 0)).toBe(1);
});

test('OPS-7: the reason has the backlog, and the limit when it applies', () => {
  expect(scaleOf({ ...backlog, items: 250 }, 100).reason).toBe('250 queued events, one replica for each 100');
  expect(scaleOf({ ...backlog, items: 350 }, 100).reason).toBe(
    '350 queued events, one replica for each 100, but more would not help: 3 tenants have some',
  );
});
