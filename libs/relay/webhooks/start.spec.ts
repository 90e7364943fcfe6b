import type { Gap, OpStore } from '@tidemark/op-store';
import { anOp } from '@tidemark/op-store/testing';
import { rewindToAdded } from './start.ts';

const ADDED_MS = Date.parse('2026-03-01T00:00:00Z');
const DAY_MS = 86_400_000;
const TIMES = { old: '2026-02-28T23:59:59.999Z', new: '2026-03-01T00:00:00.000Z', untimed: '' };
const BASE = 1_772_000_000_000_000n;

type Run = readonly [time: keyof typeof TIMES, count: number] | 'restore';

/** Returns the first cursor in a log of these runs of ops, whose reads return at most 300, and the number of reads. */
async function start(runs: readonly Run[], { floor = 0n, ageMs = 0 } = {}) {
  const all: { seq: bigint; op: ReturnType<typeof anOp> }[] = [];
  const jumps: Gap[] = [];
  let head = 0n;
  for (const run of runs) {
    if (run === 'restore') {
      jumps.push([head + 1n, BASE]);
      head = BASE;
    } else {
      const op = anOp({ wallClock: TIMES[run[0]] });
      for (let nth = 0; nth < run[1]; nth++) all.push({ seq: ++head, op });
    }
  }
  let reads = 0;
  const read: OpStore['read'] = async (_, after, limit) => {
    if (after < floor) throw new Error('these ops are deleted');
    reads++;
    const ops = all.filter(({ seq }) => seq > after).slice(0, Math.min(limit, 300));
    return { ops, next: ops.at(-1)?.seq ?? after };
  };
  const clock = { now: () => ADDED_MS + ageMs, monotonic: () => 0 };
  const options = { opStore: { read, floor: async () => floor }, clock, sleeper: { sleep: async () => {} } };
  const rewind = rewindToAdded({ addedMs: ADDED_MS }, options);
  return { cursor: (await rewind?.('s', head, jumps)) ?? head, reads };
}

const older = (count: number): Run => ['old', count];
const newer = (count: number): Run => ['new', count];

test.each<[string, Run[], bigint]>([
  ['an empty stream', [], 0n],
  ['only older ops', [older(5)], 5n],
  ['only newer ops', [newer(5)], 0n],
  ['both', [older(2), newer(3)], 2n],
  ['several pages of newer ops', [older(1700), newer(2500)], 1700n],
  ['a page that ends at the first newer op', [older(1000), newer(1000)], 1000n],
  ['replayed ops after newer ones', [older(3), newer(1), older(999), newer(1), older(10)], 3n],
  ['ops without a time', [['untimed', 4], newer(1), ['untimed', 2]], 4n],
  ['a restore after newer ops', [older(2), newer(2), 'restore', newer(2)], 2n],
  ['a restore at the head', [older(2), newer(2), 'restore'], 2n],
  ['a restore before the newer ops', [older(2), 'restore', older(1), newer(2)], BASE + 1n],
])('a new webhook begins before the first op since it was added: %s', async (_, runs, cursor) => {
  expect(await start(runs)).toMatchObject({ cursor });
});

test('the search stops at deleted ops, and after a whole page of older ones', async () => {
  expect(await start([newer(10)], { floor: 4n })).toMatchObject({ cursor: 4n });
  expect(await start([older(20_000), newer(1)])).toEqual({ cursor: 20_000n, reads: 8 });
});

test('a time that is more than seven days old is ignored', async () => {
  expect(await start([newer(3)], { ageMs: 7 * DAY_MS })).toMatchObject({ cursor: 0n });
  expect(await start([newer(3)], { ageMs: 7 * DAY_MS + 1 })).toEqual({ cursor: 3n, reads: 0 });
});
