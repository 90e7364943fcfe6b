import * as fc from 'fast-check';
import { planLeases, type SeenLease, LeaseWatch } from './lease-plan.ts';
import { freshRow } from './lease-table.ts';

const lease = (key: string, owner: string | null, more: Partial<SeenLease> = {}): SeenLease => ({
  key,
  owner,
  isExpired: false,
  isSettled: true,
  ...more,
});

test('FLD-5: a worker alone takes all leases that are free or expired', () => {
  const leases = [lease('a', null), lease('b', 'dead', { isExpired: true }), lease('c', null)];
  expect(planLeases('me', leases)).toEqual({ take: ['a', 'b', 'c'], steal: null });
});

test('FLD-5: of the free leases a worker takes what its fair share lacks', () => {
  const leases = [lease('a', 'me'), lease('b', 'other'), lease('c', null), lease('d', null)];
  expect(planLeases('me', leases)).toEqual({ take: ['c'], steal: null });
});

test('FLD-5: it steals one lease, of the worker that has the most, when nothing is free', () => {
  const leases = [lease('a', 'x'), lease('b', 'y'), lease('c', 'y'), lease('d', 'y')];
  expect(planLeases('me', leases)).toEqual({ take: [], steal: 'b' });
});

test('FLD-5: shares that differ by one are left alone, so that nobody steals in circles', () => {
  expect(planLeases('me', [lease('a', 'x'), lease('b', 'y')]).steal).toBeNull();
  expect(planLeases('me', [lease('a', 'me'), lease('b', 'y'), lease('c', 'y')]).steal).toBeNull();
});

test('FLD-5: a lease that was stolen just now is not stolen again: at most two workers read one shard', () => {
  const fresh = { isSettled: false };
  const leases = [lease('a', 'x', fresh), lease('b', 'x', fresh), lease('c', 'x')];
  expect(planLeases('me', leases).steal).toBe('c');
  expect(planLeases('me', leases.slice(0, 2)).steal).toBeNull();
});

test('FLD-5: whatever the shares were, turns lead to shares that differ by one at most, and then nothing moves', async () => {
  const owners = fc.array(fc.constantFrom('w0', 'w1', 'w2', 'dead', null), { maxLength: 40 });
  await fc.assert(
    fc.property(owners, (first) => {
      const workers = ['w0', 'w1', 'w2'];
      const held: (string | null)[] = [...first];
      const turn = (me: string): number => {
        const seen = held.map((owner, i) => lease(String(i), owner, { isExpired: owner === 'dead' }));
        const { take, steal } = planLeases(me, seen);
        const moved = steal === null ? take : [...take, steal];
        for (const key of moved) held[Number(key)] = me;
        return moved.length;
      };
      for (let n = 0; n <= first.length; n++) workers.forEach(turn);
      const counts = workers.map((worker) => held.filter((owner) => owner === worker).length);
      expect(Math.max(...counts) - Math.min(...counts)).toBeLessThanOrEqual(1);
      expect(held).not.toContain('dead');
      expect(held).not.toContain(null);
      expect(workers.map(turn)).toEqual([0, 0, 0]);
    }),
  );
});

const row = (counter: number, epoch = 1) => ({ ...freshRow('a', ''), counter, epoch });

test('FLD-5: a lease is watched from the first time that it was seen as it is', () => {
  const watch = new LeaseWatch(100);
  expect(watch.unchangedMs('a', 1000)).toBe(0);
  watch.see([row(1)], 1000);
  watch.see([row(1)], 1050);
  expect(watch.unchangedMs('a', 1080)).toBe(80);
  watch.see([row(2)], 1100);
  expect([watch.unchangedMs('a', 1110), watch.sameOwnerMs('a', 1110)]).toEqual([10, 110]);
  watch.see([row(3, 2)], 1150);
  expect([watch.unchangedMs('a', 1150), watch.sameOwnerMs('a', 1150)]).toEqual([0, 0]);
});

test('FLD-5: a time in which the rows could not be read says nothing of their owners', () => {
  const watch = new LeaseWatch(100);
  watch.see([row(1)], 1000);
  watch.see([row(1)], 2000);
  expect(watch.unchangedMs('a', 2010)).toBe(10);
});

test('FLD-5: a row that is gone is forgotten', () => {
  const watch = new LeaseWatch(100);
  watch.see([row(1)], 1000);
  watch.see([], 1010);
  watch.see([row(1)], 1020);
  expect(watch.unchangedMs('a', 1030)).toBe(10);
});
