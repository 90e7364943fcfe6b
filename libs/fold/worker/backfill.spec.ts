import { Fault } from '@tidemark/kernel';
import { ManualTime, SeededRandom } from '@tidemark/kernel/testing';
import { MemoryViews } from '@tidemark/views/testing';
import { backfillSeqBounds } from './backfill.ts';

test('LIF-14: the backfill rests between pages, continues after a fault, and reports its end', async () => {
  const clock = new ManualTime();
  const results = [true, new Fault('unavailable', 'failover'), true, false];
  const views = Object.assign(new MemoryViews(), {
    async backfillSeqBounds(): Promise<boolean> {
      clock.advance(10);
      const result = results.shift();
      if (result instanceof Fault) throw result;
      return result === true;
    },
  });
  const sleep = jest.fn(async (_ms: number) => {});
  const log = { info: jest.fn(), warn: jest.fn() };
  const parts = { views, clock, sleeper: { sleep }, random: new SeededRandom(1) };
  await backfillSeqBounds(parts, log, new AbortController().signal);
  expect(sleep.mock.calls.map(([ms]) => ms)).toEqual([30, 30_000, 30]);
  expect(log.info).toHaveBeenLastCalledWith({}, 'seq bounds are complete');
});
