// After a Postgres failover, an address or a pooler can mix the primary with a standby that lags. A relay therefore
// reads only from the primary (OPS-10). This file has the exception: pulls and lists, which a stale read only delays.
import { type LifetimeParts, Timelines, wholeLog } from '@tidemark/lifetime';
import { Layouts, type OpStore } from '@tidemark/op-store';
import type { PullServiceOptions } from '@tidemark/relay';
import type { OpLog } from '@tidemark/stores/op-log';

/** The log with its archive, for routes that only read. */
export interface ReadableLog {
  readonly opStore: OpStore;
  readonly layouts: Layouts;
  /** Null if the store has no retention. */
  readonly parts: LifetimeParts | null;
}

export type PulledLog = ReadableLog & Pick<PullServiceOptions, 'timelines' | 'primary'>;

/** Builds the log on `store`, which may read from a standby. Only the primary can say that ops are lost. */
export function standbyLog(
  store: Pick<OpLog, 'opStore' | 'lifetime'>,
  primary: { parts: LifetimeParts; timelines: Timelines },
): PulledLog {
  const parts = { ...primary.parts, database: store.opStore, lifetime: store.lifetime };
  const ofStandby = new Timelines(parts);
  const requireSameTimeline = async (thrown: unknown): Promise<void> => {
    await ofStandby.refresh();
    if (ofStandby.base !== primary.timelines.base) throw thrown;
  };
  const timelines: PulledLog['timelines'] = {
    get base() {
      return primary.timelines.base;
    },
    refresh: () => primary.timelines.refresh().catch(requireSameTimeline),
    lostAfter: (stream, cursor) =>
      primary.timelines.lostAfter(stream, cursor).catch(async (thrown: unknown) => {
        await requireSameTimeline(thrown);
        if ((await ofStandby.lostAfter(stream, cursor)) !== null) throw thrown;
        return null;
      }),
  };
  const layouts = new Layouts(parts.database, () => timelines.base);
  return { opStore: wholeLog(parts), layouts, parts, timelines, primary: primary.parts.database };
}
