/** The write that a caller's items were part of. */
export interface IdWrite<Result> {
  /** The result of the whole write. */
  readonly result: Result;
  /** The position of the caller's first item among all items of the write. */
  readonly offset: number;
}

interface Batch<Item, Result> {
  readonly items: Item[];
  readonly result: Promise<Result>;
}

/**
 * Runs one write at a time, in order. Items that arrive while a write runs share the next one, so that their callers
 * wait for the disk once. The callers bound the number of waiting items, since each waits for its own.
 */
export class IdWriteBatcher<Item, Result = void> {
  readonly #writeAll: (items: readonly Item[]) => Promise<Result>;
  #next: Batch<Item, Result> | undefined;
  #last: Promise<unknown> = Promise.resolve();

  constructor(writeAll: (items: readonly Item[]) => Promise<Result>) {
    this.#writeAll = writeAll;
  }

  /** If the write fails, all callers that share it get its error. Later writes still run. */
  async write(items: readonly Item[]): Promise<IdWrite<Result>> {
    const batch = (this.#next ??= this.#begin());
    const offset = batch.items.length;
    for (const item of items) batch.items.push(item);
    return { result: await batch.result, offset };
  }

  /** Runs `work` while no other write runs. */
  alone<T>(work: () => Promise<T>): Promise<T> {
    const done = this.#last.then(work);
    this.#last = done.catch(() => {});
    return done;
  }

  #begin(): Batch<Item, Result> {
    const items: Item[] = [];
    const result = this.alone(() => {
      this.#next = undefined;
      return this.#writeAll(items);
    });
    return { items, result };
  }
}
