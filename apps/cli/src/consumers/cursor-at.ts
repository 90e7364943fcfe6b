import { highest } from '@tidemark/kernel';
import { readTime } from '@tidemark/wire';
import type { StreamEnds } from '@tidemark/wire/responses';
import { type Api, streamRoute } from '../kit/api.ts';
import { Problem, type Progress, usage, withProgress } from '../kit/terminal.ts';
import { readToHead } from '../reading/to-head.ts';

/** Parses the time of a move. It needs a zone, because a wrong guess would skip hours of events. */
export function timeIn(text: string): number {
  const timeMs = instantOf(text);
  if (timeMs === null)
    throw usage('move: give a seq, 0 for all ops, head, or a time with Z or an offset, such as 2026-03-01T14:00+01:00');
  if (timeMs > Date.now())
    throw usage(
      `move: ${text} is in the future, and nothing was moved: check its offset, or give head to skip all ops`,
    );
  return timeMs;
}

/** Parses the seq after which the search for a time begins. */
export function parseSince(text: string | undefined, hasTime: boolean): bigint {
  if (text === undefined) return 0n;
  if (!hasTime) throw usage('--since: it limits the search for a time; omit it when you move to a seq or to head');
  if (!/^\d{1,19}$/.test(text)) throw usage('--since: give a seq from before the time, such as an earlier cursor');
  return BigInt(text);
}

/** The cursor before the first op of that time or later, with notes on what could not be checked. */
export async function cursorAt(
  api: Api,
  stream: string,
  timeMs: number,
  since: bigint,
): Promise<{ cursor: bigint; notes: string[] }> {
  const { cursor, floor, earlier, untimed, isFound } = await withProgress((report) =>
    scan(api, stream, timeMs, since, report),
  );
  if (earlier === 0 && since > floor)
    throw new Problem(
      `nothing was moved: the ops after seq ${since} do not begin before that time, so earlier ones may be needed ` +
        'too; give a lower --since',
    );
  if (earlier === 0 && floor > 0n)
    throw new Problem(
      `nothing was moved: the ops through seq ${floor} are deleted, and some may have arrived after that time; ` +
        `give ${floor} instead of the time for all that remain`,
    );
  if (earlier === 0 && untimed > 0)
    throw new Problem(`nothing was moved: the first ${untimed} ops have no time in wall_clock; give a seq instead`);
  const notes: string[] = [];
  if (!isFound) notes.push('the stream has no op of that time or later');
  if (untimed > 0) notes.push(`${untimed} ops before the cursor have no time in wall_clock`);
  if (since > floor) notes.push(`the ops through seq ${since} were not checked, because of --since`);
  else if (floor > 0n) notes.push(`the ops through seq ${floor} are deleted, so their times were not checked`);
  return { cursor, notes };
}

/**
 * Reads every op up to the first match. A binary search could skip events, because replayed dead letters, recovered ops
 * and pushes put any number of old times after new ones.
 */
async function scan(api: Api, stream: string, timeMs: number, since: bigint, report: Progress) {
  const ends = await api.request<StreamEnds>('GET', `${streamRoute(stream)}/head`);
  const startAt = (floor: bigint) => ({ floor, cursor: highest(floor, since), earlier: 0, untimed: 0, isFound: false });
  let state = startAt(BigInt(ends.floor));
  const head = BigInt(ends.head);
  const onDeleted = (floor: bigint): void => {
    state = startAt(floor);
  };
  async function search(limit?: number): Promise<typeof state> {
    for await (const { ops, next } of readToHead(api, stream, { since: state.cursor, head, limit, onDeleted })) {
      const times = ops.map((op) => instantOf(op.wall_clock));
      const first = times.findIndex((ms) => ms !== null && ms >= timeMs);
      if (first === 0) return { ...state, isFound: true };
      // Seqs have gaps and a page names only its last one, so the ops before a match are read again without it.
      if (first > 0) return search(first);
      // A cursor before ops that cannot be read yet skips none of them.
      if (next === state.cursor) break;
      for (const ms of times) state[ms === null ? 'untimed' : 'earlier']++;
      state.cursor = next;
      report(`searching for the time: seq ${next} of ${head}`);
    }
    return state;
  }
  return search();
}

function instantOf(text: string): number | null {
  const time = readTime(text);
  return time === null || time.offsetMs === null ? null : time.wallMs - time.offsetMs;
}
