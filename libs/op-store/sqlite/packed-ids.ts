/**
 * The ids of the ops in packs, in four tables of growing size. New ids enter the first, which has few pages. A full
 * level passes on a slice in key order, so a page of a large level is written for many ids at once. A lookup asks all
 * levels. Nothing is kept in memory, and a cut leaves the ids where they are.
 *
 * Each level is 32 times as large as the one before. `packed_levels` holds these sizes, as `pack_rule` holds those of a
 * pack, so that tests can make them tiny for real services.
 */
import { I64_MAX } from '@tidemark/wire';
import type { Statement } from 'better-sqlite3';
import type { PackedId } from '../sql-lifetime.ts';
import type { KeptId } from '../transfer.ts';

const LEVELS = [0, 1, 2, 3].map((level) => `packed_ids_${level}`);

/** `stream` and `id` of a level are where its next slice begins. */
export const PACKED_ID_TABLES = [
  'CREATE TABLE packed_streams (number integer PRIMARY KEY, stream_id text NOT NULL UNIQUE)',
  `CREATE TABLE packed_levels (
    level integer PRIMARY KEY, ids_max integer, ids integer DEFAULT 0, stream integer DEFAULT 0, id blob DEFAULT '')`,
  'INSERT INTO packed_levels (level, ids_max) VALUES (0, 1 << 14), (1, 1 << 19), (2, 1 << 24), (3, NULL)',
  ...LEVELS.map(
    (table) =>
      `CREATE TABLE ${table} (stream integer, id blob, seq integer, PRIMARY KEY (stream, id, seq)) WITHOUT ROWID`,
  ),
].join(';');

/** An op id of 32 hex digits is stored as 16 bytes, and any other as text, which sorts before them. */
const keyOf = (id: string): string =>
  `iif(length(${id}) = 32 AND lower(hex(unhex(${id}))) = ${id}, unhex(${id}), ${id})`;
const NUMBER = '(SELECT number FROM packed_streams WHERE stream_id = +@stream)';
/** Ops leave a stream from its start, so the database has none up to this seq, and all packed ones above it. */
const REMOVED = `
  coalesce((SELECT seq - pack_ops - 1 FROM stream_rows WHERE stream_id = +@stream ORDER BY seq LIMIT 1), ${I64_MAX})`;
/** The id of an erased op stops counting in the transaction that removes the op. It is deleted afterwards. */
const COUNTS = `seq > min(${REMOVED}, coalesce((SELECT head FROM stream_erasures WHERE stream_id = +@stream), 0))`;

const inAllLevels = (select: (table: string) => string): string => LEVELS.map(select).join(' UNION ALL ');

const FIND = `
  WITH given AS MATERIALIZED (SELECT key AS nth, ${keyOf('value')} AS wanted FROM json_each(@ids))
  ${inAllLevels(
    (table) => `
      SELECT CAST(nth AS real) AS nth, seq, seq <= ${REMOVED} AS isCut FROM (SELECT 1 FROM ${table} LIMIT 1) CROSS JOIN given
      CROSS JOIN ${table} ON stream = ${NUMBER} AND id = wanted WHERE ${COUNTS}`,
  )}`;

const PART_IDS = 4000;
const FROM_HERE = `stream = ${NUMBER} AND id >= ${keyOf('@from')}`;
const REST = `${inAllLevels((table) => `SELECT id, seq FROM ${table} WHERE ${FROM_HERE}`)} ORDER BY id`;
const OP_ID = `iif(typeof(id) = 'blob', lower(hex(id)), id)`;
const IN_PART = `${FROM_HERE} AND id < coalesce(${keyOf('@to')}, x'${'ff'.repeat(17)}')`;
const IN_SLICE = '(stream, id) >= (?, ?) AND (stream, id) < (?, ?)';

/** A range of a stream's ids in all levels, so an id that changes its level during a walk is still met once. */
export interface IdPart {
  readonly stream: string;
  readonly from: string;
  /** Where the next part begins, or null in the last. */
  readonly to: string | null;
}

type Prepared = (text: string) => Statement;

/** The methods that write need the writer's transaction. */
export class PackedIds {
  readonly #sql: Prepared;

  constructor(prepared: Prepared) {
    this.#sql = prepared;
  }

  /** Whether the stream ever had a pack. */
  has(stream: string): boolean {
    return this.#sql('SELECT 1 FROM packed_streams WHERE stream_id = ?').get(stream) !== undefined;
  }

  find(stream: string, opIds: readonly string[]): PackedId[] {
    if (!this.has(stream)) return [];
    const given = { stream, ids: JSON.stringify(opIds) };
    return this.#sql(FIND).all(given) as PackedId[];
  }

  /** Adds the ids of the ops from the seq `first` on. A null stands for an op that has a row. */
  add(stream: string, first: bigint, opIds: readonly (string | null)[]): void {
    this.#sql('INSERT OR IGNORE INTO packed_streams (stream_id) VALUES (?)').run(stream);
    const insert = this.#sql(`
      INSERT OR FAIL INTO packed_ids_0
      SELECT ${NUMBER}, ${keyOf('value')}, @first + key FROM json_each(@ids) WHERE value IS NOT NULL`);
    let added = insert.run({ stream, first, ids: JSON.stringify(opIds) }).changes;
    for (let level = 0; added > 0; level++) {
      this.#count(level, added);
      added = this.#passOn(level);
    }
  }

  partFrom(stream: string, from: string): IdPart {
    const end = this.#sql(`SELECT ${OP_ID} FROM (${REST} LIMIT 1 OFFSET ${PART_IDS})`).pluck();
    return { stream, from, to: (end.get({ stream, from }) as string | undefined) ?? null };
  }

  idsIn(part: IdPart): KeptId[] {
    const select = inAllLevels((table) => `SELECT ${OP_ID} AS opId, seq FROM ${table} WHERE ${IN_PART} AND ${COUNTS}`);
    return this.#sql(select).all(part) as KeptId[];
  }

  /** Deletes the ids of the ops up to `through` that have left the database. */
  forget(part: IdPart, through: bigint): void {
    for (const [level, table] of LEVELS.entries()) {
      const remove = this.#sql(`DELETE FROM ${table} WHERE ${IN_PART} AND seq <= min(@through, ${REMOVED})`);
      this.#count(level, -remove.run({ ...part, through }).changes);
    }
    // A slice may begin at an erased id.
    this.#sql(`UPDATE packed_levels SET id = substr(id, 1, 2) WHERE ${IN_PART}`).run(part);
  }

  #count(level: number, ids: number): void {
    this.#sql('UPDATE packed_levels SET ids = ids + ? WHERE level = ?').run(ids, level);
  }

  /** Moves the surplus of a level to the next, but not past the last key. Returns the number of ids. */
  #passOn(level: number): number {
    const full = this.#sql('SELECT ids - ids_max, stream, id FROM packed_levels WHERE level = ? AND ids > ids_max');
    const [surplus, ...from] = (full.raw().get(level) ?? []) as unknown[];
    if (surplus === undefined) return 0;
    const [table, next] = LEVELS.slice(level);
    const end = this.#sql(
      `SELECT stream, id FROM ${table} WHERE (stream, id) >= (?, ?) ORDER BY 1, 2 LIMIT 1 OFFSET ?`,
    );
    const to = end.raw().get(...from, surplus) as unknown[] | undefined;
    const slice = [...from, ...(to ?? [I64_MAX, ''])];
    this.#sql(`INSERT OR FAIL INTO ${next} SELECT * FROM ${table} WHERE ${IN_SLICE}`).run(slice);
    const { changes } = this.#sql(`DELETE FROM ${table} WHERE ${IN_SLICE}`).run(slice);
    this.#sql('UPDATE packed_levels SET stream = ?, id = ? WHERE level = ?').run(to ?? [0, ''], level);
    this.#count(level, -changes);
    return changes;
  }
}
