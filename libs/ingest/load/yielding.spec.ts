import { setImmediate } from 'node:timers/promises';
import { ManualTime } from '@tidemark/kernel/testing';
import { TEN, forEachSeed } from '../testing/load-cases.ts';
import { LoadSimulation, PATIENT_MS } from '../testing/load-simulation.ts';
import { Backlog } from './backlog.ts';
import type { PostProgress } from './begun-post.ts';
import { Load, TICK_MS } from './load.ts';

afterEach(() => jest.restoreAllMocks());

const importedBy = (site: LoadSimulation) => site.accepted.filter(({ tenant }) => tenant === 'importer').length;

describe('OPS-4: an import gets no single event refused', () => {
  test.each([
    [0.85, 73, 15_000],
    [0.65, 190, 50_000],
    [0.8, 500, 2000],
  ])('if these need %d of %i records a second, and it has posts of %i', (share, capacity, records) => {
    forEachSeed((site) => {
      site.ids.recordsPerSec = capacity;
      site.sendAtRate(share * capacity, 60, TEN);
      site.after(8000, () => site.sendBackToBack('importer', records));
      site.run(60);
      expect([site.refused.length, site.timeouts]).toEqual([0, 0]);
    });
  });

  test('nor do five imports at once', () => {
    forEachSeed((site) => {
      site.timeoutMs = PATIENT_MS;
      site.ids.recordsPerSec = 150;
      site.sendAtRate(125, 80, TEN);
      for (let nth = 0; nth < 5; nth++) site.after(8000, () => site.sendBackToBack('importer', 100_000));
      site.run(80);
      expect(site.refused).toHaveLength(0);
    });
  });

  test('and gets the rest of the capacity', () => {
    forEachSeed((site) => {
      site.ids.recordsPerSec = 500;
      site.sendAtRate(350, 60, TEN);
      site.sendBackToBack('importer', 1024);
      expect(site.run(60)).toBeGreaterThan(0.95 * 500);
    });
  });

  test('once a peak of them is over', () => {
    forEachSeed((site) => {
      site.ids.recordsPerSec = 200;
      site.sendBackToBack('importer', 100_000);
      site.sendAtRate(130, 120, TEN);
      site.sendAtRate(300, 10, TEN);
      site.run(100);
      const refused = site.refused.length;
      expect(refused).toBeGreaterThan(0);
      site.run(20);
      expect(site.refused).toHaveLength(refused);
    });
  });
});

test.each<[string, (site: LoadSimulation) => void]>([
  [
    'on stores that have moved away',
    (site) => {
      site.after(5000, () => (site.ids.latencyMs = 300));
      site.sendAtRate(100, 100, TEN);
    },
  ],
  [
    'of senders that wait for each response',
    (site) => {
      site.ids.recordsPerSec = 1000;
      for (let nth = 0; nth < 300; nth++) site.sendBackToBack('t0', 1);
    },
  ],
  [
    'that wait for a slow queue',
    (site) => {
      site.ids.latencyMs = 50;
      site.queue('slow').recordsPerSec = 5;
      site.sendAtRate(15, 100, ['slow']);
    },
  ],
])('OPS-4: an import keeps its speed beside single events %s', (_, arrange) => {
  const [withRule, without] = [true, false].map((obeysRule) => {
    const site = new LoadSimulation(1);
    site.obeysRule = obeysRule;
    arrange(site);
    site.after(10_000, () => site.sendBackToBack('importer', 1024));
    site.run(100);
    return importedBy(site);
  });
  expect(withRule).toBeGreaterThan(0.8 * without!);
});

test('OPS-4: during a peak of single events, a batch is still on time', () => {
  forEachSeed((site) => {
    site.ids.recordsPerSec = 1000;
    site.sendAtRate(3000, 30, TEN, 20);
    site.after(15_000, () => site.send({ tenant: 'importer', records: 700, timeoutMs: PATIENT_MS }));
    site.run(25);
    expect(importedBy(site)).toBe(1);
  });
});

describe('OPS-4: beside small posts that do not end, the window after one of a second', () => {
  /** Returns how long it waits. */
  async function measureWaitMs({ imports = 1, smallPosts = 50, silentMs = 0 }): Promise<number> {
    const time = new ManualTime();
    const load = new Load(time, time);
    const begun: PostProgress[] = [];
    const enter = (posts: number, records: number) => {
      for (let nth = 0; nth < posts; nth++) load.enter('t0', records, (progress) => begun.push(progress!));
    };
    enter(1, 1);
    time.advance(10);
    begun[0]!.advance(1);
    begun.pop()!.end();
    enter(100, 1);
    time.advance(silentMs);
    begun.length = 0;
    enter(imports, 50_000);
    const first = begun[0]!;
    enter(smallPosts, 1);
    time.advance(1000);
    await setImmediate();
    const open = jest.fn();
    first.takeTurn(open);
    let waitMs = 0;
    for (; open.mock.calls.length === 0 && waitMs < 60_000; waitMs += TICK_MS) {
      time.advance(TICK_MS);
      await setImmediate();
    }
    return waitMs;
  }

  test.each([1, 5])('waits for eight seconds in one of %i imports', async (imports) => {
    expect(await measureWaitMs({ imports })).toBe(8000);
  });

  test('does not wait if no more of them have piled up', async () => {
    expect(await measureWaitMs({ smallPosts: 0 })).toBe(0);
  });

  test('does not wait if they were stuck long before, and so wait for something else', async () => {
    expect(await measureWaitMs({ silentMs: 2000 })).toBe(0);
  });

  test('does not wait if imports pile up too', async () => {
    jest.spyOn(Backlog.prototype, 'isGrowing', 'get').mockReturnValue(true);
    expect(await measureWaitMs({})).toBe(0);
  });
});
