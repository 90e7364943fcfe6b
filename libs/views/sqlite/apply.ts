import { Checkpoints, type Handle } from '@tidemark/driver/sqlite';
import {
  type CellChange,
  type FieldName,
  KEPT_SEQS,
  assertWellFormed,
  fieldsToTidy,
  isTagged,
  seqOf,
  strongest,
} from '../changes.ts';
import type { ViewChange } from '../port.ts';
import type { Sync } from './sync.ts';

/**
 * Whether the new write wins. Row values compare column by column; of equal versions the lower seq wins under both
 * rules.
 */
const WINS = {
  higher:
    '(excluded.rank, excluded.lamport, excluded.site, -excluded.seq) > (cells.rank, cells.lamport, cells.site, -cells.seq)',
  lower:
    '(excluded.rank, excluded.lamport, excluded.site, excluded.seq) < (cells.rank, cells.lamport, cells.site, cells.seq)',
};

const upsert = (when: string, lamport = 'excluded.lamport') => `
  INSERT INTO cells (stream, epoch, kind, id, field, member, shape, rank, lamport, site, seq, value)
  VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)
  ON CONFLICT (stream, epoch, kind, id, field, member) DO UPDATE
  SET rank = excluded.rank, lamport = ${lamport}, site = excluded.site, seq = excluded.seq, value = excluded.value
  WHERE ${when}`;

/** The `lamport` of a removed member is the seq of its add, or 0 if the add was not seen yet. */
const ADDED = 'CASE WHEN cells.value IS NULL THEN cells.lamport ELSE cells.seq END';

/** SQLite's default: pages of the write-ahead log after which they are moved to the main file. */
const LOG_PAGES = 1000;

/** Applies all changes in one transaction: all are stored or none. */
export function prepareApply(handle: Handle): Sync<'apply'> {
  const registers = {
    higher: handle.prepare(upsert(`cells.value IS NOT NULL AND ${WINS.higher}`)),
    lower: handle.prepare(upsert(`cells.value IS NOT NULL AND ${WINS.lower}`)),
  };
  const remove = handle.prepare(upsert('cells.value IS NOT NULL OR excluded.seq < cells.seq', ADDED));
  const { isSettled, tidy } = prepareForgetting(handle);
  const checkpoints = new Checkpoints(handle, LOG_PAGES);
  const write = (stream: string, epoch: number, change: CellChange) => {
    const { kind, id, field, member, shape } = change;
    if (change.effect === 'remove') {
      const { added = 0n, seq } = change;
      remove.run(stream, epoch, kind, id, field, member, shape, 0, added, 0, seq, null);
      return;
    }
    const { rank, lamport, site, seq } = change.version;
    registers[change.rule].run(stream, epoch, kind, id, field, member, shape, rank, lamport, site, seq, change.value);
  };
  const applyAll = handle.transaction((stream: string, epoch: number, changes: readonly ViewChange[]) => {
    for (const change of strongest(changes)) {
      // The member of a settled op may have been forgotten.
      if (isTagged(change) && isSettled(stream, epoch, seqOf(change))) continue;
      write(stream, epoch, change);
    }
    for (const field of fieldsToTidy(changes)) tidy(stream, epoch, field);
  }).immediate;
  return {
    apply(stream, epoch, changes) {
      assertWellFormed(stream, changes);
      checkpoints.before(changes.length);
      applyAll(stream, epoch, changes);
    },
  };
}

/** Whether the op with that seq is settled (see isPassed), for a row of `marks`. */
const settled = (seq: string) => `
  ${seq} BETWEEN 1 AND marks.folded_through
  AND NOT EXISTS (
    SELECT 1 FROM json_each(marks.skipped) AS skipped
    WHERE ${seq} BETWEEN CAST(skipped.value ->> 0 AS INTEGER) AND CAST(skipped.value ->> 1 AS INTEGER))
  AND NOT EXISTS (
    SELECT 1 FROM parked WHERE parked.stream = marks.stream AND parked.epoch = marks.epoch AND parked.seq = ${seq})`;

const IS_SETTLED = `SELECT 1 FROM marks WHERE stream = @stream AND epoch = @epoch AND ${settled('@seq')}`;

const FORGET = `
  DELETE FROM cells
  WHERE stream = +? AND epoch = +? AND kind = +? AND id = +? AND field = +? AND value IS NULL AND lamport > 0
    AND EXISTS (
      SELECT 1 FROM marks
      WHERE marks.stream = cells.stream AND marks.epoch = cells.epoch
        AND max(cells.lamport, cells.seq) <= marks.folded_through - ${KEPT_SEQS}
        AND ${settled('cells.lamport')} AND ${settled('cells.seq')})`;

function prepareForgetting(handle: Handle) {
  const find = handle.prepare(IS_SETTLED);
  const forget = handle.prepare(FORGET);
  return {
    isSettled: (stream: string, epoch: number, seq: bigint) => find.get({ stream, epoch, seq }) !== undefined,
    /** Deletes the removed members of the field whose add and remove are settled. */
    tidy: (stream: string, epoch: number, { kind, id, field }: FieldName) =>
      void forget.run(stream, epoch, kind, id, field),
  };
}
