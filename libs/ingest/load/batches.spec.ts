/** Posts that take seconds each. Only a few of them fit into the time for which a sender waits. */
import { SeededRandom } from '@tidemark/kernel/testing';
import { STORES, TEN, forEachSeed, pause, runPeak, shareKept, tenantsOf } from '../testing/load-cases.ts';
import { LoadSimulation, PATIENT_MS } from '../testing/load-simulation.ts';

type Chance = Pick<LoadSimulation, 'random'>;

const LATENCIES = {
  none: () => 0,
  '50 ms': () => 50,
  '100 ms': () => 100,
  '200 ms': () => 200,
  '300 ms': () => 300,
  /** 80 ms on average. */
  varying: ({ random }: Chance) => 20 - 60 * Math.log(1 - random.fraction()),
  stalling: ({ random }: Chance) => (random.fraction() < 0.05 ? 800 : 10),
};

function setIds(site: LoadSimulation, recordsPerSec: number, latency: keyof typeof LATENCIES): void {
  site.ids.recordsPerSec = recordsPerSec;
  site.ids.extraMs = () => LATENCIES[latency](site);
}

describe('OPS-4: ingest keeps three quarters of its rate during and after a peak', () => {
  test.each(['ids', 'queue'] as const)('of posts that occupy the %s for two seconds with one window', (store) => {
    forEachSeed((site) => {
      STORES[store](site).recordsPerSec = 50;
      const { during, after } = runPeak(site, 50, store === 'ids' ? TEN : ['t0'], 100);
      expect(Math.min(during, after)).toBeGreaterThanOrEqual(0.75);
    }, 50);
  });

  test.each([
    [1, 0.5],
    [8, 5],
  ])('of posts of %i records on a store that serves %d a second, in nearly every peak', (records, capacity) => {
    const shares: number[] = [];
    forEachSeed((site) => {
      setIds(site, capacity, '100 ms');
      runPeak(site, capacity, TEN, records);
      shares.push(shareKept(site, capacity));
    }, 50);
    // The peak has so few posts that chance can leave it short of them.
    expect(shares.filter((share) => share < 0.75).length).toBeLessThanOrEqual(2);
  });

  test.each([
    [257, 500, 'none'],
    [520, 500, '50 ms'],
    [1024, 500, '300 ms'],
    [1024, 2000, 'stalling'],
    [4096, 2000, '200 ms'],
    [4096, 2000, 'varying'],
    [10_000, 5000, '50 ms'],
    [10_000, 5000, '100 ms'],
    [10_000, 20_000, 'stalling'],
    [50_000, 50_000, 'none'],
  ] as const)('of posts of %i records, at %i a second and with latency: %s', (records, capacity, latency) => {
    for (const tenants of [1, 2, 10])
      forEachSeed((site) => {
        setIds(site, capacity, latency);
        runPeak(site, capacity, tenantsOf(tenants), records);
        expect(shareKept(site, capacity)).toBeGreaterThanOrEqual(0.75);
      }, 10);
  });

  test.each([[[100, 1000, 4000]], [[200, 800, 1500, 3000, 6000]], [[1024, 10_000]]])(
    'of posts of %j records, each size with the same share',
    (sizes) => {
      forEachSeed((site) => {
        setIds(site, 5000, '50 ms');
        for (const [share, secs] of [
          [0.5, 10],
          [3, 20],
          [0.5, 40],
        ] as const) {
          for (const records of sizes) site.sendAtRate((share * 5000) / sizes.length, secs, TEN, records);
          site.run(secs);
        }
        expect(shareKept(site, 5000)).toBeGreaterThanOrEqual(0.75);
      }, 10);
    },
  );
});

describe.each([1, 2, 10])('OPS-4: under a lasting overload by %i tenants, ingest regains its rate', (count) => {
  const tenants = tenantsOf(count);

  test.each([2000, 8000])('if its first call has taken %i ms', (ms) => {
    forEachSeed((site) => {
      setIds(site, 2000, '50 ms');
      pause(site, site.ids, 0, ms);
      site.sendAtRate(6000, 60, tenants, 1024);
      site.run(20);
      expect(site.run(40)).toBeGreaterThan(0.75 * 2000);
    });
  });

  test('if a peak of small posts has made the first batches slow', () => {
    forEachSeed((site) => {
      setIds(site, 5000, '50 ms');
      site.sendAtRate(10_000, 15, tenants, 200);
      site.sendAtRate(1500, 30, tenants, 10_000);
      site.run(30);
      site.sendAtRate(15_000, 70, tenants, 10_000);
      site.run(20);
      expect(site.run(50)).toBeGreaterThan(0.75 * 5000);
    });
  });

  test('if the store took six seconds for each post, and has come closer', () => {
    const site = new LoadSimulation(3);
    site.ids.recordsPerSec = 200;
    site.ids.latencyMs = 6000;
    site.after(40_000, () => (site.ids.latencyMs = 10));
    site.sendAtRate(300, 90, tenants);
    site.run(39);
    expect(site.refused.length).toBeGreaterThan(0);
    site.run(31);
    expect(site.run(20)).toBeGreaterThan(0.75 * 200);
  });

  test('if the store was so far away that no batch was on time, and has come closer', () => {
    forEachSeed((site) => {
      site.ids.recordsPerSec = 2000;
      site.ids.latencyMs = 800;
      site.after(40_000, () => (site.ids.latencyMs = 10));
      site.sendAtRate(3000, 140, tenants, 4096);
      site.run(100);
      expect(site.run(40)).toBeGreaterThan(0.75 * 2000);
    });
  });
});

describe.each(['50 ms', 'varying'] as const)('OPS-4: imports of over ten seconds, with latency: %s,', (latency) => {
  test('are not refused below the capacity', () => {
    forEachSeed((site) => {
      site.timeoutMs = PATIENT_MS;
      setIds(site, 20_000, latency);
      site.sendAtRate(8000, 120, TEN, 50_000);
      site.run(120);
      expect(site.refused).toEqual([]);
    }, 10);
  });

  test('keep the stores busy beyond it', () => {
    forEachSeed((site) => {
      site.timeoutMs = PATIENT_MS;
      setIds(site, 20_000, latency);
      site.sendAtRate(60_000, 90, TEN, 50_000);
      site.run(130);
      expect(site.usefulRate(10, 90)).toBeGreaterThan(0.75 * 20_000);
      expect(site.refused.length).toBeGreaterThan(0);
    });
  });
});

describe('OPS-4: ingest refuses no batch that takes 8 seconds on idle stores', () => {
  test.each([1, 3, 10])('in an election for %i of 10 queues, if senders wait for it', (queues) => {
    forEachSeed((site) => {
      site.timeoutMs = PATIENT_MS;
      setIds(site, 20_000, '200 ms');
      site.sendAtRate(10_000, 35, TEN, 10_000);
      for (const [nth, tenant] of tenantsOf(queues).entries())
        pause(site, site.queue(tenant), 10_000, 8000 - 400 * nth);
      site.run(40);
      expect(site.refused).toEqual([]);
    }, 10);
  });

  test.each([
    [5, 1],
    [500, 1024],
    [5000, 10_000],
  ])('beside an overloaded queue of %i records a second, with posts of %i', (capacity, records) => {
    forEachSeed((site) => {
      site.ids.latencyMs = 200;
      site.queue('slow').recordsPerSec = capacity;
      site.sendAtRate(3 * capacity, 35, ['slow'], records);
      site.sendAtRate(10_000, 35, TEN, 10_000);
      site.run(40);
      expect(site.refused.filter(({ tenant }) => tenant !== 'slow')).toEqual([]);
    }, 10);
  });
});

test.each([
  ['varying', 2],
  ['stalling', 22],
] as const)('OPS-4: with a %s latency, a low rate after a pause is not taken for the capacity', (latency, seed) => {
  const site = new LoadSimulation(seed);
  const random = new SeededRandom(seed + 999);
  site.timeoutMs = PATIENT_MS;
  site.ids.recordsPerSec = 20_000;
  site.ids.extraMs = () => LATENCIES[latency]({ random });
  site.sendAtRate(14_000, 35, TEN, 10_000);
  pause(site, site.ids, 10_000, 3000);
  site.run(40);
  expect(site.refused).toEqual([]);
});

test.each([10_000, 50_000])('OPS-4: an import of %i records gets no slow batch refused', (records) => {
  forEachSeed((site) => {
    setIds(site, 2000, '100 ms');
    site.sendAtRate(500, 40, ['t0', 't1'], 4096);
    site.after(3000, () => site.sendBackToBack('t0', records));
    site.run(40);
    expect(site.refused).toEqual([]);
  }, 10);
});

test('OPS-4: a burst of batches begins at once on a store that is far away', () => {
  forEachSeed((site) => {
    site.ids.latencyMs = 1500;
    for (let nth = 0; nth < 40; nth++) site.after(10 * nth, () => site.send({ tenant: TEN[nth % 10]!, records: 1000 }));
    site.run(10);
    expect(site.accepted).toHaveLength(40);
    expect(site.timeouts).toBe(0);
  });
});
