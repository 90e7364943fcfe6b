// The test runs the embedded stores on a loop device over a temporary file. It kills the services under load and
// continues on a copy of that file, which lacks everything that was only in the page cache. The totals must then equal
// the acknowledged events, both with an archiving rule and just after a rule has deleted ops. A control replaces
// `fsync` with a function that does nothing, and must lose events.
//
// The test needs root and a C compiler. It does not cover a disk that tears or reorders writes.
import { spawnSync } from 'node:child_process';
import path from 'node:path';
import { until } from '@tidemark/kernel/testing';
import { skipped } from '@tidemark/tools-services/testing';
import { buildServices } from '../testing/service-process.ts';
import { LoopDisk } from './loop-disk.ts';
import { eventOf, MeteredSite, range, usageOf } from './metered-site.ts';

const CUTS = 3;
const REQUESTS_BEFORE_CUT = 15;
const REQUESTS_MAX = 5000;
const NO_FSYNC = 'int fsync(int fd) { return 0; } int fdatasync(int fd) { return 0; }';

/** Posts numbered events to one table. It never resends an acknowledged one, so a loss stays visible in the total. */
class Sender {
  readonly table: string;
  readonly #site: MeteredSite;
  readonly #batchSize: number;
  /** The events below this number are acknowledged. */
  acknowledged = 0;
  requests = 0;

  constructor(site: MeteredSite, table: string, batchSize: number, members: object = {}) {
    this.table = table;
    this.#site = site;
    this.#batchSize = batchSize;
    site.define(table, members);
  }

  async run(signal: AbortSignal): Promise<void> {
    for (this.requests = 0; !signal.aborted && this.requests < REQUESTS_MAX; this.requests++) {
      const result = await this.#site
        .fetch('ingest', `/v1/ingest?table=${this.table}`, { body: this.#nextBatch().map(eventOf) })
        .then((response) => response.json() as Promise<{ failed?: number }>)
        .catch(() => null);
      if (result?.failed === 0) this.acknowledged += this.#batchSize;
    }
  }

  /** Repeats the request that the cut has left without a response. */
  async retry(): Promise<void> {
    await this.#site.send(this.#nextBatch(), this.table);
    this.acknowledged += this.#batchSize;
  }

  #nextBatch(): number[] {
    return range(this.acknowledged, this.acknowledged + this.#batchSize);
  }
}

jest.setTimeout(600_000);
beforeAll(buildServices);

testOnDisk('RLY-6: power cuts under load lose no acknowledged event, and count none twice', async (site, disk) => {
  const senders = [
    new Sender(site, 'packed', 100, { documents: false }),
    new Sender(site, 'singles', 1),
    new Sender(site, 'split', 60, { partitions: 3 }),
    new Sender(site, 'expiring', 20, { retention: '24h' }),
  ];
  site.set({ TIDEMARK_ARCHIVE: `file://${disk.mountPoint}/archive` });
  site.setRule({ streams: ['*'], age: '1s' });
  await site.start();
  for (let cut = 1; cut <= CUTS; cut++) {
    if (cut === CUTS) await site.untilCut('packed', 1);
    await cutUnderLoad(site, disk, senders);
    await expectExactTotals(site, senders);
  }
  await site.tidemark('log', 'verify', '--views');
});

testOnDisk('LIF-4: a power cut keeps the totals of ops that a rule has just deleted', async (site, disk) => {
  const sender = new Sender(site, 'calls', 20, { documents: false });
  site.define('early');
  site.setRule({ streams: ['*'], age: '1s', then: 'delete' });
  await site.start();
  // Nothing is deleted in the first minute, and by then the kernel has written the views unasked.
  await site.send(range(0, 100), 'early');
  await site.untilCut('early', 1);
  disk.sync();
  await site.send(range(0, 1000));
  sender.acknowledged = 1000;
  await site.untilCut('calls', 900);
  await cutUnderLoad(site, disk, [sender]);
  await expectExactTotals(site, [sender]);
});

testOnDisk('control: without fsync, a power cut loses acknowledged events', async (site, disk) => {
  const library = path.join(site.folder, 'no-fsync.so');
  const compiled = spawnSync('cc', ['-shared', '-fPIC', '-xc', '-o', library, '-'], { input: NO_FSYNC });
  if (compiled.status !== 0) return skipped('the control of the power cut', 'no C compiler to replace fsync with');
  const sender = new Sender(site, 'calls', 20);
  site.set({ LD_PRELOAD: library });
  await site.start();
  disk.sync();
  await cutUnderLoad(site, disk, [sender]);
  expect((await site.usage()).count).toBeLessThan(sender.acknowledged);
});

function testOnDisk(title: string, run: (site: MeteredSite, disk: LoopDisk) => Promise<void>): void {
  test(title, async () => {
    const disk = LoopDisk.create();
    if (typeof disk === 'string') return skipped(title, disk);
    try {
      await using site = new MeteredSite(path.join(disk.mountPoint, 'data'));
      await run(site, disk);
    } finally {
      disk.remove();
    }
  });
}

async function cutUnderLoad(site: MeteredSite, disk: LoopDisk, senders: readonly Sender[]): Promise<void> {
  const stop = new AbortController();
  const load = Promise.all(senders.map((sender) => sender.run(stop.signal)));
  await until(() => senders.every(({ requests }) => requests >= REQUESTS_BEFORE_CUT));
  stop.abort();
  await site.crash();
  await load;
  await disk.cutPower();
  await site.start();
  for (const sender of senders) await sender.retry();
}

async function expectExactTotals(site: MeteredSite, senders: readonly Sender[]): Promise<void> {
  for (const { table, acknowledged } of senders)
    expect({ table, ...(await site.usage(table)) }).toEqual({ table, ...usageOf(range(0, acknowledged)) });
}
