/**
 * The fold works stream by stream, but a split table has several streams and only one file of rules. That causes two
 * problems.
 *
 * First, a name proves nothing, because a client may push to `0.calls~1of4` although `0.calls` was never split. So a
 * stream gets a table's rules only if the layout in the log lists it as a partition.
 *
 * Second, a read adds up the totals of all streams, so they must share one definition. If the file gains a total but
 * retention has deleted ops of one partition, that partition cannot be rebuilt. Then no stream follows the file, and
 * all keep the earlier totals. `review` makes that decision for the whole table, and `agreed` holds the result.
 */
import { type Sleeper, withTimeout } from '@tidemark/kernel';
import { Layouts, type OpStore } from '@tidemark/op-store';
import type { FoldRules, FoldTables } from '@tidemark/tables';
import type { StoredMark, StreamMark, Views } from '@tidemark/views';
import { layoutName, parsePartitionName, parseStreamName } from '@tidemark/wire';
import type { FoldTimelines } from './restores.ts';
import { readObstacle } from './table-facts.ts';
import type { RebuildObstacle } from './table-step.ts';
import type { Reducer } from '../reducers/reducer.ts';
import { findRemoval, hasDefinition, rulesIn } from '../totals/revisions.ts';
import { unreadOpsOf } from '../totals/uncounted.ts';

interface PartitionsOptions {
  readonly opStore: OpStore;
  readonly timelines?: FoldTimelines | undefined;
  readonly views: Pick<Views, 'mark' | 'build' | 'marksOf'>;
  readonly reducers: readonly Reducer[];
  readonly tables?: FoldTables | undefined;
  readonly sleeper: Sleeper;
}

export type Rules = ReturnType<FoldTables['rulesOf']>;

/** What all streams of a table are folded with, while its file stays the same. */
interface Agreed {
  readonly file: Rules;
  /** Undefined if the table has no partitions, and no damage keeps it from following its file. */
  readonly rules?: Rules;
  /** The stream that keeps the earlier totals, because ops were deleted from it or are damaged. */
  readonly keptBy?: { readonly stream: string; readonly obstacle: RebuildObstacle };
  readonly isInDoubt?: true;
}

/** How long a read waits for the log before it continues without it. */
export const LOG_WAIT_MS = 1000;

/** Finds the table of each partition, and the rules that all streams of that table are folded with. */
export class Partitions {
  readonly layouts: Layouts;
  readonly #options: PartitionsOptions;
  /** The table of each partition that was looked up. */
  readonly #tables = new Map<string, string>();
  readonly #agreed = new Map<string, Agreed>();

  constructor(options: PartitionsOptions) {
    this.#options = options;
    this.layouts = new Layouts(options.opStore, () => options.timelines?.base ?? 0n);
  }

  /** Returns the rules in the file of the stream's table. It reads the log only for names like a partition's. */
  async rulesOf(stream: string): Promise<Rules> {
    const table = await this.layouts.tableOfPartition(stream);
    if (table === null) this.#tables.delete(stream);
    else this.#tables.set(stream, table);
    return this.#options.tables?.rulesOf(table ?? stream) ?? null;
  }

  /**
   * Returns the stream, followed by its partitions. Documents stay readable while the log is down: a table then counts
   * as unsplit if no layout of it was ever folded.
   */
  async streamsOf(stream: string): Promise<readonly string[]> {
    const { views, sleeper } = this.#options;
    if (parseStreamName(stream) === null) return this.rulesOf(stream).then(() => [stream]);
    const read = this.layouts.streamsOf(stream);
    const inTime = await withTimeout(sleeper, LOG_WAIT_MS, read).catch(() => null);
    if (!inTime && (await views.mark(layoutName(stream))) === null) return [stream];
    const streams = await read;
    for (const partition of streams.slice(1)) this.#tables.set(partition, stream);
    if (streams.length > 1) await this.review(streams[1]!);
    return streams;
  }

  /** Returns the other streams of the stream's table. */
  async siblingsOf(stream: string): Promise<string[]> {
    const table = (await this.layouts.tableOfPartition(stream)) ?? stream;
    const streams = await this.layouts.streamsOf(table);
    for (const partition of streams.slice(1)) this.#tables.set(partition, table);
    return streams.filter((other) => other !== stream);
  }

  /** Makes the next `review` check again whether all streams can follow the table's file. */
  reconsider(stream: string): void {
    const table = this.tableOf(stream);
    const known = this.#agreed.get(table);
    if (known !== undefined) this.#agreed.set(table, { ...known, isInDoubt: true });
  }

  /** Call this before an epoch of the stream may begin. It reads little unless the table's file has changed. */
  async review(stream: string): Promise<void> {
    const file = await this.rulesOf(stream);
    const table = this.tableOf(stream);
    const known = this.#agreed.get(table);
    const isCurrent = (known?.file ?? null) === file && (stream === table || known?.rules !== undefined);
    if (isCurrent && !known?.isInDoubt) {
      if (known?.keptBy === undefined) return;
      const obstacle = await this.readObstacle(known.keptBy.stream, file);
      // A last copy is checked against all streams again, because another one may have made the removal meanwhile.
      if (obstacle?.why === 'ops_deleted') return;
    }
    const streams = await this.layouts.streamsOf(table);
    const decidesAlone = streams.length === 1 && !(await this.#removesUnreadable(table, file));
    this.#agreed.set(table, decidesAlone ? { file } : await this.#agree(streams, file));
  }

  /**
   * Totals can be added up only under one definition (PAR-4). So the file applies only if every stream can follow it,
   * and otherwise a new partition begins with the totals that the others have.
   */
  async #agree(streams: readonly string[], file: Rules): Promise<Agreed> {
    const given = file === 'invalid' ? null : file;
    let rules = given;
    const states = await this.#options.views.marksOf(streams);
    for (const state of states) {
      const { stream, mark } = state;
      if (given && hasDefinition(mark, given)) continue;
      const stored = rulesIn(mark);
      const obstacle = given && (await readObstacle(this.#options.opStore, given, state));
      if (obstacle !== null) return { file, rules: begunRemoval(states, mark) ?? stored, keptBy: { stream, obstacle } };
      if (stored && stored.revision >= (rules?.revision ?? 0)) rules = stored;
    }
    return { file, rules };
  }

  /** Reads what keeps this one stream from following the file now. */
  async readObstacle(stream: string, file: Rules): Promise<RebuildObstacle | null> {
    const { opStore, views } = this.#options;
    if (file === null || file === 'invalid') return null;
    const [state] = await views.marksOf([stream]);
    return state === undefined ? null : readObstacle(opStore, file, state);
  }

  /** Whether the file removes, without a confirmation, the last copy of ops that a build has found damaged. */
  async #removesUnreadable(stream: string, file: Rules): Promise<boolean> {
    const { views } = this.#options;
    if (file === null || file === 'invalid' || unreadOpsOf(await views.build(stream)) === 0) return false;
    return (await this.readObstacle(stream, file))?.why === 'last_copy';
  }

  /** The rules for new epochs, as of the last `review`. */
  readonly agreed = {
    rulesOf: (stream: string): Rules => {
      const { rules = this.cachedRulesOf(stream) } = this.#agreed.get(this.tableOf(stream)) ?? {};
      // Like an invalid file, unknown rules leave a stream its totals.
      return rules === 'unknown' ? 'invalid' : rules;
    },
    // The file of a new table may reach this worker after its first events.
    mayBeKeyed: (stream: string): boolean => {
      const rules = this.cachedRulesOf(stream);
      return rules !== 'unknown' && (rules === null || rules === 'invalid' || rules.partitionKey !== undefined);
    },
  };

  /** What keeps all streams of the table at their earlier totals, as of the last `review`. */
  obstacleOf(stream: string): RebuildObstacle | null {
    return this.#agreed.get(this.tableOf(stream))?.keptBy?.obstacle ?? null;
  }

  /** Returns the stream itself unless it is a partition. */
  tableOf(stream: string): string {
    return this.#tables.get(stream) ?? stream;
  }

  /** The tables of the partitions that were looked up. */
  get splitTables(): ReadonlySet<string> {
    return new Set(this.#tables.values());
  }

  /** For callers that cannot wait. `unknown`: the name is like a partition's, and no lookup has confirmed that. */
  cachedRulesOf(stream: string): Rules | 'unknown' {
    if (!this.#tables.has(stream) && parsePartitionName(stream) !== null) return 'unknown';
    return this.#options.tables?.rulesOf(this.tableOf(stream)) ?? null;
  }

  isStale(stream: string): boolean {
    return this.#options.tables?.isStale?.(this.tableOf(stream)) ?? false;
  }

  /** Whether the kind holds the table's records, and not something that a declared reducer makes of them. */
  isRecords(stream: string, kind: string): boolean {
    return kind === parseStreamName(stream)?.table && !this.#options.reducers.some(({ reshapes }) => reshapes?.(kind));
  }
}

/** Returns the rules of the newest removal that another stream has made, and that `ours` has yet to make. */
function begunRemoval(marks: readonly StreamMark[], ours: StoredMark): FoldRules | undefined {
  return marks
    .flatMap(({ mark }) => rulesIn(mark) ?? [])
    .toSorted((a, b) => b.revision - a.revision)
    .find((rules) => findRemoval(rules, ours.revisions)?.isConfirmed);
}
