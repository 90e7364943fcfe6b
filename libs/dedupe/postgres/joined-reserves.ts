import type { Claim, ReserveTerms, StoredId } from '../port.ts';

type ReserveDistinct = (ids: readonly StoredId[], terms: ReserveTerms) => Promise<Claim[]>;

interface Waiting {
  readonly ids: readonly StoredId[];
  resolve(claims: Claim[]): void;
  reject(thrown: unknown): void;
}

/** The cost of a statement is small beside that of so many ids, so larger calls gain more from running side by side. */
const ALONE_IDS_MIN = 64;
/** This is the size of a window. The sweep relies on claims of this size. */
const JOINED_IDS_MAX = 256;

/**
 * Small reserves of one table share a call, and so a claim. One call runs at a time, and those that arrive meanwhile go
 * together after it. An id that two of them name waits for the next call, where the store decides about it.
 */
export class JoinedReserves {
  readonly #reserveDistinct: ReserveDistinct;
  /** A table has an entry here while one of its calls runs. */
  readonly #waiting = new Map<string, Waiting[]>();

  constructor(reserveDistinct: ReserveDistinct) {
    this.#reserveDistinct = reserveDistinct;
  }

  /** `ids` are distinct, and at least one. */
  reserve(ids: readonly StoredId[], terms: ReserveTerms): Promise<Claim[]> {
    if (ids.length >= ALONE_IDS_MIN) return this.#reserveDistinct(ids, terms);
    const { tenant, table } = ids[0]!.key;
    const name = JSON.stringify([tenant, table, terms.leaseMs, terms.retentionMs]);
    return new Promise((resolve, reject) => {
      const call = { ids, resolve, reject };
      const waiting = this.#waiting.get(name);
      if (waiting === undefined) void this.#run(name, [call], terms);
      else waiting.push(call);
    });
  }

  async #run(name: string, waiting: Waiting[], terms: ReserveTerms): Promise<void> {
    this.#waiting.set(name, waiting);
    while (waiting.length > 0) {
      const calls = takeDistinct(waiting);
      const requested = calls.flatMap(({ ids }) => ids);
      try {
        const claims = await this.#reserveDistinct(requested, terms);
        for (const { ids, resolve } of calls) resolve(claims.splice(0, ids.length));
      } catch (thrown) {
        // Otherwise the last in a long line would wait for the timeouts of all calls before it.
        for (const { reject } of [...calls, ...waiting.splice(0)]) reject(thrown);
      }
    }
    this.#waiting.delete(name);
  }
}

/** Removes the calls that go next: the oldest, and all that fit and share no id with an older one of them. */
function takeDistinct(waiting: Waiting[]): Waiting[] {
  const taken: Waiting[] = [];
  const named = new Set<string>();
  for (const call of waiting.splice(0)) {
    if (named.size + call.ids.length > JOINED_IDS_MAX || call.ids.some(({ stored }) => named.has(stored))) {
      waiting.push(call);
      continue;
    }
    taken.push(call);
    for (const { stored } of call.ids) named.add(stored);
  }
  return taken;
}
