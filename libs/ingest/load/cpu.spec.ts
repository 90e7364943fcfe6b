import { CpuSimulation, capacityFor } from '../testing/cpu-simulation.ts';
import { PATIENT_MS } from '../testing/load-simulation.ts';

/** Returns the share of the capacity that was accepted. */
async function runAt(site: CpuSimulation, share: number, secs: number, records: number): Promise<number> {
  site.sendAtRate(share, secs, { records });
  return (await site.run(secs)) / capacityFor(records);
}

describe('OPS-4: if its own CPU is the limit, ingest', () => {
  test.each([200, 256, 300, 1000])(
    'refuses a peak of posts of %i records early, and keeps its rate',
    async (records) => {
      const site = new CpuSimulation();
      await runAt(site, 0.5, 4, records);
      const shares = [await runAt(site, 3, 30, records), await runAt(site, 0.5, 30, records)];
      expect(Math.min(...shares)).toBeGreaterThanOrEqual(0.75);
      expect(site.timeouts).toBe(0);
      expect([Math.min(...site.refusalsMs), Math.max(...site.refusalsMs)]).toEqual([1000, 30_000]);
    },
  );

  test('refuses what it can afford of a flood of smaller posts, warns, and keeps its rate', async () => {
    const site = new CpuSimulation();
    site.keepsConnections = true;
    await runAt(site, 0.5, 4, 50);
    // This CPU is so slow that the first 600 connections, which may be a burst, take it four seconds.
    await runAt(site, 3, 6, 50);
    const shares = [await runAt(site, 3, 20, 50), await runAt(site, 0.5, 10, 50)];
    expect(Math.min(...shares)).toBeGreaterThanOrEqual(0.75);
    expect(site.refusalsMs.length).toBeGreaterThan(500);
    expect(site.hasWarned).toBe(true);
  });

  test('does not end up working only for senders that have left, if each post has its own connection', async () => {
    const site = new CpuSimulation();
    await runAt(site, 0.5, 4, 100);
    await runAt(site, 3, 20, 100);
    expect(await runAt(site, 0.5, 30, 100)).toBeGreaterThanOrEqual(0.75);
  });

  test('accepts the connections of 300 senders that wait for each response, and refuses none', async () => {
    const site = new CpuSimulation();
    site.keepsConnections = true;
    const served = new Set<number>();
    const send = (sender: number) =>
      site.send({ records: 20, onAccepted: () => served.add(sender) && send(sender), timeoutMs: PATIENT_MS });
    for (let sender = 0; sender < 300; sender++) send(sender);
    await site.run(10);
    expect([served.size, site.refusalsMs, site.hasWarned]).toEqual([300, [], false]);
  });

  test('refuses a peak that begins at a cold start', async () => {
    const site = new CpuSimulation();
    await runAt(site, 3, 15, 300);
    expect(site.refusalsMs).not.toEqual([]);
    expect(site.timeouts).toBe(0);
  });

  test.each([
    [50, 1000],
    [500, 100],
    [2000, 1],
  ])('refuses nothing of a burst of %i posts of %i records', async (posts, records) => {
    const site = new CpuSimulation();
    for (let nth = 0; nth < posts; nth++) site.send({ records, timeoutMs: PATIENT_MS });
    // The kernel retries a connection after 1, 3, 7, 15 and 31 seconds.
    await site.run(35);
    expect([site.acceptedRecords, site.refusalsMs]).toEqual([posts * records, []]);
  });

  test('refuses none of the single events that need 90 % of it, from a cold start and beside an import', async () => {
    const site = new CpuSimulation();
    site.keepsConnections = true;
    site.sendAtRate(0.9, 25, { records: 1 });
    await site.run(3);
    site.send({ records: 50_000, timeoutMs: PATIENT_MS });
    expect(await site.run(22)).toBeGreaterThan(0.85 * capacityFor(1));
    expect([site.timeouts, site.refusalsMs, site.hasWarned]).toEqual([0, [], false]);
  });

  test('refuses none of the single events that need 83 % of it, after a pause of three seconds', async () => {
    const site = new CpuSimulation();
    site.keepsConnections = true;
    site.sendAtRate(0.83, 50, { records: 1, timeoutMs: PATIENT_MS });
    await site.run(3);
    site.pause(3000);
    expect(await site.run(47)).toBeGreaterThan(0.75 * capacityFor(1));
    expect(site.refusalsMs).toEqual([]);
  });

  test('refuses no sender that waits for each response, and no single event beside them', async () => {
    const site = new CpuSimulation();
    const sendBatch = () => site.send({ records: 1000, timeoutMs: PATIENT_MS, onAccepted: sendBatch });
    for (let nth = 0; nth < 32; nth++) sendBatch();
    site.sendAtRate(0.03, 30, { records: 1 });
    expect(await site.run(30)).toBeGreaterThan(0.75 * capacityFor(1000));
    expect([site.timeouts, site.refusalsMs]).toEqual([0, []]);
  });
});
