import { ManualTime } from '@tidemark/kernel/testing';
import { forEachSeed, runPeak, tenantsOf } from '../testing/load-cases.ts';
import type { PostProgress } from './begun-post.ts';
import { Load } from './load.ts';
import { Timeouts } from './timeouts.ts';

test.each([1, 10])('OPS-4: after a peak by %i tenants, batches of 6 seconds no longer all time out', (tenants) => {
  forEachSeed((site) => {
    site.ids.recordsPerSec = 10_000 / 6;
    site.ids.latencyMs = 30;
    runPeak(site, site.ids.recordsPerSec, tenantsOf(tenants), 10_000);
    site.run(10);
    expect(site.usefulRate(40, 70)).toBeGreaterThan(0.75 * site.ids.recordsPerSec);
  }, 5);
});

test('OPS-4: the limit holds back the second batch that would otherwise begin', () => {
  const countBegun = () => {
    const time = new ManualTime();
    const load = new Load(time);
    const begun: PostProgress[] = [];
    const enter = () => load.enter('a', 1000, (progress) => begun.push(progress!));
    enter();
    time.advance(100);
    begun[0]!.advance(256);
    enter();
    return begun.length;
  };
  expect(countBegun()).toBe(2);
  const postsMax = jest.spyOn(Timeouts.prototype, 'postsMax').mockReturnValue(1);
  const limited = countBegun();
  postsMax.mockRestore();
  expect(limited).toBe(1);
});

/** Ends a post of 4,000 records at `nowMs`. The stores complete one record in a millisecond. */
function end(timeouts: Timeouts<string>, tenant: string, ms: number, nowMs: number, hasSenderLeft = true): number {
  timeouts.record(tenant, { records: 4000, beganMs: nowMs - ms, hasSenderLeft }, 1, nowMs);
  return timeouts.postsMax(nowMs);
}

test('OPS-4: only a sender that has left a late post causes a limit, which lasts for a minute', () => {
  const timeouts = new Timeouts<string>();
  expect([end(timeouts, 'a', 12_000, 0, false), end(timeouts, 'a', 9000, 0)]).toEqual([Infinity, Infinity]);
  expect(end(timeouts, 'a', 12_000, 0)).toBe(2);
  expect([timeouts.postsMax(59_999), timeouts.postsMax(60_000)]).toEqual([2, Infinity]);
});

test('OPS-4: the limit ends when a post is so quick that one more would fit', () => {
  const timeouts = new Timeouts<string>();
  end(timeouts, 'a', 12_000, 0);
  expect([end(timeouts, 'a', 7000, 1, false), end(timeouts, 'a', 6000, 2, false)]).toEqual([2, Infinity]);
});

test('OPS-4: timeouts are shared only if two tenants have had some while the limit lasted', () => {
  const timeouts = new Timeouts<string>();
  const areSharedAfter = (tenant: string, nowMs: number) =>
    end(timeouts, tenant, 12_000, nowMs) && timeouts.areShared(nowMs);
  const shared = [areSharedAfter('a', 0), areSharedAfter('a', 1), areSharedAfter('b', 2), areSharedAfter('b', 3)];
  expect([...shared, timeouts.areShared(70_000), areSharedAfter('a', 70_000)]).toEqual([
    false,
    false,
    true,
    true,
    false,
    false,
  ]);
});
