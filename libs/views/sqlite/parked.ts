import type { Handle } from '@tidemark/driver/sqlite';
import { assertStream } from '../changes.ts';
import { type ParkedRow, parkedText, toParked } from '../rows.ts';
import type { Sync } from './sync.ts';

export function prepareParked(handle: Handle): Sync<'park' | 'parked' | 'unpark'> {
  const put = handle.prepare('INSERT OR REPLACE INTO parked (stream, epoch, seq, op) VALUES (?, ?, ?, ?)');
  const remove = handle.prepare('DELETE FROM parked WHERE stream = ? AND epoch = ? AND seq = ?');
  const above = handle
    .prepare<unknown[], ParkedRow>(
      'SELECT seq, op FROM parked WHERE stream = ? AND epoch = ? AND seq > ? ORDER BY seq LIMIT ?',
    )
    .safeIntegers();
  return {
    park(stream, epoch, op) {
      assertStream(stream);
      put.run(stream, epoch, op.seq, parkedText(op));
    },
    parked: (stream, epoch, after, limit) =>
      stream.isWellFormed() ? Array.from(above.all(stream, epoch, after, limit), toParked) : [],
    unpark: (stream, epoch, seq) => void (stream.isWellFormed() && remove.run(stream, epoch, seq)),
  };
}
