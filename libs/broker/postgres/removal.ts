import type { PostgresConnection } from '@tidemark/driver/postgres';
import { lowest } from '@tidemark/kernel';
import { FIRST_ROWS, REMOVE } from './statements.ts';

/** Places that one statement looks at, over all its queues. */
const STEP_PLACES = 100_000n;
const STEP_QUEUES = 500;
/** A pass that begins at the start of a queue finds what acks out of order have left. */
const FROM_START_EVERY = 12;

/** The rows of a queue from the place `first` to the place `newest`. */
interface Span {
  readonly queueId: number;
  readonly first: bigint;
  readonly newest: bigint;
}

/** Removes what every consumer has settled. Idle queues share one statement, and so do those with little to remove. */
export class MessageRemover {
  readonly #connection: PostgresConnection;
  readonly #windowUs: number;
  readonly #onFault: (thrown: unknown) => void;
  /** Where the next pass goes on in each queue, since dead rows before that cost a walk. */
  readonly #reached = new Map<number, bigint>();
  #passes = 0;

  constructor(connection: PostgresConnection, duplicateWindowMs: number, onFault: (thrown: unknown) => void) {
    this.#connection = connection;
    this.#windowUs = Math.ceil(duplicateWindowMs * 1000);
    this.#onFault = onFault;
  }

  /** Never rejects: what a fault leaves is found by the next pass. */
  async pass(signal: AbortSignal): Promise<void> {
    if (this.#passes++ % FROM_START_EVERY === 0) this.#reached.clear();
    const spans = (await this.#find().catch(this.#onFault)) ?? [];
    while (spans.length > 0 && !signal.aborted) {
      const rests = await this.#remove(takeStep(spans)).catch(this.#onFault);
      spans.push(...(rests ?? []));
    }
  }

  /** Finds the spans of the queues that may have something to remove. */
  async #find(): Promise<Span[]> {
    type Row = [queueId: number, first: bigint, newest: bigint, mayRemove: boolean | null];
    const values = [[...this.#reached.keys()], [...this.#reached.values()], this.#windowUs];
    const spans: Span[] = [];
    for (const [queueId, first, newest, mayRemove] of await this.#connection.read<Row>({ text: FIRST_ROWS, values })) {
      this.#reached.set(queueId, first);
      if (mayRemove) spans.push({ queueId, first, newest });
    }
    return spans;
  }

  /** Returns the rests of the spans that were too long for one step. */
  async #remove(step: readonly Span[]): Promise<Span[]> {
    const ends = step.map((span) => span.first + placesOf(span));
    const values = [step.map(({ queueId }) => queueId), step.map(({ first }) => first), ends, this.#windowUs];
    const options = { sync: 'never', plan: 'by_index' } as const;
    const [rows = []] = await this.#connection.write<[number, bigint]>([{ text: REMOVE, values }], options);
    const lastGone = new Map(rows);
    const rests: Span[] = [];
    for (const [at, span] of step.entries()) {
      const gone = lastGone.get(span.queueId);
      if (gone === undefined) continue;
      this.#reached.set(span.queueId, gone + 1n);
      if (ends[at]! <= span.newest) rests.push({ ...span, first: gone + 1n });
    }
    return rests;
  }
}

const placesOf = ({ first, newest }: Span): bigint => lowest(newest - first + 1n, STEP_PLACES);

/** Takes as many of the first spans as one statement looks at. */
function takeStep(spans: Span[]): Span[] {
  let [count, places] = [0, 0n];
  for (const span of spans) {
    places += placesOf(span);
    if (count === STEP_QUEUES || places > STEP_PLACES) break;
    count++;
  }
  return spans.splice(0, count);
}
