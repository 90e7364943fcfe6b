import { Fault, mapConcurrent } from '@tidemark/kernel';
import {
  KEPT_SEQS,
  assertWellFormed,
  beats,
  changeFault,
  fieldsToTidy,
  isTagged,
  seqOf,
  strongest,
} from '../changes.ts';
import { RefusedChanges, type ViewChange } from '../port.ts';
import {
  type CellWrite,
  ITEM_BYTES_MAX,
  attributesBytes,
  cellWrite,
  growth,
  leftOf,
  nameOfCell,
  seqsOfRemoved,
  updateOf,
} from './cells.ts';
import { type EpochRows, settledOf } from './parked.ts';
import {
  type Item,
  SORT_KEY_BYTES_MAX,
  type ViewsTable,
  assertStorableStream,
  documentKey,
  fitsKey,
} from './views-table.ts';

export interface ApplyOptions {
  readonly table: ViewsTable;
  /** Documents that one call writes at the same time. */
  readonly callsMax: number;
}

/** DynamoDB's limit for an attribute's name, which holds field and member. */
const NAME_BYTES_MAX = 65_535;

/**
 * Documents are written in parallel, each by itself: transactions would double the price of each write and gain
 * nothing. Repeating everything after a crash costs one refused request per document. A full document does not hold up
 * others.
 */
export async function apply(
  { table, callsMax }: ApplyOptions,
  stream: string,
  epoch: number,
  all: readonly ViewChange[],
): Promise<void> {
  assertWellFormed(stream, all);
  assertStorableStream(stream);
  const rows = { table, stream, epoch };
  const documents = [...Map.groupBy(all, ({ kind, id }) => documentKey(epoch, kind, id))];
  const unfit = documents.flatMap(([sk, changes]) => unfitOf(stream, sk, changes));
  if (unfit.length > 0) throw new RefusedChanges(new Map(unfit), all);
  const full = await mapConcurrent(documents, callsMax, async ([sk, changes]) => {
    const writer = new DocumentWriter(rows, sk);
    const refused = await writer.write(changes);
    return { refused: refused.map((change) => [change, tooLarge(change, writer.keptBytes)] as const), changes };
  });
  const refused = full.flatMap((document) => document.refused);
  if (refused.length > 0) {
    const ofFull = full.flatMap((document) => (document.refused.length > 0 ? document.changes : []));
    throw new RefusedChanges(new Map(refused), ofFull);
  }
  const toTidy = new Set(fieldsToTidy(all).map(({ kind, id }) => documentKey(epoch, kind, id)));
  await mapConcurrent([...toTidy], callsMax, async (sk) => forget(rows, sk, await table.get(stream, sk), KEPT_SEQS));
}

type Refusal = readonly [change: ViewChange, why: Fault];

/** Changes of one document that can never be stored, as far as this is known before anything is sent. */
function unfitOf(stream: string, sk: string, changes: readonly ViewChange[]): Refusal[] {
  const frame = Buffer.byteLength(stream) + Buffer.byteLength(sk) + Buffer.byteLength('stream_idsk');
  const whyNot = (change: ViewChange): Fault | null => {
    const nameBytes = Buffer.byteLength(nameOfCell(change));
    const valueBytes = change.effect === 'remove' ? 0 : Buffer.byteLength(change.value);
    if (!fitsKey(sk))
      return changeFault('too_large', change, `its name takes more than ${SORT_KEY_BYTES_MAX} bytes of a key`);
    if (frame + nameBytes + valueBytes > ITEM_BYTES_MAX) return tooLarge(change);
    if (nameBytes <= NAME_BYTES_MAX) return null;
    return changeFault('too_large', change, `its field and member take more than ${NAME_BYTES_MAX} bytes`);
  };
  if (strongest(changes).every((change) => whyNot(change) === null)) return [];
  return changes.flatMap((change) => {
    const why = whyNot(change);
    return why === null ? [] : [[change, why] as const];
  });
}

/** Fewer bytes are not worth a mention. */
const KEPT_BYTES_MIN = 10_000;

function tooLarge(change: ViewChange, keptBytes = 0): Fault {
  const removed = `, with ${keptBytes} bytes of removed members that are kept until the stream is rebuilt,`;
  const what = `its document${keptBytes < KEPT_BYTES_MIN ? '' : removed}`;
  return changeFault('too_large', change, `${what} would take more than the ${ITEM_BYTES_MAX} bytes of an item`);
}

/** An expression has 4 KB at most, and a cell takes up to 56 bytes of the condition. */
const CELLS_MAX = 70;
/** Each lost attempt means that another worker wrote a part of the same document. */
const ATTEMPTS_MAX = 20;

/** What remains to be written of a document. */
interface Left {
  readonly cells: readonly CellWrite[];
  /** See updateOf. */
  readonly settled: string | null;
}

/** Writes what one call changes in one document. */
class DocumentWriter {
  readonly #rows: EpochRows;
  readonly #sk: string;
  /**
   * An item for which we count more bytes is too large. A refused write may lower this slightly below DynamoDB's limit.
   */
  #bytesMax = ITEM_BYTES_MAX;
  #item: Item | undefined;

  constructor(rows: EpochRows, sk: string) {
    this.#rows = rows;
    this.#sk = sk;
  }

  /**
   * Writes groups of cells, each in one conditional UpdateItem that succeeds only if every cell of it changes
   * something. If the condition fails, the stored item shows which cells still do, and those are sent again.
   *
   * Returns the changes of the ops for which the document has no room, once DynamoDB has refused some and nothing in
   * the document can be forgotten. Some of the other changes may not be stored then.
   */
  async write(changes: readonly ViewChange[]): Promise<readonly ViewChange[]> {
    const { table, stream } = this.#rows;
    let left: Left = { cells: strongest(changes).map(cellWrite), settled: null };
    for (let lost = 0; left.cells.length > 0;) {
      const group = left.cells.slice(0, groupSize(left.cells));
      const updated = await table.update(stream, this.#sk, updateOf(group, left.settled));
      if (updated.kind === 'written') {
        left = { ...left, cells: left.cells.slice(group.length) };
        continue;
      }
      const item = updated.kind === 'refused' ? updated.item : await table.get(stream, this.#sk);
      const before = left.cells.length;
      left = await this.#stillLeft(left.cells, item);
      if (updated.kind === 'refused') {
        if (++lost > ATTEMPTS_MAX) throw contended(table.name, this.#sk);
        continue;
      }
      // DynamoDB checks the size before the condition: cells that change nothing may have been what was too large.
      if (left.cells.length < before || (await forget(this.#rows, this.#sk, item, 0))) continue;
      return this.#overflow(changes, left.cells, item);
    }
    return [];
  }

  /**
   * The bytes that a full document spends on removed members that cannot be forgotten, because their add was not seen,
   * or an older build removed them without noting it.
   */
  get keptBytes(): number {
    const kept = Object.entries(this.#item ?? {}).filter(([, cell]) => cell.M?.['x'] && !seqsOfRemoved(cell));
    return attributesBytes(Object.fromEntries(kept));
  }

  async #stillLeft(cells: readonly CellWrite[], item: Item | undefined): Promise<Left> {
    const left = cells.map((cell) => leftOf(cell, item)).filter((cell) => cell !== null);
    const settled = item?.['settled']?.N;
    if (settled === undefined) return { cells: left, settled: null };
    const seqs = left.flatMap(({ change }) => (isTagged(change) ? [seqOf(change)] : []));
    const doubtful = seqs.filter((seq) => seq <= BigInt(settled));
    if (doubtful.length === 0) return { cells: left, settled: null };
    const repeats = (await settledOf(this.#rows, doubtful)).seqs;
    const isNew = ({ change }: CellWrite) => !isTagged(change) || !repeats.has(seqOf(change));
    return { cells: left.filter(isNew), settled: doubtful.every((seq) => repeats.has(seq)) ? null : settled };
  }

  /**
   * Returns the ops that are too large by themselves. If there are none, writes the older half of the ops, and then the
   * newer half.
   */
  async #overflow(
    changes: readonly ViewChange[],
    left: readonly CellWrite[],
    item: Item | undefined,
  ): Promise<readonly ViewChange[]> {
    this.#item = item;
    const bytes = attributesBytes(item ?? {});
    const freed = left.reduce((sum, cell) => sum + Math.max(0, -growth(cell, item)), 0);
    const tooLarge = new Set(withoutRoom(changes, item, this.#bytesMax - bytes + freed).map(seqOf));
    if (tooLarge.size > 0) return changes.filter((change) => tooLarge.has(seqOf(change)));
    const seqs = [...new Set(changes.map(seqOf))].sort((a, b) => (a < b ? -1 : 1));
    if (seqs.length === 1) {
      const grown = left.reduce((sum, cell) => sum + growth(cell, item), bytes);
      this.#bytesMax = Math.min(this.#bytesMax, grown - 1);
      return changes;
    }
    const middle = seqs[seqs.length >>> 1]!;
    const older = await this.write(changes.filter((change) => seqOf(change) < middle));
    return [...older, ...(await this.write(changes.filter((change) => seqOf(change) >= middle)))];
  }
}

/**
 * Cells that do not fit one item together are sent in parts: a request has limits too, and some cells may be older than
 * what is stored.
 */
function groupSize(cells: readonly CellWrite[]): number {
  let bytes = 0;
  const end = cells.findIndex((cell, at) => (bytes += growth(cell, undefined)) > ITEM_BYTES_MAX || at === CELLS_MAX);
  return end < 0 ? cells.length : Math.max(end, 1);
}

/**
 * Returns for each cell the strongest changes, down to the first that fits: a weaker change than that one has no
 * effect.
 */
function withoutRoom(changes: readonly ViewChange[], item: Item | undefined, room: number): ViewChange[] {
  const fits = (change: ViewChange) => {
    const write = leftOf(cellWrite(change), item);
    return write === null || growth(write, item) <= room;
  };
  return [...Map.groupBy(changes, nameOfCell).values()].flatMap((ofCell) => {
    const strongestFirst = ofCell.toSorted((a, b) => (beats(a, b) ? -1 : 1));
    const at = strongestFirst.findIndex(fits);
    return at < 0 ? strongestFirst : strongestFirst.slice(0, at);
  });
}

function contended(table: string, sk: string): Fault {
  const text = `the document ${JSON.stringify(sk)} of the DynamoDB table "${table}" is being written by too many workers`;
  return new Fault('unavailable', text, { outcome: 'partly' });
}

/** An expression has 4 KB at most, and a name with its comma takes four bytes. */
const FORGOTTEN_MAX = 1000;

/**
 * Deletes removed members whose add and remove are settled from the document, and returns whether there were any. The
 * document's attribute `settled` then says that a change up to that seq may repeat one that was forgotten. `kept`: see
 * KEPT_SEQS.
 */
async function forget(rows: EpochRows, sk: string, item: Item | undefined, kept: number): Promise<boolean> {
  const removed = Object.entries(item ?? {}).flatMap(([name, cell]) => {
    const seqs = seqsOfRemoved(cell);
    return seqs === null ? [] : [{ name, seqs }];
  });
  if (removed.length === 0) return false;
  const settled = await settledOf(
    rows,
    removed.flatMap(({ seqs }) => seqs),
  );
  const isOld = (seq: bigint) => settled.seqs.has(seq) && seq + BigInt(kept) <= settled.through;
  const gone = removed.filter(({ seqs }) => seqs.every(isOld)).slice(0, FORGOTTEN_MAX);
  if (gone.length === 0) return false;
  const names = Object.fromEntries(gone.map(({ name }, nth) => [`#${nth.toString(36)}`, name]));
  await rows.table.write(rows.stream, sk, {
    set: `SET #settled = :through REMOVE ${Object.keys(names).join()}`,
    condition: 'attribute_not_exists(#settled) OR #settled <= :through',
    names: { ...names, '#settled': 'settled' },
    values: { ':through': { N: String(settled.through) } },
  });
  return true;
}
