import type { AttributeValue } from '@aws-sdk/client-dynamodb';
import { paginate } from '@tidemark/driver/dynamodb';
import { Fault, mapConcurrent } from '@tidemark/kernel';
import {
  FIRST_EPOCH,
  type MarkNotes,
  type Revisions,
  type ViewState,
  type StoredMark,
  type WatermarkState,
  startOfEpoch,
} from '../port.ts';
import { markCells, toMark } from '../rows.ts';
import {
  type Item,
  MARK,
  REGISTRY,
  type SortKeys,
  type ViewsTable,
  assertStorableStream,
  epochKeys,
  isStream,
  keyOf,
  parkedKeys,
  streamKey,
  streamKeys,
  streamOf,
} from './views-table.ts';

/**
 * The item `.mark` of a stream: `shown` and `build` are maps, one mark each; `shown_epoch` stands beside them for
 * readers of documents, and `last_epoch` is the highest epoch that was ever used. It is one item, so that every change
 * is one conditional write.
 */
type MarkItem = Item;

/** A mark as a map. */
type StoredMap = Readonly<Record<string, AttributeValue>>;

type Role = 'shown' | 'build';

export async function readMark(table: ViewsTable, stream: string, role: Role): Promise<StoredMark | null> {
  return isStream(stream) ? markOf(stream, await table.get(stream, MARK), role) : null;
}

export function markOf(stream: string, item: MarkItem | undefined, role: Role): StoredMark | null {
  const map = item?.[role]?.M;
  if (map === undefined) return null;
  const cell = (name: string) => map[name]?.N ?? map[name]?.S ?? '?';
  return toMark({
    stream,
    epoch: cell('epoch'),
    version: cell('version'),
    folded_through: cell('folded_through'),
    floor: cell('floor'),
    ahead: cell('ahead'),
    holes: cell('holes'),
    skipped: cell('skipped'),
    revisions: cell('revisions'),
  });
}

export function epochOf(item: MarkItem | undefined, role: Role): number | null {
  const epoch = item?.[role]?.M?.['epoch']?.N;
  return epoch === undefined ? null : Number(epoch);
}

/**
 * Takes one conditional write, or two for a build, since the first expects the shown epoch. When the stored mark is
 * already the given one, the answer to an earlier attempt was lost: this is `saved`. So two workers that save identical
 * marks may both succeed.
 */
export async function saveMark(
  table: ViewsTable,
  stream: string,
  epoch: number,
  watermark: WatermarkState,
  expectedVersion: number,
  revisions: Revisions,
  notes?: MarkNotes,
): Promise<'saved' | 'conflict'> {
  assertStorableStream(stream);
  const map = markMap(watermark, epoch, expectedVersion + 1, revisions, notes);
  if (expectedVersion === 0) return epoch === FIRST_EPOCH ? saveFirst(table, stream, map) : 'conflict';
  const shown = await replace(table, stream, 'shown', epoch, expectedVersion, map);
  if (shown === 'saved') return 'saved';
  const isBuild = Number(shown?.['build']?.M?.['epoch']?.N) === epoch;
  return isBuild && (await replace(table, stream, 'build', epoch, expectedVersion, map)) === 'saved'
    ? 'saved'
    : 'conflict';
}

function markMap(
  watermark: WatermarkState,
  epoch: number,
  version: number,
  revisions: Revisions,
  notes?: MarkNotes,
): StoredMap {
  const [foldedThrough, floor, ahead, holes, skipped, revisionsText] = markCells(watermark, revisions, notes);
  return {
    epoch: { N: String(epoch) },
    version: { N: String(version) },
    folded_through: { N: String(foldedThrough) },
    floor: { N: String(floor) },
    ahead: { S: ahead },
    holes: { S: holes },
    skipped: { S: skipped },
    revisions: { S: revisionsText },
  };
}

async function saveFirst(table: ViewsTable, stream: string, map: StoredMap): Promise<'saved' | 'conflict'> {
  await register(table, stream);
  const updated = await table.write(stream, MARK, {
    set: 'SET #shown = :mark, shown_epoch = :epoch, last_epoch = if_not_exists(last_epoch, :epoch)',
    condition: 'attribute_not_exists(#shown)',
    names: { '#shown': 'shown' },
    values: { ':mark': { M: map }, ':epoch': { N: String(FIRST_EPOCH) } },
  });
  return updated.kind === 'written' || holds(updated.item, 'shown', map) ? 'saved' : 'conflict';
}

/** The stored item, when the epoch or version is not the expected one. */
async function replace(
  table: ViewsTable,
  stream: string,
  role: Role,
  epoch: number,
  expectedVersion: number,
  map: StoredMap,
): Promise<'saved' | MarkItem | undefined> {
  const updated = await table.write(stream, MARK, {
    set: 'SET #role = :mark',
    condition: '#role.#epoch = :epoch AND #role.#version = :expected',
    names: { '#role': role, '#epoch': 'epoch', '#version': 'version' },
    values: { ':mark': { M: map }, ':epoch': { N: String(epoch) }, ':expected': { N: String(expectedVersion) } },
  });
  return updated.kind === 'written' || holds(updated.item, role, map) ? 'saved' : updated.item;
}

/** Whether exactly this mark is stored: the answer to the write that stored it was lost. */
function holds(item: MarkItem | undefined, role: Role, map: StoredMap): boolean {
  const stored = item?.[role]?.M;
  return Object.entries(map).every(([name, { N, S }]) => stored?.[name]?.N === N && stored?.[name]?.S === S);
}

/**
 * This runs before a stream's first mark, so that the list misses none. The list leaves out a registered stream without
 * a mark.
 */
async function register(table: ViewsTable, stream: string): Promise<void> {
  await table.write(REGISTRY, streamKey(stream), {
    set: 'SET #known = :yes',
    names: { '#known': 'known' },
    values: { ':yes': { BOOL: true } },
  });
}

/**
 * Lists the marks from the registry, in its order, without a Scan. A page costs a Query, and a strongly consistent read
 * for each stream.
 */
export async function listMarks(table: ViewsTable, after: string | null, limit: number): Promise<readonly ViewState[]> {
  const marks: ViewState[] = [];
  // The range includes `after` itself.
  for await (const { items } of paginate((from) => table.query(REGISTRY, streamKeys(after), limit + 1, from))) {
    const streams = items.map(({ sk }) => streamOf(sk!.S!)).filter((stream) => stream !== after);
    marks.push(...(await marksOf(table, streams)));
    if (marks.length >= limit) break;
  }
  return marks.slice(0, limit);
}

export async function marksOf(table: ViewsTable, streams: readonly string[]): Promise<ViewState[]> {
  const items = await table.getAll(streams.filter(isStream).map((stream) => keyOf(stream, MARK)));
  const byStream = new Map(items.map((item) => [item['stream_id']!.S!, item]));
  return streams.flatMap((stream) => {
    const item = byStream.get(stream);
    const mark = markOf(stream, item, 'shown');
    if (mark === null) return [];
    return [{ stream, mark, build: markOf(stream, item, 'build'), mayHaveRetiredRows: mark.epoch > FIRST_EPOCH }];
  });
}

/** Each lost attempt means that another worker began or ended an epoch of the stream. */
const ATTEMPTS_MAX = 20;

export async function startBuild(
  table: ViewsTable,
  stream: string,
  revisions: Revisions,
  erasedThrough?: bigint,
): Promise<StoredMark | 'conflict'> {
  assertStorableStream(stream);
  const first = startOfEpoch(erasedThrough);
  await register(table, stream);
  let item = await table.get(stream, MARK);
  for (let attempts = 0; attempts < ATTEMPTS_MAX; attempts++) {
    if (epochOf(item, 'build') !== null) return 'conflict';
    const last = lastEpoch(item);
    const epoch = Math.max(last, FIRST_EPOCH) + 1;
    const isLast = last === 0 ? 'attribute_not_exists(last_epoch)' : 'last_epoch = :last';
    const updated = await table.write(stream, MARK, {
      set: 'SET #build = :mark, last_epoch = :epoch',
      condition: `attribute_not_exists(#build) AND ${isLast}`,
      names: { '#build': 'build' },
      values: {
        ':mark': { M: markMap(first.watermark, epoch, 1, revisions, first.notes) },
        ':epoch': { N: String(epoch) },
        ...(last === 0 ? {} : { ':last': { N: String(last) } }),
      },
    });
    if (updated.kind === 'written') return { ...first, epoch, version: 1, revisions };
    item = updated.item;
  }
  const what = `the epochs of stream ${JSON.stringify(stream)} are being changed by too many workers`;
  throw new Fault('unavailable', what);
}

export async function switchTo(table: ViewsTable, stream: string, epoch: number): Promise<'switched' | 'conflict'> {
  if (!isStream(stream)) return 'conflict';
  const updated = await table.write(stream, MARK, {
    set: 'SET #shown = #build, shown_epoch = :epoch REMOVE #build',
    condition: '#build.#epoch = :epoch AND (attribute_not_exists(#shown) OR #shown.#folded <= #build.#folded)',
    names: { '#shown': 'shown', '#build': 'build', '#epoch': 'epoch', '#folded': 'folded_through' },
    values: { ':epoch': { N: String(epoch) } },
  });
  return updated.kind === 'written' || epochOf(updated.item, 'shown') === epoch ? 'switched' : 'conflict';
}

export async function abandonBuild(table: ViewsTable, stream: string, epoch: number): Promise<void> {
  if (!isStream(stream)) return;
  await table.write(stream, MARK, {
    set: 'REMOVE #build',
    condition: '#build.#epoch = :epoch',
    names: { '#build': 'build', '#epoch': 'epoch' },
    values: { ':epoch': { N: String(epoch) } },
  });
}

/**
 * Deletes item by item; a document is one item with all its cells. An epoch up to the highest that is neither shown nor
 * built is never used again, so epochs that begin meanwhile are not touched.
 */
export async function dropEpochs(table: ViewsTable, stream: string, limit: number, callsMax: number): Promise<number> {
  if (!isStream(stream)) return 0;
  const item = await table.get(stream, MARK);
  let dropped = 0;
  for (const [first, last] of unusedEpochs(item)) {
    for (const range of [epochKeys(first, last), parkedKeys(first, last)])
      dropped += await drop(table, stream, range, limit - dropped, callsMax);
    if (dropped >= limit) break;
  }
  return dropped;
}

/** Deletes the first items of the range, and returns how many. */
export async function drop(
  table: ViewsTable,
  stream: string,
  range: SortKeys,
  limit: number,
  callsMax: number,
): Promise<number> {
  if (limit <= 0) return 0;
  const { items } = await table.query(stream, range, limit, undefined, 'sk');
  await mapConcurrent(items, callsMax, ({ sk }) => table.delete(stream, sk!.S!));
  return items.length;
}

/**
 * Returns the ranges below, between and above the epochs in use. While nothing is shown, the first epoch may still
 * become the shown one.
 */
function unusedEpochs(item: MarkItem | undefined): (readonly [first: number, last: number])[] {
  const shown = epochOf(item, 'shown');
  if (shown === null) return [];
  const used = [shown, epochOf(item, 'build') ?? shown, lastEpoch(item) + 1].sort((a, b) => a - b);
  const ranges = used.map((next, at) => [(used[at - 1] ?? 0) + 1, next - 1] as const);
  return ranges.filter(([first, last]) => first <= last);
}

/** Returns the highest epoch that was ever used, or 0 if none was. */
function lastEpoch(item: MarkItem | undefined): number {
  return Number(item?.['last_epoch']?.N ?? 0);
}
