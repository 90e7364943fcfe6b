import { setImmediate } from 'node:timers/promises';
import { ManualTime } from '@tidemark/kernel/testing';
import { Rounds } from './rounds.ts';

/** Each pause of the event loop takes 100 ms, and accepts so many connections. */
function createRounds(windows: number, records: number, connectionsPerPause: number) {
  const time = new ManualTime();
  let connections = 0;
  let begun = 0;
  const rounds = new Rounds(time, { pause: () => time.sleep(100), acceptedConnections: () => connections });
  for (let nth = 0; nth < windows; nth++) void rounds.wait(records).then(() => begun++);
  /** Returns how many windows have begun in all. */
  const endPauses = async (count: number) => {
    for (let nth = 0; nth < count; nth++) {
      connections += connectionsPerPause;
      time.advance(100);
      await setImmediate();
    }
    return begun;
  };
  return { time, rounds, endPauses };
}

test.each([
  [1, 128],
  [256, 4],
])('OPS-4: of windows with %i records, the first begins at once, and then %i in a round', async (records, perRound) => {
  const { endPauses } = createRounds(500, records, 0);
  expect([await endPauses(1), await endPauses(1)]).toEqual([1 + perRound, 1 + 2 * perRound]);
});

test('OPS-4: up to 64 waiting connections go before a round, and after 4 seconds they are a flood', async () => {
  const { time, rounds, endPauses } = createRounds(500, 256, 2);
  expect([await endPauses(31), await endPauses(1)]).toEqual([1, 5]);
  expect(rounds.floodedAtMs).toBe(-Infinity);
  await endPauses(32);
  expect(rounds.floodedAtMs).toBe(time.monotonic());
});

test('OPS-4: the CPU counts as full while windows wait, which alone is no flood', async () => {
  const { rounds, endPauses } = createRounds(220, 256, 1);
  await endPauses(50);
  expect(rounds.busyMs).toBe(5000);
  expect(await endPauses(10)).toBe(220);
  expect([rounds.busyMs, rounds.floodedAtMs]).toEqual([0, -Infinity]);
});
