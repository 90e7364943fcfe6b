import { CPU_CAPACITY, CpuSimulation } from '../testing/cpu-simulation.ts';
import { PATIENT_MS } from '../testing/load-simulation.ts';

describe('OPS-4: if its own CPU is the limit, ingest', () => {
  test.each([300, 1000])('refuses a peak of posts of %i records early, and keeps its rate', async (records) => {
    const site = new CpuSimulation();
    const runAt = async (share: number, secs: number) => {
      site.sendAtRate(share * CPU_CAPACITY, secs, records);
      return (await site.run(secs)) / CPU_CAPACITY;
    };
    await runAt(0.5, 4);
    const shares = [await runAt(3, 30), await runAt(0.5, 30)];
    expect(Math.min(...shares)).toBeGreaterThanOrEqual(0.75);
    expect(site.timeouts).toBe(0);
    expect([Math.min(...site.refusalsMs), Math.max(...site.refusalsMs)]).toEqual([1000, 30_000]);
  });

  test('refuses a peak that begins at a cold start', async () => {
    const site = new CpuSimulation();
    site.sendAtRate(3 * CPU_CAPACITY, 15, 300);
    await site.run(15);
    expect(site.refusalsMs).not.toEqual([]);
    expect(site.timeouts).toBe(0);
  });

  test('leaves smaller posts alone, because their refusals would cost more than a quarter of its rate', async () => {
    const site = new CpuSimulation();
    site.sendAtRate(3 * CPU_CAPACITY, 10, 100);
    expect(await site.run(10)).toBeGreaterThan(0.75 * CPU_CAPACITY);
    expect(site.refusalsMs).toEqual([]);
  });

  test('refuses nothing of a burst of batches that takes 20 seconds', async () => {
    const site = new CpuSimulation();
    for (let nth = 0; nth < 50; nth++) site.send({ records: 1000, timeoutMs: PATIENT_MS });
    await site.run(22);
    expect([site.acceptedRecords, site.refusalsMs]).toEqual([50_000, []]);
  });

  test('refuses no sender that waits for each response, and no single event beside them', async () => {
    const site = new CpuSimulation();
    const sendBatch = () => site.send({ records: 1000, timeoutMs: PATIENT_MS, onAccepted: sendBatch });
    for (let nth = 0; nth < 32; nth++) sendBatch();
    site.sendAtRate(10, 30, 1);
    expect(await site.run(30)).toBeGreaterThan(0.75 * CPU_CAPACITY);
    expect([site.timeouts, site.refusalsMs]).toEqual([0, []]);
  });
});
