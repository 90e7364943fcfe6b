import { strict as assert } from 'node:assert';
import { randomBytes, randomUUID } from 'node:crypto';
import { crc32 } from 'node:zlib';

/** Random ids are UUIDs of version 4, and ascending ones of version 7. */
export type Ids = 'random' | 'ascending';
/** The count and the sum of each customer. */
export type Totals = Map<string, readonly [count: number, cents: number]>;

const CUSTOMERS = 1000;
/** Each event is a millisecond after the one before, so its time tells its number. */
const FIRST_AT_MS = 1.79e12;

export interface Body {
  readonly text: string;
  readonly events: number;
}

/** How many texts there were, and a checksum that does not depend on their order. */
export class Checksum {
  count = 0;
  sum = 0;

  add(text: string): void {
    this.count++;
    this.sum = (this.sum + crc32(text)) % Number.MAX_SAFE_INTEGER;
  }
}

/**
 * Makes events of about 287 bytes, and remembers enough to check what is read back. They compress like real ones: each
 * has three random tokens, a time, and fields with few values.
 */
export class Events {
  bytes = 0;
  readonly totals: Totals = new Map();
  ids: Ids;
  readonly #made = new Checksum();
  readonly #writers: number[] = [];

  constructor(ids: Ids) {
    this.ids = ids;
  }

  get count(): number {
    return this.#made.count;
  }

  /** The next events of a writer, one in each line. Each gets `moreBytes` of random text. */
  body(writer: number, events: number, moreBytes = 0): Body {
    const digits = 48 + moreBytes;
    const hex = randomBytes(Math.ceil((digits * events) / 2)).toString('hex');
    const lines = Array.from({ length: events }, (_, n) => this.#next(writer, hex.slice(n * digits, (n + 1) * digits)));
    return { text: lines.join('\n'), events };
  }

  /** Throws unless these are all events, each once and unchanged. */
  async verify(what: string, pages: AsyncIterable<readonly string[]>): Promise<void> {
    const read = new Checksum();
    for await (const page of pages) for (const text of page) read.add(text);
    assert.deepEqual(read, this.#made, `${what}: the events that were read are not those that were sent`);
  }

  /** Passes the pages on, and throws if the events of a writer are not in the order in which it sent them. */
  async *inOrder(pages: AsyncIterable<readonly string[]>): AsyncIterable<readonly string[]> {
    const last: number[] = [];
    for await (const page of pages) {
      for (const text of page) {
        const n = Date.parse(/"at":"(.*?)"/.exec(text)![1]!) - FIRST_AT_MS;
        const writer = this.#writers[n]!;
        if (!(n > (last[writer] ?? -1))) assert.fail(`the events of writer ${writer} are not in order`);
        last[writer] = n;
      }
      yield page;
    }
  }

  #next(writer: number, hex: string): string {
    const [atMs, customer, cents] = [FIRST_AT_MS + this.count, `c-${below(CUSTOMERS)}`, below(100_000)];
    const text = JSON.stringify({
      event_id: this.ids === 'random' ? randomUUID() : uuidAt(atMs),
      customer,
      amount: cents / 100,
      at: new Date(atMs).toISOString(),
      meter: oneOf('api_calls', 'tokens_in', 'tokens_out', 'storage_gb'),
      region: oneOf('eu-west-1', 'us-east-1', 'ap-south-1'),
      path: `/v1/projects/${below(5000)}/${oneOf('completions', 'embeddings', 'files')}`,
      status: oneOf(200, 200, 201, 429),
      trace: hex.slice(16),
      span: hex.slice(0, 16),
      ms: below(900),
    });
    const [count, sum] = this.totals.get(customer) ?? [0, 0];
    this.totals.set(customer, [count + 1, sum + cents]);
    this.#writers.push(writer);
    this.#made.add(text);
    this.bytes += text.length;
    return text;
  }
}

const below = (end: number): number => Math.floor(Math.random() * end);
const oneOf = <T>(...values: T[]): T => values[below(values.length)]!;

function uuidAt(ms: number): string {
  const time = ms.toString(16).padStart(12, '0');
  return `${time.slice(0, 8)}-${time.slice(8)}-7${randomUUID().slice(15)}`;
}
