/**
 * Deletes the rows of retired epochs in steps. Deleted rows stay in the index until a vacuum, so a step that began at
 * the first key would walk over those of all earlier steps. Each process therefore remembers where it has stopped.
 */
import type { PostgresConnection } from '@tidemark/driver/postgres';
import { LruMap } from '@tidemark/kernel';
import { type EpochRow, retiredEpochs } from '../rows.ts';
import { isStorable } from './schema.ts';

/** The rows of one epoch in one table, from a key on. */
interface Range {
  readonly statement: string;
  readonly epoch: number;
  readonly from: readonly (string | bigint)[];
}

type StepRow = [found: number, deleted: number, ...lastKey: (string | bigint)[]];

/** Parameters: stream, epoch, limit, first key. Returns a StepRow, unless it finds nothing. */
const deleteStep = (table: string, key: readonly string[]): string => `
  WITH found AS MATERIALIZED (
    SELECT ctid AS address, ${key.join()} FROM ${table}
    WHERE stream = $1 AND epoch = $2 AND (${key.join()}) >= (${key.map((_, at) => `$${at + 4}`).join()})
    ORDER BY ${key.join()} LIMIT $3
  ), deleted AS (DELETE FROM ${table} WHERE ctid = ANY (ARRAY(SELECT address FROM found)) RETURNING 1)
  SELECT (SELECT count(*) FROM found)::integer, (SELECT count(*) FROM deleted)::integer, ${key.join()}
  FROM found ORDER BY ${key.map((column) => `${column} DESC`).join()} LIMIT 1`;

const TABLES = [
  { statement: deleteStep('view_cells', ['kind', 'id', 'field', 'member']), from: ['', '', '', ''] },
  { statement: deleteStep('view_parked', ['seq']), from: [0n] },
];

/** A stream that is forgotten only begins at its first key again. */
const STREAMS_MAX = 1000;

export class RetiredRows {
  readonly #connection: PostgresConnection;
  readonly #remaining = new LruMap<string, readonly Range[]>(STREAMS_MAX);

  constructor(connection: PostgresConnection) {
    this.#connection = connection;
  }

  /**
   * Like Views.dropEpochs. It returns 0 only after a search from the first key, which finds what a paused worker has
   * written in the meantime. It needs no common transaction: a retired epoch stays retired.
   */
  async drop(stream: string, limit: number): Promise<number> {
    if (!isStorable(stream)) return 0;
    const text = 'SELECT epoch::integer, role FROM view_marks WHERE stream = $1';
    const roles = await this.#connection.read<[number, EpochRow['role']]>({ text, values: [stream] });
    const epochs = retiredEpochs(roles.map(([epoch, role]) => ({ epoch, role })));
    // A failover may have lost the switch, so that a remembered epoch is shown again.
    const remaining = (this.#remaining.get(stream) ?? []).filter(({ epoch }) => epochs.includes(epoch));
    const dropped = await this.#dropRanges(stream, remaining, limit);
    if (dropped > 0) return dropped;
    const all = epochs.flatMap((epoch) => TABLES.map((table) => ({ ...table, epoch })));
    return this.#dropRanges(stream, all, limit);
  }

  /** Remembers what is left of the ranges. */
  async #dropRanges(stream: string, ranges: readonly Range[], limit: number): Promise<number> {
    const remaining = [...ranges];
    let dropped = 0;
    while (dropped < limit) {
      const range = remaining.shift();
      if (range === undefined) break;
      const wanted = limit - dropped;
      const step = { text: range.statement, values: [stream, range.epoch, wanted, ...range.from] };
      const [rows] = await this.#connection.write<StepRow>([step], { plan: 'by_index' });
      const [found, deleted, ...lastKey] = rows?.[0] ?? [0, 0];
      dropped += deleted;
      // Another worker may have deleted the rows that were found, so only their number shows the end.
      if (found === wanted) remaining.unshift({ ...range, from: lastKey });
    }
    if (remaining.length > 0) this.#remaining.set(stream, remaining);
    else this.#remaining.delete(stream);
    return dropped;
  }
}
