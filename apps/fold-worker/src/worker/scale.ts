import type { Feed } from '@tidemark/feed';
import type { FoldWorker } from '@tidemark/fold';
import { type ScaleSource, scaleOf } from '@tidemark/service-kit';

/**
 * Workers that divide the streams tell each other their backlogs. A worker that reads shards assumes that its own
 * backlog is typical.
 */
export function foldScale(worker: Pick<FoldWorker, 'status' | 'teammates'>, feed: Pick<Feed, 'share'>): ScaleSource {
  return async (lagPerReplica) => {
    const others = worker.teammates();
    if (others !== null) {
      const all = [worker.status().busy, ...others.map(({ busy }) => busy)];
      const behind = all.reduce((sum, { streams }) => sum + streams, 0);
      const items = Number(all.reduce((sum, { ops }) => sum + ops, 0n));
      const because = `${behind} streams are behind`;
      return scaleOf({ items, what: 'ops to fold', replicasMax: behind, because }, lagPerReplica);
    }
    const share = feed.share();
    if (share === null)
      return { replicas: 1, reason: 'every worker folds every stream of this log: more would not be faster' };
    const { parts, held } = share;
    const { streams, ops } = worker.status().busy;
    const times = held === 0 ? 0 : parts / held;
    const behind = Math.ceil(streams * times);
    const limit =
      behind < parts
        ? { replicasMax: behind, because: `${behind} streams are behind` }
        : { replicasMax: parts, because: `one worker reads a shard, and there are ${parts}` };
    return scaleOf({ items: Math.ceil(Number(ops) * times), what: 'ops to fold', ...limit }, lagPerReplica);
  };
}
