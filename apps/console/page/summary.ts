import type { FoldSummary, FoldedStream } from '@tidemark/wire/responses';
import { get, type Read } from './api.ts';
import { count } from './text.ts';

const SUMS = ['streams', 'heads', 'watermarks', 'lag_ops', 'holes', 'parked', 'not_folded'] as const;
/** The fold-worker counts parked ops up to here in a stream. */
export const PARKED_COUNT_MAX = 1000n;
const PAGES_MAX = 100;

export type Progress = Pick<StreamRow, 'head' | 'folded_through' | 'lag_ops' | 'holes' | 'build'>;

export type StreamRow = Read<FoldedStream>;

export const parkedText = (parked: bigint): string => `${parked >= PARKED_COUNT_MAX ? '≥ ' : ''}${count(parked)}`;

export type Summary = Read<FoldSummary>;

/** Summarises all streams. If the result has a `next`, it covers only the first PAGES_MAX pages. */
export async function summaryOfAll(): Promise<Summary> {
  const page = (after: string | null) => get<Summary>('fold-worker', '/v1/fold/summary', { after });
  let all = await page(null);
  for (let pages = 1; all.next !== null && pages < PAGES_MAX; pages++) all = joined(all, await page(all.next));
  return all;
}

function joined(a: Summary, b: Summary): Summary {
  return {
    ...b,
    ...Object.fromEntries(SUMS.map((name) => [name, a[name] + b[name]])),
    parked_most: a.parked_most > b.parked_most ? a.parked_most : b.parked_most,
    foremost: [...a.foremost, ...b.foremost].sort(byNeed).slice(0, 5),
    rejects: [...a.rejects, ...b.rejects],
  };
}

/** Orders streams as the fold-worker orders those of one page. */
const byNeed = (a: StreamRow, b: StreamRow): number =>
  b.holes.length - a.holes.length ||
  Number(b.parked - a.parked || b.lag_ops - a.lag_ops || b.not_folded - a.not_folded || b.head - a.head);
