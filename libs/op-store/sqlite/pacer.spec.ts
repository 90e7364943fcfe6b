import { ManualTime } from '@tidemark/kernel/testing';
import { Pacer } from './pacer.ts';

test.each([
  { title: 'not for a cut that is slightly behind', appended: 5000n, ops: 1000, steps: 1, waitsMs: 0 },
  { title: 'until the cut has caught up', appended: 10_000n, ops: 1000, steps: 10, waitsMs: 50 },
  { title: 'at most in proportion to its size', appended: 10_000n, ops: 1000, steps: 1, waitsMs: 250 },
  { title: 'never if it is small', appended: 10_000n, ops: 99, steps: 1, waitsMs: 0 },
  { title: 'only briefly for a cut that has stalled', appended: 10_000n, ops: 4000, steps: 0, waitsMs: 300 },
])('an append waits $title', async ({ appended, ops, steps, waitsMs }) => {
  const time = new ManualTime();
  const [pacer, startMs] = [new Pacer(time), time.monotonic()];
  for (const rowid of [0n, appended]) pacer.step(rowid);
  await pacer.giveWay(ops, async (ms) => {
    time.advance(ms);
    for (let step = 0; step < steps; step++) pacer.step(appended);
  });
  expect(time.monotonic() - startMs).toBe(waitsMs);
});
