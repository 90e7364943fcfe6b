import { setImmediate } from 'node:timers/promises';
import type { Deduplicator } from '@tidemark/dedupe';
import { Fault } from '@tidemark/kernel';
import { LoadSimulation, type SimulatedStore } from './testing/load-simulation.ts';
import { IngestWorld, NDJSON, ndjson } from './testing/world.ts';

const SEEDS = 3;
/** Chance matters most where posts are few, and those runs are cheap. */
const MANY_SEEDS = 30;
/** For what happens in one of a hundred runs. */
const MOST_SEEDS = 150;

const tenantsOf = (count: number): string[] => Array.from({ length: count }, (_, nth) => `t${nth}`);
const TEN = tenantsOf(10);

const STORES = {
  ids: (site: LoadSimulation): SimulatedStore => site.ids,
  queue: (site: LoadSimulation): SimulatedStore => site.queue('t0'),
};

function forEachSeed(check: (site: LoadSimulation) => void, seeds = SEEDS): void {
  for (let seed = 1; seed <= seeds; seed++) check(new LoadSimulation(seed));
}

function pause(site: LoadSimulation, store: SimulatedStore, fromMs: number, ms: number): void {
  site.after(fromMs, () => (store.isPaused = true));
  site.after(fromMs + ms, () => (store.isPaused = false));
}

/** Half of the capacity, 20 seconds at three times the capacity, and half of it again. Returns shares of it. */
function runPeak(site: LoadSimulation, capacity: number, tenants: readonly string[], records = 1) {
  const runAt = (share: number, secs: number) => {
    site.sendAtRate(share * capacity, secs, tenants, records);
    return site.run(secs) / capacity;
  };
  runAt(0.5, 10);
  return { during: runAt(3, 20), after: runAt(0.5, 40) };
}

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
  ] as const)(
    'of few posts, with %s of %i records a second, %i tenants and posts of %i',
    (store, capacity, tenants, records) => {
      forEachSeed((site) => {
        STORES[store](site).recordsPerSec = capacity;
        const { during, after } = runPeak(site, capacity, tenantsOf(tenants), records);
        expect(Math.min(during, after)).toBeGreaterThan(0.75);
      }, MANY_SEEDS);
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

test.each([0, 3000])(
  'OPS-4: three batches a second at 90 %% load rarely get a refusal, with a pause of %i ms',
  (ms) => {
    let runsWithRefusal = 0;
    forEachSeed((site) => {
      site.ids.recordsPerSec = 24;
      site.sendAtRate(0.9 * 24, 35, TEN, 8);
      pause(site, site.ids, 10_000, ms);
      site.run(35);
      if (site.refused.length > 0) runsWithRefusal++;
    }, MOST_SEEDS);
    expect(runsWithRefusal / MOST_SEEDS).toBeLessThan(0.1);
  },
);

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

  test.each([2000, 100])('a large import beside single events, on a store of %i records a second', (capacity) => {
    expectNoRefusal((site) => {
      site.ids.recordsPerSec = capacity;
      site.sendAtRate(capacity / 20, 40, ['t0', 't1']);
      site.sendBackToBack('t0', 50_000);
    });
  });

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

  test('a load of 70 % of three batches a second, while the store pauses for 3 seconds', () => {
    expectNoRefusal((site) => {
      site.ids.recordsPerSec = 24;
      site.sendAtRate(0.7 * 24, 40, TEN, 8);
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

  test('a rising load on a store that is far away, but has capacity', () => {
    expectNoRefusal((site) => {
      site.ids.latencyMs = 3000;
      for (let step = 0; step < 8; step++) site.after(5000 * step, () => site.sendAtRate(10, 40, TEN));
    });
  });
});

describe('OPS-4: the service', () => {
  const POSTS = 24;

  /** Every half second three posts arrive, and the store of ids ends `reserves` of its calls. Returns the refusals. */
  async function overload(records: number, reserves: number, failure?: Fault) {
    const waiting: (() => void)[] = [];
    const reserve: Deduplicator['reserve'] = async (keys) => {
      await new Promise<void>((resolve) => waiting.push(resolve));
      if (failure !== undefined) throw failure;
      return keys.map((key) => ({ status: 'duplicate', key, occurrence: 0 }));
    };
    const world = new IngestWorld({
      deduplicator: { reserve, commit: async () => {}, release: async () => {} },
    });
    const refuses = () => ({
      small: world.service.load.refuses('0', false),
      large: world.service.load.refuses('0', true),
    });
    let ended = 0;
    const step = async (calls: number) => {
      await setImmediate();
      world.time.advance(500);
      for (const resume of waiting.splice(0, calls)) resume();
      await setImmediate();
    };
    for (let nth = 0; nth < POSTS; nth++) {
      void world.post(ndjson(records), NDJSON).then(() => ended++);
      if (nth % 3 === 2) await step(reserves);
    }
    const atPeak = refuses();
    while (ended < POSTS) await step(Infinity);
    return { atPeak, afterwards: refuses() };
  }

  const NONE = { small: false, large: false };

  test('counts its posts until they have ended', async () => {
    expect(await overload(1, 1)).toEqual({ atPeak: { small: true, large: true }, afterwards: NONE });
  });

  test('counts the windows of a large post that are not open yet', async () => {
    expect(await overload(1024, 6)).toEqual({ atPeak: { small: false, large: true }, afterwards: NONE });
  });

  test('does not take the failures of a store for its speed', async () => {
    expect(await overload(1, 1, new Fault('unavailable', 'no response'))).toEqual({ atPeak: NONE, afterwards: NONE });
  });
});
