/** Random stores under 10 to 90 % of their capacity, with senders that never retry. None of them may be refused. */
import { SeededRandom } from '@tidemark/kernel/testing';
import { pause, tenantsOf } from '../testing/load-cases.ts';
import { LoadSimulation, PATIENT_MS } from '../testing/load-simulation.ts';
import { type RandomPost, drawLatency, drawPost, pick, sendEvenly } from '../testing/random-loads.ts';

const RUNS = 1000;
const SECS = 60;

interface Run extends RandomPost {
  readonly site: LoadSimulation;
  readonly random: SeededRandom;
  readonly tenants: readonly string[];
  /** The records a second that the steady load leaves. */
  readonly spare: number;
  readonly atMs: number;
}

/** Posts that take from 10 ms to 5 seconds on idle stores. */
const anyPost = (random: SeededRandom) => drawPost(random, 10, pick(random, [50, 500, 5000]));
const singleEvent = (random: SeededRandom) => ({
  records: 1,
  latencyMs: pick(random, [0, 300 * random.fraction()]),
  capacity: 20 * 15 ** random.fraction(),
});

const CASES: [string, (random: SeededRandom) => RandomPost, (run: Run) => void][] = [
  ['a pause of three seconds', anyPost, ({ site, atMs }) => pause(site, site.ids, atMs, 3000)],
  ['a cold start', anyPost, ({ site, random }) => pause(site, site.ids, 0, 3000 * random.fraction())],
  [
    'an election',
    anyPost,
    ({ site, random, tenants, atMs }) => {
      for (const tenant of tenants.slice(0, Math.ceil(pick(random, [1 / 3, 1]) * tenants.length)))
        pause(site, site.queue(tenant), atMs, 4000 + 4000 * random.fraction());
    },
  ],
  [
    '500 posts at once',
    anyPost,
    ({ site, random, tenants, records, atMs }) => {
      const spreadMs = pick(random, [0, 1000, 2000]);
      const senders = pick(random, [tenants, ['other']]);
      for (let nth = 0; nth < 500; nth++)
        site.after(atMs + (nth * spreadMs) / 500, () => site.send({ tenant: pick(random, senders), records }));
    },
  ],
  [
    'an import beside single events',
    singleEvent,
    ({ site, random, atMs }) => {
      const records = pick(random, [1024, 2000, 10_000, 100_000]);
      for (let left = pick(random, [1, 1, 2, 3]); left > 0; left--)
        site.after(atMs, () => site.sendBackToBack('t0', records));
    },
  ],
  [
    "the tenants beside another's slow queue",
    anyPost,
    ({ site, random, records, spare, atMs }) => {
      const slowRecords = pick(random, [1, records]);
      const recordsPerSec = Math.min(spare / 4, 30 * slowRecords * random.fraction());
      site.after(atMs, () => (site.queue('slow').recordsPerSec = recordsPerSec));
      sendEvenly(
        site,
        (1000 * slowRecords) / (3 * recordsPerSec),
        SECS,
        () => ({ tenant: 'slow', records: slowRecords }),
        random,
      );
    },
  ],
];

test.each(CASES)('OPS-4: ingest refuses nothing of %s', (_, draw, arrange) => {
  const refusedSeeds = [];
  for (let seed = 1; seed <= RUNS; seed++) {
    const random = new SeededRandom(seed);
    const post = draw(random);
    const { records, capacity } = post;
    const tenants = tenantsOf(pick(random, [1, 2, 10, 200]));
    const rate = capacity * (0.1 + 0.8 * random.fraction());
    const site = new LoadSimulation(seed);
    site.timeoutMs = PATIENT_MS;
    site.ids.recordsPerSec = capacity;
    site.ids.extraMs = drawLatency(random, post.latencyMs);
    sendEvenly(site, (1000 * records) / rate, SECS, () => ({ tenant: pick(random, tenants), records }), random);
    arrange({ ...post, site, random, tenants, spare: capacity - rate, atMs: 2000 + 10_000 * random.fraction() });
    site.run(SECS);
    if (site.refused.some(({ tenant }) => tenant !== 'slow')) refusedSeeds.push(seed);
  }
  expect(refusedSeeds).toEqual([]);
});
