import { findStalls } from './stalls.ts';

interface Case {
  readonly lag: bigint;
  readonly before: object | null;
  /** The mark at every later look. */
  readonly after?: object;
  readonly isBurned?: true;
  readonly stuck?: object[];
  readonly count?: number;
}

const at = (folded_through: number, build: object | null = null) => ({ epoch: 1, folded_through, build });

test.each<[string, Case, stalls: number, waitedMs: number]>([
  ['a folded stream', { lag: 0n, before: at(5) }, 0, 0],
  ['a stream that moves', { lag: 3n, before: at(5), after: at(6) }, 0, 100],
  ['many streams that move', { lag: 3n, before: at(5), after: at(6), count: 60 }, 0, 100],
  ['a stream that stands still', { lag: 3n, before: at(5) }, 1, 15_000],
  ['many streams that stand still', { lag: 3n, before: at(5), count: 60 }, 60, 15_000],
  ['a stream that never gets a watermark', { lag: 3n, before: null }, 1, 15_000],
  ['a stream that ends in burned seqs', { lag: 3n, before: at(5), isBurned: true }, 0, 15_000],
  ['a stream that its worker reports as stuck', { lag: 3n, before: at(5), stuck: [{ stream: 's10' }] }, 0, 0],
  ['a stream that waits for a moving rebuild', { lag: 3n, before: at(5, at(1)), after: at(5, at(2)) }, 0, 100],
  ['a rebuild that stands still', { lag: 0n, before: at(5, at(1)) }, 1, 15_000],
])('the second look judges %s', async (_, given, stalls, waitedMs) => {
  const { lag, before, after = before, isBurned, stuck = [], count = 1 } = given;
  const streams = Array.from({ length: count }, (_, nth) => ({ stream: `s${10 + nth}`, lag }));
  const marksOf = (mark: object | null) => (mark === null ? [] : streams.map(({ stream }) => ({ stream, ...mark })));
  const fold = {
    request: async () => ({ streams: marksOf(after), lag_ops: isBurned ? 0 : Number(lag) }),
    list: () => marksOf(after),
  };
  const first = { streams, marks: marksOf(before), worker: { feed_fault: null, refused: 0, stuck } };
  let pausedMs = 0;
  const pause = async (ms: number) => {
    pausedMs += ms;
  };
  expect(await findStalls(fold as never, first as never, () => {}, pause)).toHaveLength(stalls);
  expect(pausedMs).toBe(waitedMs);
});
