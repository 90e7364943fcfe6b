import type { PostgresConnection, Statement } from '@tidemark/driver/postgres';
import { COUNTED_MAX, FOUND_MAX, type Lookup, lookupsOf, narrowest, needCounting } from '../lookups.ts';
import { DOCUMENTS_PAGE_BYTES_MAX, type Document, type DocumentPage, type Where } from '../port.ts';
import { type CellRow, PageReader, toDocument } from '../rows.ts';
import { INDEXES, UNSURE, cellsOf, keyBytes, keyOf } from './indexes.ts';
import { cutAtNul, isStorable } from './schema.ts';

const CELL = 'id, field, member, shape, rank, lamport, site, seq, value';
const SHOWN = `(SELECT epoch FROM view_marks WHERE stream = $1 AND role = 'shown')`;

const ONE = `
  SELECT ${CELL} FROM view_cells
  WHERE stream = $1 AND epoch = ${SHOWN} AND kind = $2 AND id = $3 AND value IS NOT NULL`;

/**
 * The next cells, up to a number of cells and a sum of bytes, but at least one. Postgres knows the length of a large text without reading it, so
 * cells behind the end are neither read nor sent.
 */
const NEXT = (above: string) => `
  SELECT ${CELL} FROM (
    SELECT *, sum(bytes) OVER (ORDER BY id, field, member) AS upto FROM (
      SELECT ${CELL}, octet_length(value)::bigint AS bytes FROM view_cells
      WHERE stream = $1 AND epoch = ${SHOWN} AND kind = $2 AND value IS NOT NULL ${above}
      ORDER BY id, field, member LIMIT $3
    ) cells
  ) summed
  WHERE upto <= $4 OR upto = bytes ORDER BY id, field, member`;

const FROM_START = NEXT('');
const ABOVE_ID = NEXT('AND id > $5');
const ABOVE_CELL = NEXT('AND (id, field, member) > ($5, $6, $7)');

const CELLS_MAX = 1000;

export async function readDocument(
  connection: PostgresConnection,
  stream: string,
  kind: string,
  id: string,
): Promise<Document | null> {
  if (!isStorable(stream, kind, id)) return null;
  const rows = await connection.read<CellTuple>({ text: ONE, values: [stream, kind, id] });
  return toDocument(kind, id, rows.map(toRow));
}

/** One snapshot, read in steps. A small page needs only one. */
export async function readPage(
  connection: PostgresConnection,
  stream: string,
  kind: string,
  after: string | null,
  limit: number,
  bytesMax = DOCUMENTS_PAGE_BYTES_MAX,
  where: Where = [],
): Promise<DocumentPage> {
  const reader = new PageReader({ kind, limit, bytesMax, where });
  if (!isStorable(stream, kind)) return reader.page(true);
  // Most documents have few members. One more cell shows that the page has ended. Conditions may pass many documents.
  const cellsMax = where.length > 0 ? CELLS_MAX : Math.min(4 * limit + 1, CELLS_MAX);
  const start = [stream, kind, cellsMax, bytesMax];
  return connection.snapshot(async (ask) => {
    const lookup = where.length === 0 ? undefined : await bestLookup(ask, stream, lookupsOf(kind, where));
    if (lookup !== undefined) return readFound(ask, stream, lookup, after, reader);
    let step =
      after === null ? { text: FROM_START, values: start } : { text: ABOVE_ID, values: [...start, cutAtNul(after)] };
    for (;;) {
      const rows = (await ask<CellTuple>(step)).map(toRow);
      if (!rows.every((row) => reader.take(row))) return reader.page(false);
      const last = rows.at(-1);
      if (!last) return reader.page(true);
      step = { text: ABOVE_CELL, values: [...start, last.id, last.field, last.member] };
    }
  });
}

type Ask = Parameters<Parameters<PostgresConnection['snapshot']>[0]>[0];

/** The planner has no statistics of the keys, and would often read all cells that an index finds only to sort them. */
const IN_INDEX_ORDER = 'SET LOCAL enable_bitmapscan = off; SET LOCAL enable_seqscan = off; SET LOCAL jit = off';

/** Undefined: no index helps. */
async function bestLookup(ask: Ask, stream: string, possible: readonly Lookup[]): Promise<Lookup | undefined> {
  const names = (await ask<[string]>({ text: `${INDEXES} AND indisvalid`, values: [] })).map(([name]) => name);
  const lookups = possible.filter(({ name }) => names.includes(name));
  if (lookups.length > 0) await ask({ text: IN_INDEX_ORDER, values: [] });
  if (!needCounting(lookups)) return lookups[0];
  const counts: number[] = [];
  for (const lookup of lookups) {
    const { selects, values } = cellsFound(stream, lookup);
    const text = `SELECT count(*) FROM (${selects.join(' UNION ALL ')} LIMIT ${COUNTED_MAX}) found`;
    const [count] = await ask<[bigint]>({ text, values });
    counts.push(Number(count![0]));
  }
  return narrowest(lookups, counts);
}

/** One look-up for each id. With `id = ANY` the planner reads the whole kind as long as its statistics do not know the stream. */
const SEVERAL = `
  SELECT ${CELL} FROM unnest($3::text[]) AS found (wanted), LATERAL (
    SELECT ${CELL} FROM view_cells
    WHERE stream = $1 AND epoch = ${SHOWN} AND kind = $2 AND id = wanted AND value IS NOT NULL OFFSET 0
  ) cells
  ORDER BY id, field, member`;

/** The next documents that an index finds; the reader decides which of them are meant. */
async function readFound(
  ask: Ask,
  stream: string,
  lookup: Lookup,
  after: string | null,
  reader: PageReader,
): Promise<DocumentPage> {
  for (let from = after === null ? null : cutAtNul(after); ;) {
    const ids = (await ask<[string]>(idsOf(stream, lookup, from))).map(([id]) => id);
    const values = [stream, lookup.index.kind, ids];
    const rows = ids.length === 0 ? [] : await ask<CellTuple>({ text: SEVERAL, values });
    if (!rows.map(toRow).every((row) => reader.take(row))) return reader.page(false);
    if (ids.length < FOUND_MAX) return reader.page(true);
    from = ids.at(-1)!;
  }
}

function idsOf(stream: string, lookup: Lookup, after: string | null): Statement {
  const { selects, values } = cellsFound(stream, lookup);
  const [keyed, unsure] = selects;
  const above = after === null ? '' : `WHERE id > $${values.length + 1}`;
  const next = (cells: string) => `(SELECT DISTINCT id FROM (${cells}) found ${above} ORDER BY id LIMIT ${FOUND_MAX})`;
  // Without OFFSET the planner may walk through all ids in their order, in the hope of meeting a key of the range soon.
  const parts = [next(lookup.isPoint ? keyed : `${keyed} OFFSET 0`), next(unsure)];
  return {
    text: `${parts.join(' UNION ')} ORDER BY id LIMIT ${FOUND_MAX}`,
    values: after === null ? values : [...values, after],
  };
}

/** Selects the ids of the cells that have a key of the look-up, and of the unsure ones. */
function cellsFound(stream: string, { index, from, to, isPoint }: Lookup) {
  const cells = `SELECT id FROM view_cells WHERE stream = $1 AND epoch = ${SHOWN} AND ${cellsOf(index)} AND ${keyOf(index)}`;
  return {
    selects: [`${cells} ${isPoint ? '= $2' : 'BETWEEN $2 AND $3'}`, `${cells} = ${UNSURE}`] as const,
    values: [stream, ...(isPoint ? [from] : [from, to]).map(keyBytes)],
  };
}

type CellTuple = [string, string, string, CellRow['shape'], bigint, bigint, bigint, bigint, string];

function toRow([id, field, member, shape, rank, lamport, site, seq, value]: CellTuple): CellRow {
  return { id, field, member, shape, rank, lamport, site, seq, value };
}
