import { ColdFile } from '@tidemark/archive';
import { asFault } from '@tidemark/kernel';
import type { LifetimeStore, OpStore, SeenOp } from '@tidemark/op-store';
import type { Op } from '@tidemark/wire';
import type { LifetimeOptions } from '../options.ts';
import { appendEvents, appendQueued, appendRestored, seqsOfEvents } from './restored-events.ts';
import type { Timelines } from './timelines.ts';

/** A log to which a relay appends events. */
export interface RestorableLog extends OpStore {
  /** The base of the current timeline, or 0 if the log was never restored. */
  readonly base: () => bigint;
  seqsOfEvents(stream: string, ops: readonly Op[]): Promise<(bigint | null)[]>;
  /** Like `readAhead`, but fails while the archive is unreachable. It leaves out damaged and cold segments. */
  readonly readOriginals: OpStore['readAhead'];
  /** True if the log is a restored copy that has not taken over its archive yet. */
  awaitsRecovery(): Promise<boolean>;
}

export interface EventLogs {
  /** The log for events from the queue. After a restore it drops events whose stream was erased after they arrived. */
  readonly eventLog: RestorableLog;
  /** The log for replayed dead letters. An operator who replays one wants it stored, however old it is. */
  readonly replayLog: RestorableLog;
}

/** Wraps the whole log in the rules for appends after a restore of the log or the queue. */
export function eventLogs(options: LifetimeOptions, log: OpStore, timelines: Timelines): EventLogs {
  const { database, lifetime } = options;
  const eventLog: RestorableLog = {
    ...log,
    append: (stream, ops) =>
      timelines.base > 0n
        ? appendQueued(log, options, stream, ops, timelines.base)
        : appendEvents(log, lifetime, stream, ops),
    base: () => timelines.base,
    seqsOfEvents: (stream, ops) => seqsOfEvents(log, lifetime, stream, ops),
    async awaitsRecovery() {
      const state = await lifetime.log();
      return state !== null && state.unrecovered !== null && (state.run > 0 || options.archive !== null);
    },
    // The intake only looks for the newest events, and must not wait for an unreachable archive.
    readAhead: (...args) => log.readAhead(...args).catch(() => database.readAhead(...args)),
    readOriginals: (...args) => readOriginals(log, lifetime, ...args),
    floor: async (stream) => (await database.floor(stream)) || (await lifetime.stream(stream)).floor,
  };
  const replayLog: RestorableLog = {
    ...eventLog,
    append: (stream, ops) =>
      timelines.base > 0n ? appendRestored(log, lifetime, stream, ops) : appendEvents(log, lifetime, stream, ops),
  };
  return { eventLog, replayLog };
}

/** Waiting does not bring back a damaged or cold segment, so it must not stop the table's queue. */
async function readOriginals(
  log: OpStore,
  lifetime: LifetimeStore,
  ...[stream, after, limit, bytesMax]: Parameters<OpStore['readAhead']>
): Promise<readonly SeenOp[]> {
  const last = after + BigInt(limit);
  for (let from = after; from < last;) {
    try {
      return await log.readAhead(stream, from, Number(last - from), bytesMax);
    } catch (thrown) {
      const isLasting = thrown instanceof ColdFile || asFault(thrown).code === 'corrupt';
      const segment = isLasting ? await lifetime.segmentAbove(stream, from) : null;
      if (segment === null) throw thrown;
      from = segment.last;
    }
  }
  return [];
}
