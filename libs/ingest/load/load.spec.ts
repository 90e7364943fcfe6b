import { ManualTime } from '@tidemark/kernel/testing';
import type { PostProgress } from './begun-post.ts';
import { Load } from './load.ts';
import { STORES, TEN, forEachSeed, pause, runPeak, tenantsOf } from '../testing/load-cases.ts';
import { LoadSimulation } from '../testing/load-simulation.ts';

const SEEDS = 3;
/** Chance matters most where posts are few, and those runs are cheap. */
const MANY_SEEDS = 30;
/** For what happens in one of a hundred runs. */
const MOST_SEEDS = 150;

describe('OPS-4: ingest keeps three quarters of its rate during and after a peak', () => {
  test.each([
    ['ids', 5, 10, 1],
    ['ids', 25, 200, 1],
    ['ids', 200, 1, 1],
    ['ids', 200, 2, 1],
    ['queue', 5, 1, 1],
    ['queue', 100, 1, 1],
    ['ids', 50, 10, 10],
    ['ids', 500, 10, 256],
    ['ids', 500, 10, 1024],
    ['ids', 2000, 200, 500],
    ['ids', 2000, 1, 1024],
    ['ids', 2000, 10, 1024],
    ['queue', 2000, 1, 1024],
    ['ids', 20_000, 10, 10_000],
  ] as const)('with %s of %i records a second, %i tenants and posts of %i', (store, capacity, tenants, records) => {
    forEachSeed((site) => {
      STORES[store](site).recordsPerSec = capacity;
      const { during, after } = runPeak(site, capacity, tenantsOf(tenants), records);
      expect(Math.min(during, after)).toBeGreaterThan(0.75);
      site.run(120);
      expect(site.open).toBe(0);
    });
  });

  test.each([
    ['ids', 5, 10, 1],
    ['ids', 24, 10, 8],
    ['queue', 8, 1, 1],
    ['ids', 500, 10, 256],
    ['ids', 2000, 10, 1024],
    ['ids', 500, 10, 1024],
    ['queue', 500, 1, 1024],
    ['ids', 2000, 1, 4096],
    ['ids', 5000, 10, 10_000],
    ['queue', 100, 1, 100],
    ['ids', 100, 10, 100],
  ] as const)(
    'of few posts, with %s of %i records a second, %i tenants and posts of %i',
    (store, capacity, tenants, records) => {
      forEachSeed((site) => {
        STORES[store](site).recordsPerSec = capacity;
        const { during, after } = runPeak(site, capacity, tenantsOf(tenants), records);
        expect(Math.min(during, after)).toBeGreaterThanOrEqual(0.75);
      }, MANY_SEEDS);
    },
  );

  test.each([
    ['ids', 5, 10, 1],
    ['ids', 25, 10, 1],
    ['queue', 25, 1, 1],
    ['ids', 2000, 10, 1024],
  ] as const)(
    'in the time that a pause at its start leaves, with %s of %i records a second, %i tenants and posts of %i',
    (store, capacity, tenants, records) => {
      forEachSeed((site) => {
        STORES[store](site).recordsPerSec = capacity;
        pause(site, STORES[store](site), 10_000, 3000);
        const { during, after } = runPeak(site, capacity, tenantsOf(tenants), records);
        expect(Math.min((during * 20) / 17, after)).toBeGreaterThan(0.75);
      }, 10);
    },
  );

  test('which it does not without the rule, because it works for senders that have left', () => {
    const site = new LoadSimulation(1);
    site.obeysRule = false;
    site.ids.recordsPerSec = 25;
    expect(runPeak(site, 25, TEN).after).toBe(0);
  });

  test('also if a large import runs beside it', () => {
    forEachSeed((site) => {
      site.ids.recordsPerSec = 2000;
      site.send({ tenant: 'importer', records: 100_000, timeoutMs: 600_000 });
      const { during, after } = runPeak(site, 2000, TEN, 50);
      expect(Math.min(during, after)).toBeGreaterThan(0.75);
    });
  });
});

test.each([
  ['queue', 1],
  ['ids', 10],
  ['ids', 200],
] as const)('OPS-4: with slow %s and %i tenants, a moment of speed does not admit all retries', (store, tenants) => {
  forEachSeed((site) => {
    const slow = STORES[store](site);
    slow.recordsPerSec = 25;
    site.sendAtRate(75, 30, tenantsOf(tenants));
    site.run(29);
    const { timeouts } = site;
    slow.recordsPerSec = 500;
    site.after(300, () => (slow.recordsPerSec = 25));
    site.run(20);
    expect(site.timeouts).toBe(timeouts);
  }, 10);
});

test('OPS-4: a steady peak on a small queue is refused before a post waits for 7 seconds', () => {
  const site = new LoadSimulation(1);
  site.queue('t0').recordsPerSec = 8;
  const send = () => site.send({ tenant: 't0', records: 1, timeoutMs: 7000 });
  for (let nth = 0; nth < 24 * 20; nth++) site.after((1000 * nth) / 24, send);
  expect(site.run(20)).toBeGreaterThan(0.75 * 8);
  expect(site.timeouts).toBe(0);
});

test('OPS-4: a load that is only a little too high is refused before senders leave', () => {
  forEachSeed((site) => {
    site.ids.recordsPerSec = 50;
    site.sendAtRate(57, 120, TEN);
    expect(site.run(120)).toBeGreaterThan(45);
    expect(site.timeouts).toBe(0);
  });
});

test('OPS-4: so is such a load on a small store that has just paused', () => {
  forEachSeed((site) => {
    site.ids.recordsPerSec = 10;
    pause(site, site.ids, 2000, 3000);
    site.sendAtRate(5, 10, TEN);
    site.run(10);
    site.sendAtRate(13, 60, TEN);
    expect(site.run(60)).toBeGreaterThan(0.75 * 10);
    expect(site.timeouts).toBe(0);
  }, MOST_SEEDS);
});

test.each([
  [24, 8, 0, 8],
  [24, 8, 3, 12],
  [2000, 1024, 0, 8],
  [2000, 1024, 3, 12],
])(
  'OPS-4: 90 %% of %i records a second in posts of %i, paused for %i s, is refused only to avoid a wait of %i s',
  (capacity, records, pauseSecs, waitSecs) => {
    const run = (seed: number, obeysRule: boolean) => {
      const site = new LoadSimulation(seed);
      site.obeysRule = obeysRule;
      site.ids.recordsPerSec = capacity;
      site.sendAtRate(0.9 * capacity, 35, TEN, records);
      pause(site, site.ids, 10_000, 1000 * pauseSecs);
      site.run(obeysRule ? 35 : 55);
      return site;
    };
    const seeds = Array.from({ length: MOST_SEEDS }, (_, nth) => nth + 1);
    const withRefusal = seeds.filter((seed) => run(seed, true).refused.length > 0);
    expect(withRefusal.filter((seed) => run(seed, false).slowestMs < 1000 * waitSecs)).toEqual([]);
  },
);

test('OPS-4: a store that stalls every other second still gets a peak refused', () => {
  forEachSeed((site) => {
    site.ids.recordsPerSec = 100;
    for (let nth = 0; nth < 35; nth++) pause(site, site.ids, 2000 * nth, 1500);
    const { during, after } = runPeak(site, 25, TEN);
    expect(Math.min(during, after)).toBeGreaterThan(0.75);
  }, 10);
});

test.each([
  [4, 10_000],
  [16, 1000],
  [64, 1000],
])('OPS-4: the line does not slow down %i senders of %i records when the store moves far away', (senders, records) => {
  const rateOf = (obeysRule: boolean) => {
    const site = new LoadSimulation(1);
    site.obeysRule = obeysRule;
    site.ids.recordsPerSec = 20_000;
    site.after(5000, () => (site.ids.latencyMs = 600));
    for (let nth = 0; nth < senders; nth++) site.after(nth, () => site.sendBackToBack(`t${nth % 4}`, records));
    return site.run(120);
  };
  expect(rateOf(true) / rateOf(false)).toBeGreaterThan(0.95);
});

test('OPS-4: beside a paused queue, other tenants take turns only until it has stayed behind for a second', () => {
  const time = new ManualTime();
  const load = new Load(time);
  const begun = new Map<string, PostProgress>();
  const enter = (tenant: string, name = tenant) => load.enter(tenant, 1, (progress) => begun.set(name, progress!));
  const finishAfter = (ms: number, name: string) => {
    time.advance(ms);
    begun.get(name)!.advance(1);
    begun.get(name)!.end();
  };
  const others = () => [...begun.keys()].filter((name) => !name.startsWith('paused'));
  enter('paused');
  finishAfter(500, 'paused');
  for (let nth = 0; nth < 20; nth++) enter('paused', `paused ${nth}`);
  time.advance(1500);
  for (const tenant of ['a', 'b', 'c', 'd', 'e']) enter(tenant);
  expect(others()).toEqual(['a']);
  finishAfter(500, 'a');
  expect(others()).toEqual(['a', 'b']);
  finishAfter(500, 'b');
  finishAfter(500, 'c');
  expect(others()).toEqual(['a', 'b', 'c', 'd', 'e']);
});

test('OPS-4: a tenant whose posts overtake all others does not hide that the store of ids is overloaded', () => {
  forEachSeed((site) => {
    site.ids.recordsPerSec = 25;
    for (let atMs = 0; atMs < 70_000; atMs += 20) site.after(atMs, () => site.sendQuick('without-ids'));
    const { during, after } = runPeak(site, 25, tenantsOf(200));
    expect(Math.min(during, after)).toBeGreaterThan(0.75);
  });
});

test('OPS-4: a burst during a short pause is not limited to the few posts that the pause has caught', () => {
  const site = new LoadSimulation(1);
  site.ids.latencyMs = 100;
  const send = () => site.send({ tenant: 't0', records: 1 });
  for (const atMs of [0, 1000, 1010]) site.after(atMs, send);
  pause(site, site.ids, 900, 1500);
  for (let nth = 0; nth < 500; nth++) site.after(2200, send);
  site.run(4);
  expect(site.accepted).toHaveLength(503);
});

test('OPS-4: when a store becomes slow, ingest keeps its new rate, and refuses nothing after it has recovered', () => {
  forEachSeed((site) => {
    site.sendAtRate(150, 60, TEN);
    site.run(10);
    site.ids.recordsPerSec = 50;
    expect(site.run(30)).toBeGreaterThan(0.75 * 50);
    site.ids.recordsPerSec = 100_000;
    site.run(1);
    const refused = site.refused.length;
    site.run(30);
    expect([site.refused.length, site.open]).toEqual([refused, 0]);
  });
});

test.each([0, 0.2, 500])("OPS-4: one tenant's slow queue gets no other refused, who send %d posts a second", (rate) => {
  forEachSeed((site) => {
    site.queue('slow').recordsPerSec = 5;
    if (rate > 0) site.sendAtRate(rate, 30, tenantsOf(50));
    site.sendBackToBack('importer', 1024);
    site.sendAtRate(15, 30, ['slow']);
    site.run(30);
    expect(new Set(site.refused.map(({ tenant }) => tenant))).toEqual(new Set(['slow']));
    expect(site.accepted.filter(({ tenant }) => tenant === 'slow').length).toBeGreaterThan(0.75 * 5 * 30);
  });
});

describe.each([50, 200])('OPS-4: with %i ms to the stores, the batches of other tenants are not refused', (ms) => {
  function expectOnlySlowRefused(arrange: (site: LoadSimulation) => void): void {
    forEachSeed((site) => {
      site.ids.latencyMs = ms;
      arrange(site);
      site.run(40);
      expect(site.refused.filter(({ tenant }) => tenant !== 'slow')).toEqual([]);
    }, 10);
  }

  test.each([
    [5, 1],
    [500, 1024],
  ])('beside an overloaded queue of %i records a second, with posts of %i', (capacity, records) => {
    expectOnlySlowRefused((site) => {
      site.queue('slow').recordsPerSec = capacity;
      site.sendAtRate(3 * capacity, 35, ['slow'], records);
      site.sendAtRate(2048, 35, TEN, 1024);
    });
  });

  test('if they begin while ingest refuses the batches of an overloaded queue', () => {
    expectOnlySlowRefused((site) => {
      site.queue('slow').recordsPerSec = 500;
      site.sendAtRate(1500, 40, ['slow'], 1024);
      for (const tenant of tenantsOf(5)) site.after(20_000, () => site.send({ tenant, records: 4096 }));
      site.after(20_000, () => site.sendAtRate(3 * 4096, 10, TEN, 4096));
    });
  });

  test.each([[['slow']], [tenantsOf(3)], [TEN]])('in an election for the queues of %j', (tenants) => {
    expectOnlySlowRefused((site) => {
      site.ids.recordsPerSec = 20_000;
      site.sendAtRate(10_000, 35, [...TEN, 'slow'], 1024);
      for (const [nth, tenant] of tenants.entries()) pause(site, site.queue(tenant), 10_000, 8000 - 400 * nth);
    });
  });
});

test('OPS-4: in a sudden peak, no publish to a small queue waits for the 5 seconds after which NATS gives up', () => {
  const site = new LoadSimulation(1);
  site.queue('t0').recordsPerSec = 8;
  for (let nth = 0; nth < 24 * 20; nth++) site.after((1000 * nth) / 24, () => site.send({ tenant: 't0', records: 1 }));
  site.run(20);
  expect(site.queue('t0').callsMax / 8).toBeLessThan(4);
});

test('OPS-4: too many large imports get no single event refused', () => {
  forEachSeed((site) => {
    site.ids.recordsPerSec = 2000;
    site.sendAtRate(100, 40, ['t0', 't1']);
    for (let nth = 0; nth < 6; nth++) site.after(2000 * nth, () => site.sendBackToBack('t0', 50_000));
    site.run(40);
    expect(new Set(site.refused.map(({ records }) => records))).toEqual(new Set([50_000]));
  });
});

describe('OPS-4: ingest refuses nothing of', () => {
  function expectNoRefusal(arrange: (site: LoadSimulation) => void, seeds = SEEDS): void {
    forEachSeed((site) => {
      arrange(site);
      site.run(40);
      expect(site.refused).toHaveLength(0);
      expect(site.accepted.length).toBeGreaterThan(0);
    }, seeds);
  }

  test.each([
    [0, 1],
    [0, 200],
    [2000, 1],
    [2000, 200],
  ])('500 posts within %i ms from %i tenants, which take 8 seconds, or of the posts around them', (ms, tenants) => {
    expectNoRefusal((site) => {
      site.ids.recordsPerSec = 60;
      site.sendAtRate(10, 40, TEN);
      for (const startMs of [5000, 20_000])
        for (let nth = 0; nth < 500; nth++)
          site.after(startMs + (nth * ms) / 500, () => site.send({ tenant: `t${nth % tenants}`, records: 1 }));
    });
  });

  test('500 posts of another tenant, behind which the posts of one tenant pile up', () => {
    expectNoRefusal((site) => {
      site.timeoutMs = 600_000;
      site.ids.recordsPerSec = 25;
      site.ids.latencyMs = 100;
      site.sendAtRate(20, 40, ['t0']);
      for (let nth = 0; nth < 500; nth++) site.after(5000 + 4 * nth, () => site.send({ tenant: 't1', records: 1 }));
    });
  });

  test('the batches behind 500 batches at once, which take turns and so end together', () => {
    expectNoRefusal((site) => {
      site.timeoutMs = 600_000;
      site.ids.recordsPerSec = 30_000;
      site.sendAtRate(15_000, 40, TEN, 4096);
      for (let nth = 0; nth < 500; nth++) site.after(5000, () => site.send({ tenant: `t${nth % 10}`, records: 4096 }));
    });
  });

  test('500 posts at a cold start that take 20 seconds, or of the tenants that wait behind them', () => {
    expectNoRefusal((site) => {
      site.ids.recordsPerSec = 25;
      site.sendAtRate(25 / 6, 40, TEN);
      pause(site, site.ids, 0, 2000);
      for (let nth = 0; nth < 500; nth++)
        site.after(4 * nth, () => site.send({ tenant: `t${nth % 200}`, records: 1, timeoutMs: 60_000 }));
    });
  });

  test.each([2000, 100])('a large import beside single events, on a store of %i records a second', (capacity) => {
    expectNoRefusal((site) => {
      site.ids.recordsPerSec = capacity;
      site.sendAtRate(capacity / 20, 40, ['t0', 't1']);
      site.sendBackToBack('t0', 50_000);
    });
  });

  test('single events beside an import whose first window already takes over five seconds', () => {
    expectNoRefusal((site) => {
      site.ids.recordsPerSec = 50;
      site.sendAtRate(2.5, 100, TEN);
      site.sendBackToBack('t0', 10_000);
      site.run(60);
    });
  });

  test.each([0, 10_000])(
    'many single events beside an import that begins after %i ms and takes seconds a window',
    (ms) => {
      expectNoRefusal((site) => {
        site.ids.recordsPerSec = 100;
        site.sendAtRate(30, 40, TEN);
        site.after(ms, () => site.sendBackToBack('t0', 15_000));
      });
    },
  );

  test.each([
    [1, 1024],
    [8, 1000],
    [64, 1000],
    [500, 1],
  ])('%i senders that post %i records back to back, however long each post takes', (senders, records) => {
    expectNoRefusal((site) => {
      site.ids.recordsPerSec = (senders * records) / 6;
      for (let nth = 0; nth < senders; nth++) site.after(nth, () => site.sendBackToBack(`t${nth % 4}`, records));
    });
  });

  test('a cold start, in which the first calls take two seconds and the next ones are slow', () => {
    expectNoRefusal((site) => {
      site.sendAtRate(100, 40, TEN);
      site.ids.recordsPerSec = 30;
      pause(site, site.ids, 0, 2000);
      site.after(3000, () => (site.ids.recordsPerSec = 200));
    });
  });

  test.each([5, 10, 20, 200])(
    'a load of 70 %% of %i records a second, while the store pauses for 3 seconds',
    (capacity) => {
      expectNoRefusal((site) => {
        site.ids.recordsPerSec = capacity;
        site.sendAtRate(0.7 * capacity, 40, TEN);
        pause(site, site.ids, 10_000, 3000);
      }, MANY_SEEDS);
    },
  );

  test.each([
    [70, 24, 8],
    [70, 2000, 1024],
    [90, 5, 1],
    [90, 10, 1],
  ])('%i %% of %i records a second in posts of %i, while the store pauses for 3 seconds', (percent, rate, records) => {
    expectNoRefusal((site) => {
      site.ids.recordsPerSec = rate;
      site.sendAtRate((percent / 100) * rate, 35, TEN, records);
      pause(site, site.ids, 10_000, 3000);
    }, MOST_SEEDS);
  });

  test.each([1, 3, 10])('an election of 8 seconds for %i of 10 queues', (queues) => {
    expectNoRefusal((site) => {
      site.sendAtRate(200, 40, TEN);
      for (const [nth, tenant] of tenantsOf(queues).entries()) {
        site.queue(tenant).recordsPerSec = 200;
        pause(site, site.queue(tenant), 10_000, 8000 - 400 * nth);
      }
    });
  });

  test.each([1200, 2000, 3000])('a store that suddenly takes %i ms for each call, but has capacity', (latencyMs) => {
    expectNoRefusal((site) => {
      site.sendAtRate(50, 40, TEN);
      site.after(10_000, () => (site.ids.latencyMs = latencyMs));
      site.after(25_000, () => site.sendAtRate(100, 15, TEN));
    });
  });

  test('a rising load on a store that is far away, but has capacity', () => {
    expectNoRefusal((site) => {
      site.ids.latencyMs = 3000;
      for (let step = 0; step < 8; step++) site.after(5000 * step, () => site.sendAtRate(10, 40, TEN));
    });
  });
});

test('OPS-4: a post that is larger than its estimate still occupies the stores', () => {
  const time = new ManualTime();
  const load = new Load(time);
  const begun: PostProgress[] = [];
  const enter = () => load.enter('t0', 512, (progress) => begun.push(progress!));
  enter();
  for (let nth = 0; nth < 4; nth++) {
    time.advance(1000);
    begun[0]!.advance(256);
  }
  for (let nth = 0; nth < 5; nth++) enter();
  // Two windows fit, and the first post has one of them.
  expect(begun).toHaveLength(2);
});

test('OPS-4: a window that responds after its post has thrown leaves no work behind', () => {
  const time = new ManualTime();
  const load = new Load(time);
  const begun: PostProgress[] = [];
  const enter = (records: number) => load.enter('t0', records, (progress) => begun.push(progress!));
  enter(1024);
  begun[0]!.end();
  begun[0]!.advance(256);
  time.advance(60_000);
  // Work that was left behind would keep the next post out of stores whose speed is not known.
  enter(1024);
  expect(begun).toHaveLength(2);
});

test.each([
  [200, 1800],
  [600, 3000],
])(
  'OPS-4: after a cold start, %i posts a second do not wait for the limit if the store is only far away',
  (rate, ms) => {
    forEachSeed((site) => {
      site.ids.latencyMs = 1400;
      site.sendAtRate(rate, 20, TEN);
      site.run(20);
      expect(site.slowestMs).toBeLessThan(ms);
    });
  },
);
