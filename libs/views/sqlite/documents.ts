import type { Handle } from '@tidemark/driver/sqlite';
import { COUNTED_MAX, FOUND_MAX, type Lookup, lookupsOf, narrowest, needCounting } from '../lookups.ts';
import { DOCUMENTS_PAGE_BYTES_MAX, type Where } from '../port.ts';
import { type CellRow, PageReader, toDocument } from '../rows.ts';
import { UNSURE, cellsOf, indexNames, keyOf, keysOf } from './indexes.ts';
import type { Sync } from './sync.ts';

/** The statement itself looks up the epoch, so a switch of epochs happens before or after the whole result. */
const EPOCH = `(SELECT epoch FROM marks WHERE stream = @stream AND role = 'shown')`;
const SHOWN = `
  SELECT id, field, member, shape, rank, lamport, site, seq, value FROM cells
  WHERE stream = @stream AND epoch = ${EPOCH} AND kind = @kind AND value IS NOT NULL`;

export function prepareDocuments(handle: Handle): Sync<'document' | 'documents'> {
  const one = handle.prepare<[object], CellRow>(`${SHOWN} AND id = @id`).safeIntegers();
  const first = handle.prepare<[object], CellRow>(`${SHOWN} ORDER BY id, field`).safeIntegers();
  const above = handle.prepare<[object], CellRow>(`${SHOWN} AND id > @after ORDER BY id, field`).safeIntegers();

  /** Iterating reads only the rows of this page. */
  const readAll = (stream: string, kind: string, after: string | null, reader: PageReader) => {
    const rows = after === null ? first.iterate({ stream, kind }) : above.iterate({ stream, kind, after });
    for (const row of rows) if (!reader.take(row)) return reader.page(false);
    return reader.page(true);
  };

  /** The next documents that an index finds; the reader decides which of them are meant. */
  const readFound = (stream: string, lookup: Lookup, after: string | null, reader: PageReader) => {
    for (let from = after; ;) {
      const find = handle.prepare<[object], string>(idsOf(lookup, from !== null)).pluck();
      const ids = find.all({ stream, after: from, ...keysOf(lookup) });
      for (const id of ids)
        for (const row of one.all({ stream, kind: lookup.index.kind, id }))
          if (!reader.take(row)) return reader.page(false);
      if (ids.length < FOUND_MAX) return reader.page(true);
      from = ids.at(-1)!;
    }
  };

  // One transaction, so that all statements see the same indexes and documents.
  const readMeeting = handle.transaction(
    (stream: string, kind: string, after: string | null, where: Where, reader: PageReader) => {
      const lookup = bestLookup(handle, stream, lookupsOf(kind, where));
      return lookup ? readFound(stream, lookup, after, reader) : readAll(stream, kind, after, reader);
    },
  );

  return {
    document(stream, kind, id) {
      // The driver replaces a lone surrogate, and would find another document.
      const isName = stream.isWellFormed() && kind.isWellFormed() && id.isWellFormed();
      return isName ? toDocument(kind, id, one.all({ stream, kind, id })) : null;
    },
    documents(stream, kind, after, limit, bytesMax = DOCUMENTS_PAGE_BYTES_MAX, where = []) {
      const reader = new PageReader({ kind, limit, bytesMax, where });
      if (!stream.isWellFormed() || !kind.isWellFormed()) return reader.page(true);
      return where.length === 0
        ? readAll(stream, kind, after, reader)
        : readMeeting(stream, kind, after, where, reader);
    },
  };
}

/** Undefined: no index helps. */
function bestLookup(handle: Handle, stream: string, possible: readonly Lookup[]): Lookup | undefined {
  const names = indexNames(handle);
  const lookups = possible.filter(({ name }) => names.includes(name));
  if (!needCounting(lookups)) return lookups[0];
  const counts = lookups.map((lookup) => {
    const cells = cellsFound(lookup).map((found) => `SELECT 1 ${found}`);
    const count = handle.prepare(`SELECT count(*) FROM (${cells.join(' UNION ALL ')} LIMIT ${COUNTED_MAX})`);
    return Number(count.pluck().get({ stream, ...keysOf(lookup) }));
  });
  return narrowest(lookups, counts);
}

function idsOf(lookup: Lookup, isAbove: boolean): string {
  const next = `${isAbove ? 'AND id > @after' : ''} ORDER BY id LIMIT ${FOUND_MAX}`;
  const parts = cellsFound(lookup).map((found) => `SELECT id FROM (SELECT DISTINCT id ${found} ${next})`);
  return `${parts.join(' UNION ')} ORDER BY id LIMIT ${FOUND_MAX}`;
}

/** FROM and WHERE of the cells that have a key of the look-up, and of the unsure ones. */
function cellsFound(lookup: Lookup): string[] {
  const { index, name } = lookup;
  const { low, high } = keysOf(lookup);
  const cells = `FROM cells INDEXED BY ${name} WHERE stream = @stream AND epoch = ${EPOCH} AND ${cellsOf(index)}`;
  const tests = [low === high ? '= @low' : 'BETWEEN @low AND @high', `= ${UNSURE}`];
  return tests.map((test) => `${cells} AND ${keyOf(index)} ${test}`);
}
