/** Finds the first cursor of a webhook, which a relay may read long after it was added. */
import { asFault, type Clock, Fault, highest, type Sleeper } from '@tidemark/kernel';
import type { Gap, OpStore } from '@tidemark/op-store';
import type { Rewind } from '../consumers/consumers.ts';
import type { Webhook } from './entry.ts';

interface StartOptions {
  readonly opStore: Pick<OpStore, 'read' | 'floor'>;
  readonly clock: Clock;
  readonly sleeper: Sleeper;
}

/** The file is kept in git, and a new environment or a removed cursor must not send months of old events. */
const ADDED_MS_MAX = 7 * 86_400_000;
const PAGE_SEQS = 1000n;

/** Returns what moves a new cursor from the head to the time `added`, or undefined if that time does not count. */
export function rewindToAdded({ addedMs }: Pick<Webhook, 'addedMs'>, options: StartOptions): Rewind | undefined {
  if (addedMs === undefined || options.clock.now() - addedMs > ADDED_MS_MAX) return undefined;
  return (stream, head, jumps) =>
    searchBack(options, stream, head, jumps, addedMs).catch((thrown: unknown) => {
      const { code, message } = asFault(thrown);
      throw new Fault(code, `cannot find the ops since "added"; remove that field to skip them: ${message}`);
    });
}

/** Reads back until a whole page is older, because replays and pushes put old times after new ones. */
async function searchBack(
  options: StartOptions,
  stream: string,
  head: bigint,
  jumps: readonly Gap[],
  timeMs: number,
): Promise<bigint> {
  const floor = await options.opStore.floor(stream);
  let cursor = head;
  let last = head;
  while (last > floor) {
    const [jumpFrom, jumpTo] = jumps.findLast(([from]) => from <= last) ?? [0n, 0n];
    if (last <= jumpTo) {
      last = jumpFrom - 1n;
      continue;
    }
    const after = highest(highest(floor, jumpTo), last - PAGE_SEQS);
    const found = await findInPage(options, stream, after, last, timeMs);
    if (found === null) break;
    cursor = found;
    last = after;
  }
  return cursor;
}

/** Returns the cursor before the first op in the page that has this time or a later one. */
async function findInPage(
  { opStore, sleeper }: StartOptions,
  stream: string,
  after: bigint,
  last: bigint,
  timeMs: number,
): Promise<bigint | null> {
  let cursor = after;
  while (cursor < last) {
    // An embedded log never waits, so requests need a turn.
    await sleeper.sleep(0);
    const { ops, next } = await opStore.read(stream, cursor, Number(last - cursor));
    if (next <= cursor) break;
    for (const { seq, op } of ops) {
      if (seq <= last && Date.parse(op.wallClock) >= timeMs) return cursor;
      cursor = seq;
    }
    cursor = next;
  }
  return null;
}
