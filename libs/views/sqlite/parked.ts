import type { Handle } from '@tidemark/driver/sqlite';
import { assertStream } from '../changes.ts';
import { type ParkedRow, parkedText, toParked } from '../rows.ts';
import type { Sync } from './sync.ts';

export function prepareParked(handle: Handle): Sync<'park' | 'parked' | 'parkedCounts' | 'unpark'> {
  const put = handle.prepare('INSERT OR REPLACE INTO parked (stream, epoch, seq, op) VALUES (?, ?, ?, ?)');
  const remove = handle.prepare('DELETE FROM parked WHERE stream = ? AND epoch = ? AND seq = ?');
  const above = handle
    .prepare<unknown[], ParkedRow>(
      'SELECT seq, op FROM parked WHERE stream = +? AND epoch = +? AND seq > +? ORDER BY seq LIMIT +?',
    )
    .safeIntegers();
  const count = handle
    .prepare<unknown[], number>('SELECT count(*) FROM (SELECT 1 FROM parked WHERE stream = ? AND epoch = ? LIMIT ?)')
    .pluck();
  return {
    park(stream, epoch, op) {
      assertStream(stream);
      put.run(stream, epoch, op.seq, parkedText(op));
    },
    parked: (stream, epoch, after, limit) =>
      stream.isWellFormed() ? Array.from(above.all(stream, epoch, after, limit), toParked) : [],
    parkedCounts: (marks, countMax) => marks.map(({ stream, mark }) => count.get(stream, mark.epoch, countMax)!),
    unpark: (stream, epoch, seq) => void (stream.isWellFormed() && remove.run(stream, epoch, seq)),
  };
}
