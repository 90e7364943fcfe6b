import type { Clock } from '@tidemark/kernel';
import type { OpStore } from '@tidemark/op-store';
import type { StoredMark, StreamMark } from '@tidemark/views';
import { parseStreamName } from '@tidemark/wire';

/**
 * `next` is the `after` of the following page, or null if this is the last. A page can be empty without being the last,
 * because some streams are left out.
 */
export interface Page<Item> {
  readonly streams: readonly Item[];
  readonly next: string | null;
}

export interface StreamStatus extends StreamMark {
  readonly head: bigint;
  /** Seqs up to the head that are neither folded nor burned. */
  readonly lagOps: bigint;
  /** Age of the oldest hole, or null if there is none. */
  readonly oldestHoleMs: number | null;
  /** The mark of the epoch that is being built, or null if none is. */
  readonly build: StoredMark | null;
  /** Parked ops, counted up to 1000. */
  readonly parked: number;
  /** Ops that the mark passed and no reducer covers. */
  readonly notFolded: number;
}

/** Sums over consecutive streams. Those of several summaries add up. */
export interface Summary {
  readonly streams: number;
  readonly heads: bigint;
  readonly watermarks: bigint;
  readonly lagOps: bigint;
  readonly holes: number;
  readonly parked: number;
  /** The most that one stream has. At the limit of counting, `parked` is only a lower bound. */
  readonly parkedMost: number;
  readonly notFolded: number;
  /** A few streams, those that need attention first. */
  readonly foremost: readonly StreamStatus[];
  /** The streams of rejected records whose log has ops. */
  readonly rejects: readonly { readonly stream: string; readonly head: bigint; readonly floor: bigint }[];
  /** The `after` of the summary of the following streams, or null if there are none. */
  readonly next: string | null;
}

interface Sources {
  readonly page: (after: string | null) => Promise<Page<StreamStatus>>;
  readonly opStore: Pick<OpStore, 'floor'>;
  readonly clock: Clock;
}

const STREAMS_MAX = 1000;
const MS_MAX = 2000;
const FOREMOST_MAX = 5;

/**
 * Reads pages of streams until it has STREAMS_MAX of them or MS_MAX have passed, so that a slow store answers in time.
 */
export async function summarise({ page, opStore, clock }: Sources, after: string | null): Promise<Summary> {
  const untilMs = clock.monotonic() + MS_MAX;
  const all: StreamStatus[] = [];
  let next = after;
  do {
    const found = await page(next);
    all.push(...found.streams);
    next = found.next;
  } while (next !== null && all.length < STREAMS_MAX && clock.monotonic() < untilMs);
  const rejects = [];
  for (const { stream, head } of all.filter(holdsRejects)) {
    const floor = await opStore.floor(stream);
    if (head > floor) rejects.push({ stream, head, floor });
  }
  const sum = (of: (one: StreamStatus) => bigint | number) => all.reduce((total, one) => total + BigInt(of(one)), 0n);
  return {
    streams: all.length,
    heads: sum(({ head }) => head),
    watermarks: sum(({ mark }) => mark.watermark.foldedThrough),
    lagOps: sum(({ lagOps }) => lagOps),
    holes: Number(sum(({ mark }) => mark.watermark.holes.length)),
    parked: Number(sum(({ parked }) => parked)),
    parkedMost: Math.max(0, ...all.map(({ parked }) => parked)),
    notFolded: Number(sum(({ notFolded }) => notFolded)),
    foremost: all.toSorted(byNeed).slice(0, FOREMOST_MAX),
    rejects,
    next,
  };
}

const holdsRejects = ({ stream }: StreamStatus): boolean =>
  parseStreamName(stream)?.table.endsWith('_rejected') ?? false;

const byNeed = (a: StreamStatus, b: StreamStatus): number =>
  b.mark.watermark.holes.length - a.mark.watermark.holes.length ||
  b.parked - a.parked ||
  Number(b.lagOps - a.lagOps) ||
  b.notFolded - a.notFolded ||
  Number(b.head - a.head);
