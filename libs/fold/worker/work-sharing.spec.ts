/**
 * Running workers on the feed of an op store, in manual time: how they divide the streams, and what idle streams cost
 * them.
 */
import { connectOpStoreFeed } from '@tidemark/feed/op-store';
import { Fault } from '@tidemark/kernel';
import { ManualTime } from '@tidemark/kernel/testing';
import { MemoryRoster } from '@tidemark/views/testing';
import { FoldOperator } from '../operator/fold-operator.ts';
import type { FoldWorkerOptions } from './fold-worker.ts';
import { eventReducer } from '../reducers/event-reducer.ts';
import { NO_METRICS } from '../report.ts';
import { workerIndex } from './team.ts';
import { REVISIONS, Rig, anEvent } from '../testing/rig.ts';
import { MemoryTables, PER_CUSTOMER, aRide, bodyOfRides, range, replacing, shownTotals } from '../testing/totals.ts';
import { emptyWatermark } from '../watermark/watermark.ts';

const LEASE_MS = 3000;
const STREAMS = range(1, 24).map((nth) => `${nth}.events`);
/** This stream belongs to the worker with the higher id of two. */
const OF_SECOND = STREAMS.find((stream) => workerIndex(stream, 2) === 1)!;

let rig: Rig;
let roster: MemoryRoster;
let stops: (() => void)[];
let lamport: number;

beforeEach(() => {
  rig = new Rig(new ManualTime());
  roster = new MemoryRoster(rig.time);
  stops = [];
  lamport = 0;
});
afterEach(() => stops.forEach((stop) => stop()));

async function start(workerId: string, options: Partial<FoldWorkerOptions> = {}) {
  const { opStore, time } = rig;
  const work = { ops: 0 };
  let isKilled = false;
  const leave = async (id: string) => void (isKilled || (await roster.leave(id)));
  const worker = rig.worker({
    feed: await connectOpStoreFeed({ opStore, clock: time, sleeper: time, pollMsMin: 100 }),
    membership: { roster: replacing(roster, { leave }), workerId, leaseMs: LEASE_MS },
    metrics: { ...NO_METRICS, reduced: (ops) => void (work.ops += ops) },
    pageOpsMax: 100,
    ...options,
  });
  const running = new AbortController();
  const stop = () => running.abort();
  stops.push(stop);
  void worker.run(running.signal);
  const kill = () => {
    isKilled = true;
    stop();
  };
  return { worker, work, stop, kill };
}

async function pass(ms: number, stepMs = 50): Promise<void> {
  for (let passedMs = 0; passedMs < ms; passedMs += stepMs) {
    await new Promise((resolve) => setImmediate(resolve));
    rig.time.advance(stepMs);
  }
  await new Promise((resolve) => setImmediate(resolve));
}

async function startTwo(ofSecond: Partial<FoldWorkerOptions> = {}, ofFirst: Partial<FoldWorkerOptions> = {}) {
  const both = [await start('a', ofFirst), await start('b', ofSecond)] as const;
  await pass(500);
  return both;
}

async function appendTo(streams: readonly string[]): Promise<void> {
  for (const stream of streams) await rig.append(stream, anEvent('x', ++lamport));
}

async function behind(streams = STREAMS): Promise<string[]> {
  const found = [];
  for (const stream of streams)
    if ((await rig.foldedThrough(stream)) < (await rig.opStore.head(stream))) found.push(stream);
  return found;
}

describe('FLD-11: workers that divide the streams', () => {
  it.each([2, 3, 4])('fold each op once, and %i of them about equally many', async (count) => {
    const workers = await Promise.all(range(1, count).map((nth) => start(`w${nth}`)));
    await pass(500);
    await appendTo(STREAMS);
    await pass(2 * LEASE_MS, 100);
    const ops = workers.map(({ work }) => work.ops);
    expect([await behind(), ops.reduce((sum, one) => sum + one)]).toEqual([[], STREAMS.length]);
    expect(Math.max(...ops)).toBeLessThanOrEqual((1.25 * STREAMS.length) / count);
  });

  it.each(['shopN.ordersN', 'N.N', 'tN.events', '0.room-N', 'tN.orders_v2', '0.N0'])('share ids like %s', (form) => {
    const streams = range(1, 200).map((nth) => form.replaceAll('N', String(nth)));
    for (const count of [2, 3, 4]) {
      const parts = [...Map.groupBy(streams, (stream) => workerIndex(stream, count)).values()];
      expect(Math.max(...parts.map(({ length }) => length))).toBeLessThanOrEqual((1.5 * streams.length) / count);
    }
  });

  it.each([4, 16, 64])('divide %i partitions evenly among four', (count) => {
    const places = range(1, count).map((nth) => workerIndex(`0.calls~${nth}of${count}`, 4));
    for (const { length } of Map.groupBy(places, String).values())
      expect(length).toBeLessThanOrEqual((1.25 * count) / 4);
  });

  it('hand a part of a backlog to one that joins', async () => {
    for (const _ of range(1, 20)) await appendTo(STREAMS);
    const apply: typeof rig.views.apply = async (...given) => {
      await rig.time.sleep(50);
      return rig.views.apply(...given);
    };
    const slow = { views: replacing(rig.views, { apply }), pageOpsMax: 1 };
    const first = await start('a', slow);
    await pass(500);
    const joiner = await start('b', slow);
    await pass(5000);
    expect(await behind()).toEqual([]);
    expect(joiner.work.ops).toBeGreaterThan(0.35 * 480);
    expect(first.work.ops + joiner.work.ops).toBeLessThan(1.2 * 480);
  });

  it.each([
    ['kill', LEASE_MS / 2],
    ['stop', LEASE_MS / 5],
  ] as const)('take over after a %s what came meanwhile, within %i ms', async (end, withinMs) => {
    const [first, second] = await startTwo();
    second[end]();
    await appendTo(STREAMS);
    await pass(withinMs);
    expect([await behind(), first.worker.teammates()]).toEqual([[], []]);
  });

  it('finish the rebuild of one that dies', async () => {
    const [, second] = await startTwo();
    await appendTo([OF_SECOND]).then(() => pass(LEASE_MS, 100));
    second.kill();
    await rig.views.startBuild(OF_SECOND, REVISIONS);
    await pass(LEASE_MS, 100);
    expect((await rig.views.mark(OF_SECOND))?.epoch).toBe(2);
  });

  it('fold the streams of one that stays listed and folds nothing', async () => {
    const [first] = await startTwo({ views: replacing(rig.views, { mark: () => new Promise(() => {}) }) });
    await appendTo(STREAMS);
    await pass(LEASE_MS / 2);
    expect(await behind()).toContain(OF_SECOND);
    await pass(LEASE_MS);
    expect([await behind(), first.worker.teammates()?.length]).toEqual([[], 1]);
  });

  it('fold every stream while the roster fails, and say so once', async () => {
    await startTwo();
    roster.renew = () => Promise.reject(new Fault('unavailable', 'down'));
    await appendTo(STREAMS);
    await pass(1000);
    expect(await behind()).toEqual([]);
    expect(rig.logged.filter(({ message }) => message.startsWith('listing the workers failed'))).toHaveLength(2);
  });

  it('stay right beside a worker that folds every stream', async () => {
    await startTwo();
    await start('old', { membership: undefined });
    for (const _ of range(1, 3)) await appendTo(STREAMS).then(() => pass(200));
    await rig.assertMarksAreTrue();
    expect(await behind()).toEqual([]);
  });

  it('are only those with the same reducers and totals, also after a file has changed', async () => {
    const tables = new MemoryTables();
    const [first] = await startTwo({}, { tables });
    const newer = await start('c', { reducers: [{ ...eventReducer, revision: 9 }] });
    await pass(500);
    expect([first.worker.teammates()?.length, newer.worker.teammates()?.length]).toEqual([1, 0]);
    newer.stop();
    await rig.append(OF_SECOND, aRide(1));
    await pass(200);
    tables.set(OF_SECOND, 1, PER_CUSTOMER);
    await pass(1000);
    expect(Object.values(await shownTotals(rig.views, OF_SECOND))).toEqual([bodyOfRides([1])]);
  });

  it('compute a new total once', async () => {
    const tables = new MemoryTables();
    const [first, second] = await startTwo({ tables }, { tables });
    await rig.append(OF_SECOND, aRide(1));
    await pass(200);
    tables.set(OF_SECOND, 1, PER_CUSTOMER);
    await pass(2 * LEASE_MS, 100);
    expect(Object.values(await shownTotals(rig.views, OF_SECOND))).toEqual([bodyOfRides([1])]);
    // For its document, and again for the total.
    expect(first.work.ops + second.work.ops).toBe(2);
  });

  it('tell readers of a stream of another within milliseconds of its save', async () => {
    const saving = Promise.withResolvers<void>();
    const apply: typeof rig.views.apply = (...given) => saving.promise.then(() => rig.views.apply(...given));
    const [first] = await startTwo({ views: replacing(rig.views, { apply }) });
    await appendTo([OF_SECOND]);
    await pass(100);
    const told: unknown[] = [];
    stops.push(first.worker.follow(OF_SECOND, ({ watermark }) => void told.push(watermark.foldedThrough)));
    void first.worker.waitFor(OF_SECOND, 1n, 5000).then(({ reached }) => told.push(reached));
    await pass(10, 2);
    saving.resolve();
    await pass(10, 2);
    expect([told.slice(-2), first.work.ops]).toEqual([[1n, true], 0]);
  });

  it('rebuild and erase a stream of another, whose owner then goes on in the new epoch', async () => {
    const [{ worker }] = await startTwo();
    const { opStore, views, time } = rig;
    const operator = new FoldOperator({ worker, opStore, views, reducers: [eventReducer], clock: time });
    await appendTo([OF_SECOND]).then(() => pass(200));
    await operator.rebuild(OF_SECOND).then(() => pass(200));
    expect((await views.mark(OF_SECOND))?.epoch).toBe(2);
    await opStore.erase(OF_SECOND);
    expect(await operator.erase(OF_SECOND, null)).toMatchObject({ isDone: true });
    await rig.append(OF_SECOND, anEvent('later', 9)).then(() => pass(200));
    expect([...(await rig.bodies(OF_SECOND)).keys()]).toEqual(['later']);
  });
});

it.each([1, 2])('FLD-3: %i workers fold at once what a few streams got while none of them ran', async (count) => {
  await appendTo(STREAMS.slice(0, 12));
  const earlier = await start('earlier');
  await pass(100);
  earlier.stop();
  await pass(100);
  await appendTo(STREAMS);
  expect(await behind()).toEqual(STREAMS);
  await Promise.all(range(1, count).map((nth) => start(`w${nth}`, { sweepMs: 600_000 })));
  await pass(50, 10);
  expect(await behind()).toEqual([]);
});

describe('FLD-3: beside many idle streams', () => {
  const IDLE = range(1000, 2199).map((nth) => `idle${nth}`);
  let calls: string[];

  /** Notes its calls, but not those that it makes to itself. */
  function counting<Port extends object>(port: Port): Port {
    return new Proxy(port, {
      get:
        (target, name) =>
        (...given: unknown[]) => {
          calls.push(String(name));
          return Reflect.apply(Reflect.get(target, name) as () => unknown, target, given);
        },
    });
  }

  function stores() {
    const heads = (streams: readonly string[]) => Promise.all(streams.map((stream) => rig.opStore.head(stream)));
    return {
      opStore: counting(replacing<FoldWorkerOptions['opStore']>(rig.opStore, { heads })),
      views: counting(rig.views),
    };
  }

  beforeEach(async () => {
    calls = [];
    await appendTo(IDLE);
    const watermark = { ...emptyWatermark(), foldedThrough: 1n };
    for (const stream of IDLE) await rig.views.saveMark(stream, 1, watermark, 0, REVISIONS);
  });

  it('the pass and the sweep make two calls for a page, and a list four', async () => {
    const { worker } = await start('a', { ...stores(), sweepMs: 600_000 });
    await pass(2000, 100);
    const ofPass = range(1, 3).flatMap(() => ['streams', 'marksOf']);
    // Its first page is a small one, since the feed has not asked for a pass yet.
    const ofSweep = range(1, 4).flatMap(() => ['marks', 'heads']);
    const atStart = ['backfillSeqBounds'];
    expect(calls.splice(0).sort()).toEqual([...atStart, ...ofPass, ...ofSweep].sort());
    const operator = new FoldOperator({ ...stores(), worker, reducers: [eventReducer], clock: rig.time });
    expect((await operator.streams(null, 100)).streams).toHaveLength(100);
    expect(calls).toEqual(['marks', 'heads', 'parkedCounts', 'ends']);
  });

  it('neither a change nor a reader waits for the pass, which finds what came before the start', async () => {
    await appendTo(['x.unread', 'y.awaited']);
    const listing = Promise.withResolvers<void>();
    const streams: typeof rig.opStore.streams = (...page) => listing.promise.then(() => rig.opStore.streams(...page));
    const { worker } = await start('a', { opStore: replacing(rig.opStore, { streams }) });
    await pass(50);
    await appendTo(['z.live']);
    void worker.waitFor('y.awaited', 1n, 5000);
    await pass(200);
    const all = ['x.unread', 'y.awaited', 'z.live'];
    expect(await behind(all)).toEqual(['x.unread']);
    listing.resolve();
    await pass(500);
    expect(await behind(all)).toEqual([]);
  });

  it('a change that the feed loses is found by a whole pass: after a fault at once, otherwise a minute later', async () => {
    const changes = jest.spyOn(rig.opStore, 'changes');
    changes.mockImplementation(async (position) => ({ changed: [], position }));
    await start('a', { membership: undefined });
    await pass(100);
    await appendTo(['a.behind-the-pass']);
    changes.mockRejectedValueOnce(new Fault('unavailable', 'failover'));
    await pass(2000, 100);
    await appendTo(['b.unnoticed']);
    await pass(50_000, 5000);
    expect(await behind(['a.behind-the-pass', 'b.unnoticed'])).toEqual(['b.unnoticed']);
    await pass(15_000, 5000);
    expect(await behind(['b.unnoticed'])).toEqual([]);
  });
});
