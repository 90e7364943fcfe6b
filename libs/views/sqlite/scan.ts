import type { Handle } from '@tidemark/driver/sqlite';
import { DOCUMENTS_PAGE_BYTES_MAX, type ElementRange, type ScanPage, type ScanRequest, type ScanRow } from '../port.ts';
import { PREFIX_BYTES_MAX, prefixPattern } from '../scan.ts';

/** The plus signs hide the values from the planner. Otherwise SQLite may compile the statement again for each jump. */
const ABOVE = `
  SELECT id, value, seq FROM cells
  WHERE stream = +? AND epoch = (SELECT epoch FROM marks WHERE stream = +? AND role = 'shown') AND kind = +? AND id > +?
    AND field = +? AND member = '' AND value IS NOT NULL
  ORDER BY id`;

export function prepareScan(handle: Handle): (request: ScanRequest) => ScanPage {
  const above = handle.prepare<string[], ScanRow>(ABOVE).raw().safeIntegers();
  return handle.transaction((request: ScanRequest): ScanPage => {
    const { stream, kind, field, limit, range, bytesMax = DOCUMENTS_PAGE_BYTES_MAX } = request;
    const rows: ScanRow[] = [];
    if (![stream, kind, field].every((name) => name.isWellFormed())) return { rows, next: null };
    const findJump = range && createJumps(range);
    let bytes = 0;
    let after: string | undefined = request.after ?? '';
    while (after !== undefined) {
      const following = above.iterate(stream, stream, kind, after, field);
      after = undefined;
      for (const row of following) {
        const [id, value] = row;
        rows.push(row);
        bytes += Buffer.byteLength(value);
        if (rows.length >= limit || bytes >= bytesMax) return { rows, next: id };
        after = findJump?.(id);
        if (after !== undefined) break;
      }
    }
    return { rows, next: null };
  });
}

/** The function returns where to continue after an id outside the range, and undefined for any other. */
function createJumps(range: ElementRange): (id: string) => string | undefined {
  const pattern = new RegExp(prefixPattern(range));
  return (id) => {
    const prefix = pattern.exec(id)?.[0];
    if (prefix === undefined || id[prefix.length] !== '"') return undefined;
    const rest = id.slice(prefix.length + 1);
    const isInRange = rest >= range.low && rest < range.high;
    if (isInRange || Buffer.byteLength(prefix) > PREFIX_BYTES_MAX) return undefined;
    return rest < range.low ? `${prefix}"${range.low}` : `${prefix}null`;
  };
}
