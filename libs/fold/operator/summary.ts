import type { Clock } from '@tidemark/kernel';
import type { OpStore } from '@tidemark/op-store';
import { parseStreamName } from '@tidemark/wire';
import type { FoldSummary, FoldedStream, Paged } from '@tidemark/wire/responses';

interface Sources {
  readonly page: (after: string | null, limit: number) => Promise<Paged<'streams', FoldedStream>>;
  readonly opStore: Pick<OpStore, 'floor'>;
  readonly clock: Clock;
}

const STREAMS_MAX = 1000;
const MS_MAX = 2000;
const FOREMOST_MAX = 5;

/**
 * Reads pages of streams until it has `limit` of them or MS_MAX have passed, so that a slow store answers in time.
 */
export async function summarise(
  { page, opStore, clock }: Sources,
  after: string | null,
  limit = STREAMS_MAX,
): Promise<FoldSummary> {
  const untilMs = clock.monotonic() + MS_MAX;
  const all: FoldedStream[] = [];
  let next = after;
  do {
    const found = await page(next, limit - all.length);
    all.push(...found.streams);
    next = found.next;
  } while (next !== null && all.length < limit && clock.monotonic() < untilMs);
  const rejects = [];
  for (const { stream, head } of all.filter(holdsRejects)) {
    const floor = await opStore.floor(stream);
    if (head > floor) rejects.push({ stream, head, floor });
  }
  const sum = (of: (stream: FoldedStream) => bigint | number) =>
    all.reduce((total, stream) => total + BigInt(of(stream)), 0n);
  return {
    streams: all.length,
    heads: sum(({ head }) => head),
    watermarks: sum(({ folded_through }) => folded_through),
    lag_ops: sum(({ lag_ops }) => lag_ops),
    holes: Number(sum(({ holes }) => holes.length)),
    parked: Number(sum(({ parked }) => parked)),
    parked_most: Math.max(0, ...all.map(({ parked }) => parked)),
    not_folded: Number(sum(({ not_folded }) => not_folded)),
    foremost: all.toSorted(byNeed).slice(0, FOREMOST_MAX),
    rejects,
    next,
  };
}

const holdsRejects = ({ stream }: FoldedStream): boolean =>
  parseStreamName(stream)?.table.endsWith('_rejected') ?? false;

const byNeed = (a: FoldedStream, b: FoldedStream): number =>
  (b.failed?.length ?? 0) - (a.failed?.length ?? 0) ||
  b.holes.length - a.holes.length ||
  b.parked - a.parked ||
  Number(b.lag_ops - a.lag_ops) ||
  b.not_folded - a.not_folded ||
  Number(b.head - a.head);
