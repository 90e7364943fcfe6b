import { joinColumns, type PostgresConnection, splitColumn, stateOf } from '@tidemark/driver/postgres';
import type { Clock } from '@tidemark/kernel';
import type { Op } from '@tidemark/wire';
import { cellsOf, OP_COLUMN_NAMES, OP_COLUMNS } from '../op-columns.ts';
import { seenFloorOf } from '../fence.ts';
import type { AppendOutcome } from '../port.ts';
import { append, stage, staged, TYPES } from './append.ts';
import { FLOOR_ABOVE, HEAD, streamLock } from './streams.ts';

/**
 * Parameters: stream, seen floor, number of ops. Stores the staged columns, and returns the previous head. It looks up
 * no id, so its plan can be kept.
 */
const STORE_NEW = `
  WITH head AS MATERIALIZED (SELECT ${HEAD('$1')} AS seq WHERE NOT EXISTS (${FLOOR_ABOVE('$1', '$2')})),
  stored AS (
    INSERT INTO stream_ops (stream_id, seq, ${OP_COLUMN_NAMES})
    SELECT $1, seq + generate_series(1, $3::integer),
      ${OP_COLUMNS.map(({ kind }, at) => splitColumn(staged(at + 1), TYPES[kind])).join(', ')}
    FROM head)
  SELECT seq FROM head`;

const UNIQUE_VIOLATION = '23505';
const EXPECT_REPEATS_MS = 60_000;

export function isEventBatch(ops: readonly Op[]): boolean {
  return ops.length > 1 && ops[0]?.domain === 'event';
}

/**
 * Appends batches of events without looking up their ids, because ingest has dropped nearly all repeats. The unique
 * index refuses a batch that has one (RLY-5), and the usual append then stores the rest of it.
 *
 * Each refusal is an error in the server's log, and repeats come in runs, as after a takeover. So all batches take the
 * usual append until none has had a repeat for a minute.
 */
export class EventAppends {
  readonly #connection: PostgresConnection;
  readonly #clock: Clock;
  #lastRepeatAtMs = -Infinity;

  constructor(connection: PostgresConnection, clock: Clock) {
    this.#connection = connection;
    this.#clock = clock;
  }

  async append(stream: string, ops: readonly Op[]): Promise<AppendOutcome[]> {
    const expectsRepeats = this.#clock.monotonic() < this.#lastRepeatAtMs + EXPECT_REPEATS_MS;
    const stored = expectsRepeats ? null : await this.#appendNew(stream, ops);
    if (stored !== null) return stored;
    const outcomes = await append(this.#connection, stream, ops);
    if (outcomes.some(({ kind }) => kind === 'existing')) this.#lastRepeatAtMs = this.#clock.monotonic();
    return outcomes;
  }

  /** Returns null if nothing was stored. As in `append`, all that is large arrives before the lock is requested. */
  async #appendNew(stream: string, ops: readonly Op[]): Promise<AppendOutcome[] | null> {
    const rows = ops.map((op) => cellsOf([op]));
    const columns = joinColumns(OP_COLUMNS.map((_, at) => rows.map((row) => row[at] ?? null)));
    if (columns === null) return null;
    try {
      const results = await this.#connection.write<[head: bigint]>([
        { ...stage(columns), name: 'tidemark_stage_events' },
        streamLock(1, stream),
        { text: STORE_NEW, values: [stream, seenFloorOf(ops), ops.length], keepsPlan: true },
      ]);
      const head = results.at(-1)?.[0]?.[0];
      return head === undefined ? null : ops.map((_, at) => ({ kind: 'stored', seq: head + BigInt(at + 1) }));
    } catch (thrown) {
      if (stateOf(thrown) !== UNIQUE_VIOLATION) throw thrown;
      this.#lastRepeatAtMs = this.#clock.monotonic();
      return null;
    }
  }
}
