import type { FeedShare } from '@tidemark/feed';
import type { FoldStatus } from '@tidemark/fold';
import type { RosterEntry } from '@tidemark/views';
import { foldScale } from './scale.ts';

const scaleAt = (share: FeedShare | null, streams: number, ops: bigint, others: RosterEntry[] | null = null) =>
  foldScale(
    { status: () => ({ busy: { streams, ops } }) as FoldStatus, teammates: () => others },
    { share: () => share },
  )(100);

test('OPS-7: one fold worker where each folds every stream', async () => {
  expect(await scaleAt(null, 9, 10_000n)).toEqual({
    replicas: 1,
    reason: 'every worker folds every stream of this log: more would not be faster',
  });
});

test('OPS-7: workers that divide the streams add up their backlogs, whichever is asked', async () => {
  const other = { worker: 'b', team: '', busy: { streams: 5, ops: 250n } };
  expect(await scaleAt(null, 1, 100n, [other])).toEqual({
    replicas: 4,
    reason: '350 ops to fold, one replica for each 100',
  });
  expect(await scaleAt(null, 0, 0n, [other])).toMatchObject({ replicas: 3 });
  expect(await scaleAt(null, 2, 10_000n, [])).toMatchObject({ replicas: 2 });
});

test('OPS-7: a worker that reads some of the shards concludes from its backlog to that of all', async () => {
  expect(await scaleAt({ parts: 8, held: 2 }, 5, 100n)).toEqual({
    replicas: 4,
    reason: '400 ops to fold, one replica for each 100',
  });
  expect(await scaleAt({ parts: 8, held: 0 }, 0, 0n)).toMatchObject({ replicas: 1 });
});

test('OPS-7: never more fold workers than shards, nor than streams that are behind', async () => {
  expect(await scaleAt({ parts: 4, held: 4 }, 50, 10_000n)).toEqual({
    replicas: 4,
    reason:
      '10000 ops to fold, one replica for each 100, but more would not help: one worker reads a shard, and there are 4',
  });
  expect(await scaleAt({ parts: 4, held: 4 }, 2, 10_000n)).toMatchObject({
    replicas: 2,
    reason: expect.stringContaining('2 streams are behind') as string,
  });
});
