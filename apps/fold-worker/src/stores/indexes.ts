import { type Logger, type Sleeper, asFault } from '@tidemark/kernel';
import type { FoldTables } from '@tidemark/tables';
import type { FieldIndex, Views } from '@tidemark/views';

interface IndexOptions {
  readonly views: Pick<Views, 'setIndexes'>;
  /** The indexes that the reducers declare. */
  readonly declared: readonly FieldIndex[];
  readonly tables: Pick<FoldTables, 'all'>;
  readonly sleeper: Sleeper;
  readonly log: Pick<Logger, 'info' | 'warn'>;
}

/** The rules of the tables are in memory, so checking them is cheap. */
const LOOK_MS = 500;
const RETRY_MS = 30_000;

const NO_INDEXES =
  'the store in FOLD_VIEWS has no indexes, so "indexed" has no effect, and filters read the whole kind; ' +
  'remove "indexed" from the tables and reducers, and find documents by the prefix of their ids';

/**
 * Keeps the indexes of the views in line with the reducers and the tables' files. Until an index is ready, filters find
 * the same documents, only more slowly.
 */
export class IndexKeeper {
  readonly #options: IndexOptions;
  /** The indexes that were set last, as a text to compare. */
  #set: string | null = null;
  #problem: string | null = null;

  constructor(options: IndexOptions) {
    this.#options = options;
  }

  /** Returns the warnings for the readiness probe. */
  warnings(): string[] {
    return this.#problem === null ? [] : [this.#problem];
  }

  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      await this.tick(signal);
      await this.#options.sleeper.sleep(
        this.#problem === null || this.#problem === NO_INDEXES ? LOOK_MS : RETRY_MS,
        signal,
      );
    }
  }

  /** Never rejects. */
  async tick(signal: AbortSignal): Promise<void> {
    const { views, log } = this.#options;
    const indexes = this.#wanted();
    const text = JSON.stringify(indexes);
    if (text === this.#set) return;
    const isNews = indexes.length > 0 || this.#set !== null;
    this.#set = null;
    try {
      const result = await views.setIndexes(indexes, signal);
      if (result === 'busy') return;
      this.#set = text;
      this.#problem = result === 'unsupported' && indexes.length > 0 ? NO_INDEXES : null;
      if (this.#problem !== null) log.warn({ indexes }, this.#problem);
      else if (isNews && result === 'done') log.info({ indexes }, 'indexes are ready');
    } catch (thrown) {
      if (signal.aborted) return;
      const fix = 'filters still work but may be slow, and the change will be retried';
      this.#problem = `the indexes for "indexed" could not be changed; ${fix}; the log has the reason`;
      log.warn({ indexes, reason: asFault(thrown).message }, `the indexes for "indexed" could not be changed; ${fix}`);
    }
  }

  #wanted(): FieldIndex[] {
    const { declared, tables } = this.#options;
    const ofTables = [...tables.all().values()].flatMap(({ table, indexed }) =>
      indexed.map(({ text }) => ({ kind: table, field: text })),
    );
    // Tables of several tenants share a name, and so an index.
    return [...new Map([...declared, ...ofTables].map((index) => [JSON.stringify(index), index])).values()];
  }
}
