/**
 * Runs one statement for the items of all calls that are made together, before the next microtask. A call never joins a
 * statement that has begun, so its result is never older than the call. Nor does it wait for one, so a silent
 * connection holds up only its own callers.
 */
export class SharedStatement<Item, Result> {
  readonly #run: (items: readonly Item[]) => Promise<Result>;
  #next: { readonly items: Item[]; readonly result: Promise<Result> } | null = null;

  constructor(run: (items: readonly Item[]) => Promise<Result>) {
    this.#run = run;
  }

  /** Returns the result for all items, or throws the statement's fault. */
  join(item: Item): Promise<Result> {
    if (this.#next === null) {
      const items: Item[] = [];
      const result = Promise.resolve().then(() => {
        this.#next = null;
        return this.#run(items);
      });
      this.#next = { items, result };
    }
    this.#next.items.push(item);
    return this.#next.result;
  }
}
