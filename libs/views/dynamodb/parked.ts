import { paginate } from '@tidemark/driver/dynamodb';
import { isPassed } from '../changes.ts';
import type { ParkedOp } from '../port.ts';
import { parkedText, toParked } from '../rows.ts';
import { epochOf, markOf } from './marks.ts';
import {
  assertStorableStream,
  isStream,
  MARK,
  parkedKey,
  parkedKeys,
  parkedSeq,
  type ViewsTable,
} from './views-table.ts';

export async function park(table: ViewsTable, stream: string, epoch: number, op: ParkedOp): Promise<void> {
  assertStorableStream(stream);
  await table.write(stream, parkedKey(epoch, op.seq), {
    set: 'SET #op = :op',
    names: { '#op': 'op' },
    values: { ':op': { S: parkedText(op) } },
  });
}

export async function listParked(
  table: ViewsTable,
  stream: string,
  epoch: number,
  after: bigint,
  limit: number,
): Promise<readonly ParkedOp[]> {
  if (!isStream(stream)) return [];
  const range = { ...parkedKeys(epoch, epoch), from: parkedKey(epoch, after < 0n ? 0n : after + 1n) };
  const ops: ParkedOp[] = [];
  for await (const page of paginate((from) => table.query(stream, range, limit - ops.length, from))) {
    for (const { sk, op } of page.items) ops.push(toParked({ seq: String(parkedSeq(sk!.S!)), op: op?.S ?? '' }));
    if (ops.length >= limit) break;
  }
  return ops;
}

export async function unpark(table: ViewsTable, stream: string, epoch: number, seq: bigint): Promise<void> {
  if (isStream(stream)) await table.delete(stream, parkedKey(epoch, seq));
}

/** The rows of an epoch. */
export interface EpochRows {
  readonly table: ViewsTable;
  readonly stream: string;
  readonly epoch: number;
}

export interface SettledSeqs {
  /** The position of the mark. */
  readonly through: bigint;
  /** The given seqs whose ops are settled: passed by the mark, neither skipped nor parked. */
  readonly seqs: ReadonlySet<bigint>;
}

const PARKED_PAGE = 1000;

/** The mark is read before the parked ops: an op is parked before the mark passes it. */
export async function settledOf(
  { table, stream, epoch }: EpochRows,
  requested: readonly bigint[],
): Promise<SettledSeqs> {
  const item = await table.get(stream, MARK);
  const role = epochOf(item, 'build') === epoch ? 'build' : 'shown';
  const mark = epochOf(item, role) === epoch ? markOf(stream, item, role) : null;
  if (mark === null) return { through: 0n, seqs: new Set() };
  const passed = requested.filter((seq) => isPassed(mark.watermark, seq)).sort((a, b) => (a < b ? -1 : 1));
  const seqs = new Set(passed);
  const last = passed.at(-1) ?? 0n;
  for (let after = (passed[0] ?? 1n) - 1n; after < last;) {
    const page = await listParked(table, stream, epoch, after, PARKED_PAGE);
    for (const { seq } of page) seqs.delete(seq);
    after = page.length < PARKED_PAGE ? last : page.at(-1)!.seq;
  }
  return { through: mark.watermark.foldedThrough, seqs };
}
