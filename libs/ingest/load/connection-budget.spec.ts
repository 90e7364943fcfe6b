import { ManualCpu } from '../testing/manual-cpu.ts';

/** Returns how many connections are accepted before the next round, if the kernel has no end of them. */
async function acceptRound(loop: ManualCpu, msPerCall = 0, isCheap = false): Promise<number> {
  const round = { hasEnded: false, connections: 0 };
  void loop.cpu.connections.acceptWaiting(0, isCheap).then(() => (round.hasEnded = true));
  for (; !round.hasEnded; round.connections += 2) await loop.step(msPerCall, 2);
  return round.connections;
}

test('OPS-4: a burst of connections is accepted at once, however long ingest was idle, but no more', async () => {
  const loop = new ManualCpu();
  loop.counters.idleMs = 60_000;
  expect([await acceptRound(loop), await acceptRound(loop)]).toEqual([602, 2]);
});

test('OPS-4: cheap posts wait for new connections only after 256 of them without a break', async () => {
  const loop = new ManualCpu();
  const acceptCheapRounds = async (rounds: number) => {
    const counts = new Set<number>();
    for (let nth = 0; nth < rounds; nth++) counts.add(await acceptRound(loop, 0, true));
    return [...counts];
  };
  expect(await acceptCheapRounds(100)).toEqual([2]);
  loop.time.advance(2000);
  expect(await acceptCheapRounds(128)).toEqual([2]);
  expect(await acceptCheapRounds(1)).toEqual([144]);
});

test('OPS-4: CPU time, idle time and served connections pay for new ones, and the clock does not', async () => {
  const loop = new ManualCpu();
  await acceptRound(loop);
  loop.counters.cpuMs += 500;
  expect(await acceptRound(loop)).toBe(100);
  loop.counters.idleMs += 70;
  expect(await acceptRound(loop)).toBe(100);
  for (let nth = 0; nth < 100; nth++) loop.cpu.connections.refund();
  expect(await acceptRound(loop)).toBe(100);
  loop.time.advance(500);
  expect(await acceptRound(loop)).toBe(2);
});

test('OPS-4: a flood begins when connections have waited for four seconds, and ends when none does', async () => {
  const loop = new ManualCpu();
  const { connections } = loop.cpu;
  await acceptRound(loop);
  await acceptRound(loop, 3999);
  expect([connections.isFlooded, connections.floodedAtMs]).toEqual([false, -Infinity]);
  await acceptRound(loop, 1);
  expect(connections.isFlooded).toBe(true);

  // One connection in three turns shows that the kernel had run out of them.
  void connections.acceptWaiting(0);
  await loop.step(1, 1);
  expect([connections.isFlooded, connections.floodedAtMs]).toEqual([false, 4000]);
  await acceptRound(loop, 100);
  expect(connections.isFlooded).toBe(false);
});

test('OPS-4: a burst after a quiet time does not continue an earlier flood', async () => {
  const loop = new ManualCpu();
  await acceptRound(loop);
  await acceptRound(loop, 4000);
  loop.time.advance(2000);
  await acceptRound(loop);
  expect(loop.cpu.connections.isFlooded).toBe(false);
});
