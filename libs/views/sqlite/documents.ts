import type { Handle } from '@tidemark/driver/sqlite';
import { type Condition, DOCUMENTS_PAGE_BYTES_MAX, type FieldIndex, type Where } from '../port.ts';
import { type CellRow, PageReader, UNSEEN_MAX, toDocument } from '../rows.ts';
import { areMeetable, indexConditions } from '../selection.ts';
import { FOUND_BY, cellsOf } from './indexes.ts';
import type { Sync } from './sync.ts';

/** The statement itself looks up the epoch, so a switch of epochs happens before or after the whole result. */
const EPOCH = `(SELECT epoch FROM marks WHERE stream = @stream AND role = 'shown')`;
const SHOWN = `
  SELECT id, field, member, shape, rank, lamport, site, seq, value FROM cells
  WHERE stream = @stream AND epoch = ${EPOCH} AND kind = @kind AND value IS NOT NULL`;

/** Documents that an index finds at once. */
const FOUND_MAX = 100;

export function prepareDocuments(handle: Handle, indexes: readonly FieldIndex[]): Sync<'document' | 'documents'> {
  const one = handle.prepare<[object], CellRow>(`${SHOWN} AND id = @id`).safeIntegers();
  const first = handle.prepare<[object], CellRow>(`${SHOWN} ORDER BY id, field`).safeIntegers();
  const above = handle.prepare<[object], CellRow>(`${SHOWN} AND id > @after ORDER BY id, field`).safeIntegers();

  /** The next documents that meet the conditions on one indexed field; the reader looks at the others. */
  const readFound = (stream: string, index: FieldIndex, after: string | null, where: Where, reader: PageReader) => {
    const tests = indexConditions(index.field, where);
    const find = (from: string | null) => handle.prepare<[object], string>(findBy(index, tests, from !== null)).pluck();
    const values = valuesOf(tests);
    for (let from = after; ;) {
      const ids = find(from).all({ stream, after: from, ...values });
      for (const id of ids)
        for (const row of one.iterate({ stream, kind: index.kind, id }))
          if (!reader.take(row)) return reader.page(false);
      if (ids.length < FOUND_MAX) return reader.page(true);
      from = ids.at(-1)!;
    }
  };
  // One transaction, so that all statements see the same documents.
  const readInOne = handle.transaction(readFound);

  return {
    document(stream, kind, id) {
      // The driver replaces a lone surrogate, and would find another document.
      const isName = stream.isWellFormed() && kind.isWellFormed() && id.isWellFormed();
      return isName ? toDocument(kind, id, one.all({ stream, kind, id })) : null;
    },
    documents(stream, kind, after, limit, bytesMax = DOCUMENTS_PAGE_BYTES_MAX, where = []) {
      const reader = new PageReader({ kind, limit, bytesMax, where });
      if (!stream.isWellFormed() || !kind.isWellFormed() || !areMeetable(where)) return reader.page(true);
      const usable = indexes.filter((one) => one.kind === kind && where.some(({ field }) => field === one.field));
      const index = narrowest(handle, stream, usable, where);
      if (index !== undefined) return readInOne(stream, index, after, where, reader);
      // Iterating reads only the rows of this page.
      const rows = after === null ? first.iterate({ stream, kind }) : above.iterate({ stream, kind, after });
      for (const row of rows) if (!reader.take(row)) return reader.page(false);
      return reader.page(true);
    },
  };
}

/** The index that finds the fewest cells, counted up to what one page may pass. */
function narrowest(
  handle: Handle,
  stream: string,
  indexes: readonly FieldIndex[],
  where: Where,
): FieldIndex | undefined {
  if (indexes.length < 2) return indexes[0];
  const counts = indexes.map((index) => {
    const tests = indexConditions(index.field, where);
    const count = handle.prepare(`SELECT count(*) FROM (SELECT 1 ${cellsMeeting(index, tests)} LIMIT ${UNSEEN_MAX})`);
    return Number(count.pluck().get({ stream, ...valuesOf(tests) }));
  });
  return indexes[counts.indexOf(Math.min(...counts))];
}

const valuesOf = (tests: Where) => Object.fromEntries(tests.map(({ value }, nth) => [`v${nth}`, value]));

const OPERATORS: Readonly<Record<Condition['test'], string>> = { eq: '=', gt: '>', gte: '>=', lt: '<', lte: '<=' };

function findBy(index: FieldIndex, tests: Where, isAbove: boolean): string {
  return `SELECT DISTINCT id ${cellsMeeting(index, tests)} ${isAbove ? 'AND id > @after' : ''} ORDER BY id LIMIT ${FOUND_MAX}`;
}

function cellsMeeting(index: FieldIndex, tests: Where): string {
  const conditions = tests.map(({ test }, nth) => `${FOUND_BY} ${OPERATORS[test]} json_extract(@v${nth}, '$')`);
  return `FROM cells WHERE stream = @stream AND epoch = ${EPOCH} AND ${cellsOf(index)} AND ${conditions.join(' AND ')}`;
}
