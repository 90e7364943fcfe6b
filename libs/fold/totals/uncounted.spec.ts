import { UnreadableOps } from './uncounted.ts';

/** Views whose parked ops have the seqs from 1 to `last`. Those in `damaged` are unreadable. */
function viewsWith(last: number, damaged: number[]) {
  const views = {
    last,
    reads: 0,
    parked: async (_stream: string, _epoch: number, after: bigint, limit: number) => {
      views.reads++;
      const seqs = Array.from(
        { length: Math.min(limit, views.last - Number(after)) },
        (_, at) => Number(after) + at + 1,
      );
      return seqs.map((seq) => {
        const opId = damaged.includes(seq) ? null : `op-${seq}`;
        return { seq: BigInt(seq), opId, reason: '', parkedAtMs: 0, attempts: 1 };
      });
    },
  };
  return views;
}

const markAt = (foldedThrough: number, epoch = 1) =>
  ({ epoch, watermark: { foldedThrough: BigInt(foldedThrough) } }) as never;

test('TOT-1: a total warns of every unreadable op, however many other ops are parked before it', async () => {
  const unreadable = new UnreadableOps(viewsWith(7000, [6001, 6500]));
  expect(await unreadable.warning('s', markAt(7000))).toMatchObject({ cause: 'unreadable-ops', count: 2n });
});

test('a later read looks only at the ops that were parked since', async () => {
  const views = viewsWith(950, [951]);
  const unreadable = new UnreadableOps(views);
  expect(await unreadable.warning('s', markAt(950))).toBeNull();
  views.reads = 0;
  views.last = 951;
  expect(await unreadable.warning('s', markAt(951))).toMatchObject({ count: 1n });
  expect(views.reads).toBe(1);
});

test('what was found readable holds neither above the watermark, nor for another epoch', async () => {
  const damaged: number[] = [];
  const unreadable = new UnreadableOps(viewsWith(10, damaged));
  expect(await unreadable.warning('s', markAt(5))).toBeNull();
  damaged.push(3, 7);
  expect(await unreadable.warning('s', markAt(10))).toMatchObject({ count: 1n });
  expect(await unreadable.warning('s', markAt(10, 2))).toMatchObject({ count: 2n });
});
