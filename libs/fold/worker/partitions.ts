import type { Sleeper } from '@tidemark/kernel';
import { Layouts, type OpStore } from '@tidemark/op-store';
import type { FoldTables } from '@tidemark/tables';
import type { Views } from '@tidemark/views';
import { layoutName, parseStreamName } from '@tidemark/wire';
import type { FoldTimelines } from '../epochs/restores.ts';
import type { Reducer } from '../reducers/reducer.ts';

interface PartitionsOptions {
  readonly opStore: OpStore;
  readonly timelines?: FoldTimelines | undefined;
  readonly views: Pick<Views, 'mark'>;
  readonly reducers: readonly Reducer[];
  readonly tables?: FoldTables | undefined;
  readonly sleeper: Sleeper;
}

/** How long a read waits for the log before it continues without it. */
export const LOG_WAIT_MS = 1000;

/** Knows the streams of each table, and gives a partition the rules of its table. */
export class Partitions implements Pick<FoldTables, 'rulesOf' | 'isStale'> {
  readonly layouts: Layouts;
  readonly #options: PartitionsOptions;
  /** The table of each partition that `streamsOf` or `learn` has seen. */
  readonly #tables = new Map<string, string>();

  constructor(options: PartitionsOptions) {
    this.#options = options;
    this.layouts = new Layouts(options.opStore, () => options.timelines?.base ?? 0n);
  }

  /** Call this or `streamsOf` before the synchronous methods. It reads the log only for names like a partition's. */
  async learn(stream: string): Promise<void> {
    const table = await this.layouts.tableOfPartition(stream);
    if (table === null) this.#tables.delete(stream);
    else this.#tables.set(stream, table);
  }

  /**
   * Returns the stream, followed by its partitions. Documents stay readable while the log is down: a table then counts
   * as unsplit if no layout of it was ever folded.
   */
  async streamsOf(stream: string): Promise<readonly string[]> {
    const { views, sleeper } = this.#options;
    if (parseStreamName(stream) === null) return this.learn(stream).then(() => [stream]);
    const [read, ended] = [this.layouts.streamsOf(stream), new AbortController()];
    const inTime = await Promise.race([read.catch(() => {}), sleeper.sleep(LOG_WAIT_MS, ended.signal)]);
    ended.abort(null);
    if (!inTime && (await views.mark(layoutName(stream))) === null) return [stream];
    const streams = await read;
    for (const partition of streams.slice(1)) this.#tables.set(partition, stream);
    return streams;
  }

  /** Returns the stream itself unless it is a partition. */
  tableOf(stream: string): string {
    return this.#tables.get(stream) ?? stream;
  }

  rulesOf(stream: string): ReturnType<FoldTables['rulesOf']> {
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
