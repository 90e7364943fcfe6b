import { paginate } from '@tidemark/driver/dynamodb';
import { Fault, compareUtf8 } from '@tidemark/kernel';
import {
  type CellPage,
  DOCUMENTS_PAGE_BYTES_MAX,
  type Document,
  type DocumentPage,
  type RowSearch,
  type SeqRange,
  type Where,
} from '../port.ts';
import { isInRanges } from '../cell-rows.ts';
import { type PageBounds, PageReader } from '../reading.ts';
import { seen } from '../selection.ts';
import { seqsIn, toCells, toDocument } from './cells.ts';
import {
  documentKey,
  epochKeys,
  fitsKey,
  isStream,
  keyOf,
  kindKeys,
  kindOf,
  MARK,
  prefixKeys,
  type ViewsTable,
} from './views-table.ts';

/** A switch of epochs during a read is rare. */
const EPOCHS_MAX = 5;

/**
 * Two strongly consistent reads. When another epoch is shown meanwhile, a missing document is read again there: it may
 * have been dropped with the old epoch.
 */
export async function readDocument(
  table: ViewsTable,
  stream: string,
  kind: string,
  id: string,
): Promise<Document | null> {
  if (!isStream(stream) || !kind.isWellFormed() || !id.isWellFormed()) return null;
  return inShownEpoch(table, stream, null, async (epoch) => {
    const sk = documentKey(epoch, kind, id);
    const item = fitsKey(sk) ? await table.get(stream, sk) : undefined;
    return { answer: item ? seen(toDocument(kind, item)) : null, isCertain: item !== undefined };
  });
}

/**
 * Strongly consistent reads of up to 1 MB. Each document is as it was at some moment of the call. Every document that
 * existed before the call is in the page, since a page is read again when another epoch is shown at its end.
 */
export async function readPage(
  table: ViewsTable,
  stream: string,
  kind: string,
  after: string | null,
  limit: number,
  bytesMax = DOCUMENTS_PAGE_BYTES_MAX,
  where: Where = [],
  prefix = '',
): Promise<DocumentPage> {
  const nothing = { documents: [], next: null };
  if (!isStream(stream) || !kind.isWellFormed() || !prefix.isWellFormed()) return nothing;
  // DynamoDB refuses a range that ends before it begins.
  if (after !== null && compareUtf8(after, prefix) > 0 && !after.startsWith(prefix)) return nothing;
  return inShownEpoch<DocumentPage>(table, stream, nothing, async (epoch) => {
    const page = await pageOf(table, stream, epoch, after, prefix, { kind, limit, bytesMax, where });
    return { answer: page, isCertain: false };
  });
}

/** Documents that a condition leaves out are read all the same, so more are asked for at once. */
const FILTERED_ITEMS = 1000;

async function pageOf(
  table: ViewsTable,
  stream: string,
  epoch: number,
  after: string | null,
  prefix: string,
  bounds: PageBounds,
): Promise<DocumentPage> {
  const reader = new PageReader(bounds);
  const range = prefixKeys(epoch, bounds.kind, after, prefix);
  // One more shows whether there is a next page; and the range may include `after` itself.
  const limit = (): number => (bounds.where.length > 0 ? FILTERED_ITEMS : reader.room + 2);
  for await (const page of paginate((from) => table.query(stream, range, limit(), from))) {
    for (const item of page.items) {
      const document = toDocument(bounds.kind, item);
      if (!document.id.startsWith(prefix)) return reader.page(true);
      if (after !== null && compareUtf8(document.id, after) <= 0) continue;
      if (reader.isFull) return reader.page(false);
      reader.add(document);
    }
  }
  return reader.page(true);
}

export async function searchRows(
  table: ViewsTable,
  stream: string,
  epoch: number,
  seqs: readonly SeqRange[],
  after: string | null,
): Promise<RowSearch> {
  const from = after === null ? undefined : keyOf(stream, after);
  const { items, LastEvaluatedKey } = await table.query(stream, epochKeys(epoch, epoch), CELL_ITEMS_MAX, from);
  if (items.flatMap(seqsIn).some((seq) => isInRanges(seq, seqs))) return { kind: 'found' };
  const next = LastEvaluatedKey?.['sk']?.S;
  return next === undefined ? { kind: 'none' } : { kind: 'more', next };
}

export async function listKinds(table: ViewsTable, stream: string, epoch: number): Promise<string[]> {
  const kinds: string[] = [];
  for (let keys = epochKeys(epoch, epoch); ;) {
    const sk = (await table.query(stream, keys, 1, undefined, 'sk')).items[0]?.['sk']?.S;
    if (sk === undefined) return kinds;
    kinds.push(kindOf(sk));
    keys = { ...keys, from: kindKeys(epoch, kindOf(sk), null).to };
  }
}

/**
 * An epoch's rows are dropped only after another epoch is shown: an answer is complete if its epoch is still shown
 * afterwards.
 */
async function inShownEpoch<T>(
  table: ViewsTable,
  stream: string,
  nothing: T,
  read: (epoch: number) => Promise<{ readonly answer: T; readonly isCertain: boolean }>,
): Promise<T> {
  let shown = await shownEpoch(table, stream);
  for (let epochs = 0; epochs < EPOCHS_MAX; epochs++) {
    if (shown === null) return nothing;
    const { answer: result, isCertain } = await read(shown);
    const now = isCertain ? shown : await shownEpoch(table, stream);
    if (now === shown) return result;
    shown = now;
  }
  throw new Fault(
    'unavailable',
    `the shown epoch of stream ${JSON.stringify(stream)} changed ${EPOCHS_MAX} times during a read`,
  );
}

async function shownEpoch(table: ViewsTable, stream: string): Promise<number | null> {
  const epoch = (await table.get(stream, MARK, 'shown_epoch'))?.['shown_epoch']?.N;
  return epoch === undefined ? null : Number(epoch);
}

/** DynamoDB ends a page at one megabyte. */
const CELL_ITEMS_MAX = 1000;

export async function readCells(
  table: ViewsTable,
  stream: string,
  epoch: number,
  after: string | null,
): Promise<CellPage> {
  const from = after === null ? undefined : keyOf(stream, after);
  const { items, LastEvaluatedKey: next } = await table.query(stream, epochKeys(epoch, epoch), CELL_ITEMS_MAX, from);
  return { cells: items.flatMap((item) => toCells(kindOf(item['sk']!.S!), item)), next: next?.['sk']?.S ?? null };
}
