import type { Handle } from '@tidemark/driver/sqlite';
import { assertStream } from '../changes.ts';
import { FIRST_EPOCH, startOfEpoch } from '../port.ts';
import { type EpochRow, type MarkRow, markCells, retiredEpochs, toMark } from '../rows.ts';
import { type ViewStateRow, viewStatesQuery, toViewState } from '../sql-view-states.ts';
import type { Sync } from './sync.ts';

const COLUMNS = 'stream, epoch, version, folded_through, floor, ahead, holes, skipped, revisions';

const TABLES = { marks: 'marks', cells: 'cells', parked: 'parked' };

const INSERT = `
  INSERT INTO marks (folded_through, floor, ahead, holes, skipped, revisions, stream, epoch, role, version)
  VALUES (?, ?, ?, ?, ?, ?, ?, ?, 'shown', 1)
  ON CONFLICT DO NOTHING`;

const REPLACE = `
  UPDATE marks SET folded_through = ?, floor = ?, ahead = ?, holes = ?, skipped = ?, revisions = ?, version = version + 1
  WHERE stream = ? AND epoch = ? AND version = ? AND role <> 'left'`;

/** A save compares and writes in one statement. */
export function prepareMarks(handle: Handle): Sync<'mark' | 'build' | 'saveMark' | 'marks' | 'marksOf'> {
  const select = (where: string) =>
    handle.prepare<unknown[], MarkRow>(`SELECT ${COLUMNS} FROM marks WHERE ${where}`).safeIntegers();
  const shown = select(`stream = ? AND role = 'shown'`);
  const build = select(`stream = ? AND role = 'build'`);
  const standings = (which: string) =>
    handle.prepare<unknown[], ViewStateRow>(viewStatesQuery(TABLES, which)).raw().safeIntegers();
  const first = standings('ORDER BY stream LIMIT ?');
  const above = standings('AND stream > ? ORDER BY stream LIMIT ?');
  const named = standings('AND stream = ?');
  const insert = handle.prepare(INSERT);
  const replace = handle.prepare(REPLACE);
  const read = (statement: typeof shown, stream: string) => {
    const row = stream.isWellFormed() ? statement.get(stream) : undefined;
    return row ? toMark(row) : null;
  };
  return {
    mark: (stream) => read(shown, stream),
    build: (stream) => read(build, stream),
    saveMark(stream, epoch, watermark, expectedVersion, revisions, notes) {
      assertStream(stream);
      const cells = [...markCells(watermark, revisions, notes), stream, epoch];
      if (expectedVersion === 0 && epoch !== FIRST_EPOCH) return 'conflict';
      const { changes } = expectedVersion === 0 ? insert.run(...cells) : replace.run(...cells, expectedVersion);
      return changes === 1 ? 'saved' : 'conflict';
    },
    marks: (after, limit) => Array.from(after === null ? first.all(limit) : above.all(after, limit), toViewState),
    marksOf: (streams) =>
      streams.flatMap((stream) => (stream.isWellFormed() ? named.all(stream) : [])).map(toViewState),
  };
}

const START = `
  INSERT INTO marks (folded_through, floor, ahead, holes, skipped, revisions, stream, epoch, role, version)
  SELECT ?, ?, ?, ?, ?, ?, ?, coalesce(max(epoch), ${FIRST_EPOCH}) + 1, 'build', 1 FROM marks WHERE stream = ?
  ON CONFLICT DO NOTHING RETURNING epoch`;

/** Returns one row if the epoch is the build and not behind the shown epoch. */
const MAY_SHOW = `
  SELECT 1 FROM marks AS build LEFT JOIN marks AS shown ON shown.stream = build.stream AND shown.role = 'shown'
  WHERE build.stream = ? AND build.epoch = ? AND build.role = 'build'
    AND build.folded_through >= coalesce(shown.folded_through, 0)`;

const DROP_CELLS = `DELETE FROM cells WHERE rowid IN (SELECT rowid FROM cells WHERE stream = ? AND epoch = ? LIMIT ?)`;

const DROP_PARKED = `
  DELETE FROM parked WHERE stream = @stream AND epoch = @epoch AND seq IN (
    SELECT seq FROM parked WHERE stream = @stream AND epoch = @epoch LIMIT @limit)`;

/** Calls that read before they write take the write lock first. A retired epoch has the role `left`. */
export function prepareEpochs(handle: Handle): Sync<'startBuild' | 'switchTo' | 'abandonBuild' | 'dropEpochs'> {
  const start = handle.prepare<unknown[], { epoch: number }>(START);
  const rolesOf = handle.prepare<[string], EpochRow>('SELECT epoch, role FROM marks WHERE stream = ?');
  const mayShow = handle.prepare(MAY_SHOW);
  const retire = handle.prepare(`UPDATE marks SET role = 'left' WHERE stream = ? AND role = 'shown'`);
  const show = handle.prepare(`UPDATE marks SET role = 'shown' WHERE stream = ? AND epoch = ?`);
  const abandon = handle.prepare(`UPDATE marks SET role = 'left' WHERE stream = ? AND epoch = ? AND role = 'build'`);
  const dropCells = handle.prepare(DROP_CELLS);
  const dropParked = handle.prepare(DROP_PARKED);

  const switchTo = handle.transaction((stream: string, epoch: number) => {
    const shown = rolesOf.all(stream).find(({ role }) => role === 'shown');
    if (shown?.epoch === epoch) return 'switched';
    if (mayShow.get(stream, epoch) === undefined) return 'conflict';
    retire.run(stream);
    show.run(stream, epoch);
    return 'switched';
  });
  const drop = handle.transaction((stream: string, limit: number) => {
    let dropped = 0;
    for (const epoch of retiredEpochs(rolesOf.all(stream))) {
      dropped += dropCells.run(stream, epoch, limit - dropped).changes;
      dropped += dropParked.run({ stream, epoch, limit: limit - dropped }).changes;
      if (dropped === limit) break;
    }
    return dropped;
  });
  return {
    startBuild(stream, revisions, erasedThrough) {
      assertStream(stream);
      const first = startOfEpoch(erasedThrough);
      const started = start.get(...markCells(first.watermark, revisions, first.notes), stream, stream);
      return started ? { ...first, epoch: started.epoch, version: 1, revisions } : 'conflict';
    },
    // The driver replaces a lone surrogate, and would find another stream.
    switchTo: (stream, epoch) => (stream.isWellFormed() ? switchTo.immediate(stream, epoch) : 'conflict'),
    abandonBuild: (stream, epoch) => void (stream.isWellFormed() && abandon.run(stream, epoch)),
    dropEpochs: (stream, limit) => (stream.isWellFormed() ? drop.immediate(stream, limit) : 0),
  };
}
