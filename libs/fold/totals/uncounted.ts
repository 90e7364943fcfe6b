import { LruMap, lowest } from '@tidemark/kernel';
import { REIMPORT_FIX } from '@tidemark/kernel/texts';
import type { ParkedOp, SeqRange, StoredMark, Views } from '@tidemark/views';
import type { QueryWarning } from '@tidemark/wire';
import { countOf, joined, runsOf } from '../watermark/seq-ranges.ts';

const PAGE_OPS = 100;
/** A read of a total stops counting this many pages after the first unreadable op. */
const READ_PAGES_MAX = 50;
const EPOCHS_MAX = 10_000;
/** A mark notes no more ranges of vanished ops, so that it stays small enough for DynamoDB. */
export const UNCOUNTED_RANGES_MAX = 1000;

/** Returns the ops that the epoch could not read: those that its mark names, and the parked ones above `after`. */
export async function findUncounted(
  views: Pick<Views, 'parked'>,
  stream: string,
  mark: StoredMark,
  after: bigint,
): Promise<SeqRange[]> {
  const ranges = [...(mark.notes?.uncounted ?? [])];
  for await (const page of parkedPages(views, stream, mark, after)) ranges.push(...unreadableIn(page));
  return joined(ranges);
}

/** Finds the ops that totals lack. An event counts even if it is parked, but not one that the log cannot read. */
export class UnreadableOps {
  readonly #views: Pick<Views, 'parked'>;
  /** For each epoch of a stream, the seq up to which all its parked ops are readable, so that no read repeats them. */
  readonly #readableThrough = new LruMap<string, bigint>(EPOCHS_MAX);

  constructor(views: Pick<Views, 'parked'>) {
    this.#views = views;
  }

  async warning(stream: string, mark: StoredMark): Promise<QueryWarning | null> {
    const key = `${mark.epoch} ${stream}`;
    const pages: SeqRange[][] = [];
    for await (const page of parkedPages(this.#views, stream, mark, this.#readableThrough.get(key) ?? 0n)) {
      const unreadable = unreadableIn(page);
      if (pages.length > 0 || unreadable.length > 0) pages.push(unreadable);
      else this.#readableThrough.set(key, lowest(page.at(-1)!.seq, mark.watermark.foldedThrough));
      if (pages.length === READ_PAGES_MAX) break;
    }
    return describeUncounted(
      joined([...(mark.notes?.uncounted ?? []), ...pages.flat()]),
      pages.length === READ_PAGES_MAX,
    );
  }
}

/** The number of ops for which the build is held back. */
export function lackingOpsOf(build: StoredMark | null): number {
  return unreadOpsOf(build) + (build?.notes?.caughtUp?.lastCopy?.ops ?? 0);
}

/** The number of ops that only the shown epoch could read, unless their loss was accepted. */
export const unreadOpsOf = (build: StoredMark | null): number => build?.notes?.caughtUp?.lacking ?? 0;

/** Returns null unless one of the builds is held back. */
export function heldBackText(table: string, builds: readonly (StoredMark | null)[]): string | null {
  const ops = builds.reduce((sum, build) => sum + unreadOpsOf(build), 0);
  const lastCopy = builds.map((build) => build?.notes?.caughtUp?.lastCopy).find((copy) => copy && copy.ops > 0);
  if (lastCopy !== undefined) {
    const unread = ops > 0 ? `, and it cannot read ${ops} of the ops` : '';
    return (
      `the rebuild is held back, because ops were deleted meanwhile, so it would delete the last copy of ` +
      `${lastCopy.kinds.join(' and ')}${unread}: run tidemark fold rebuild ${table} --accept-loss, ` +
      'or undo the change and run that with --cancel'
    );
  }
  if (ops === 0) return null;
  return (
    `the rebuild is held back, because it cannot read ${ops} of the ops that the shown view has: ` +
    `${REPAIR} and run tidemark fold rebuild ${table}, or run that with --accept-loss or --cancel`
  );
}

const REPAIR = 'repair what tidemark log verify finds';

/** Yields the epoch's parked ops above `after`, in pages that are not empty. */
async function* parkedPages(
  views: Pick<Views, 'parked'>,
  stream: string,
  { epoch }: StoredMark,
  after: bigint,
): AsyncGenerator<readonly ParkedOp[]> {
  for (let next: bigint | undefined = after; next !== undefined;) {
    const parked: readonly ParkedOp[] = await views.parked(stream, epoch, next, PAGE_OPS);
    if (parked.length > 0) yield parked;
    next = parked[PAGE_OPS - 1]?.seq;
  }
}

function unreadableIn(parked: readonly ParkedOp[]): SeqRange[] {
  return runsOf(parked.filter(({ opId }) => opId === null).map(({ seq }) => seq));
}

function describeUncounted(ranges: readonly SeqRange[], hasMorePages: boolean): QueryWarning | null {
  const [first] = ranges;
  if (first === undefined) return null;
  const count = countOf(ranges);
  const what =
    count === 1n
      ? `the op with seq ${first.from} cannot be read, and is not counted`
      : `${count} ops from seq ${first.from} on cannot be read, and are not counted`;
  const message = `${what}: ${REPAIR} and run tidemark fold rebuild, or ${REIMPORT_FIX}`;
  return hasMorePages || ranges.length >= UNCOUNTED_RANGES_MAX
    ? { message: `at least ${message}` }
    : { cause: 'unreadable-ops', count, message };
}
