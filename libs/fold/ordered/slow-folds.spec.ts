import type { SeenOp } from '@tidemark/op-store';
import { NOTHING_FOLDED, NO_REVISIONS } from '@tidemark/views';
import { MemoryViews, MemoryViewsStore } from '@tidemark/views/testing';
import type { ProjectedEvent, ProjectedOp, Projection } from '../projections/projection.ts';
import { ACCOUNT, type Entry, LENGTH } from '../testing/projections.ts';
import { anEvent } from '../testing/rig.ts';
import { Groups } from './group-cache.ts';
import { Tally, type TallyOptions } from './tally.ts';

/** `a1` adds `1` to the account `a`. */
const opsOf = (entries: string): SeenOp[] =>
  entries.split(' ').map(([account, add], at) => ({
    seq: BigInt(at + 1),
    op: anEvent(`e${at + 1}`, at + 1, { value: JSON.stringify({ account, add }) }),
  }));

async function emptyViews(): Promise<MemoryViews> {
  const views = new MemoryViews(new MemoryViewsStore());
  await views.saveMark('s', 1, NOTHING_FOLDED, 0, NO_REVISIONS);
  return views;
}

const tallyOf = (views: MemoryViews, options: Partial<TallyOptions>): Tally =>
  new Tally({ views, stream: 's', epoch: 1, totals: null, groups: new Groups(), ...options });

async function fold(tally: Tally, ops: readonly SeenOp[]): Promise<void> {
  await tally.add(ops);
  await tally.write();
}

async function stored(views: MemoryViews, kind: string): Promise<Record<string, unknown>> {
  const { documents } = await views.documents('s', kind, null, 100);
  return Object.fromEntries(
    documents.map(({ id, fields }) => [id, JSON.parse(fields.get('body')!.members.get('')!.value)]),
  );
}

/** Runs `before` ahead of each call of `fold` for an event that adds `~`. */
const accountWith = (before: () => void): Projection<string, Entry> => ({
  ...ACCOUNT,
  fold(state: string | null, event: ProjectedEvent<Entry>, key: string) {
    if (event.data.add === '~') before();
    return ACCOUNT.fold(state, event as ProjectedOp<Entry>, key);
  },
});

/** The timeouts are real, but each test says how much CPU time its code has used. */
class CpuClock {
  cpuMs = 0;
  now = (): number => 0;
  monotonic = (): number => 0;
  threadCpu = (): number => this.cpuMs;

  hang(cpuMs: number): never {
    this.cpuMs += cpuMs;
    for (;;);
  }
}

test('PRJ-3: an endless call fails its key with its event, and the other keys go on', async () => {
  const [views, clock] = [await emptyViews(), new CpuClock()];
  const projections = [accountWith(() => clock.hang(2000)), LENGTH];
  await fold(tallyOf(views, { projections, clock }), opsOf('a1 b1 b~ a2 b~ c1'));
  expect(await stored(views, 'account')).toEqual({ a: '12', c: '1' });
  expect(await stored(views, '(failed) account')).toEqual({
    b: { event: 'e3', state: '1', reason: expect.stringContaining('2 seconds of CPU time') },
  });
}, 60_000);

test('PRJ-3: a call that is ended without having used the CPU is made again, and counts once', async () => {
  const [views, clock] = [await emptyViews(), new CpuClock()];
  // The first timeout covers other calls too, so even its CPU time is no proof.
  const stalls = [5000, 1999];
  const projections = [accountWith(() => stalls.length > 0 && clock.hang(stalls.shift()!)), LENGTH];
  await fold(tallyOf(views, { projections, clock }), opsOf('a1 b1 b~ a2 b2'));
  expect(await stored(views, 'account')).toEqual({ a: '12', b: '1~2' });
  expect(await stored(views, 'length')).toEqual({ 2: 1, 3: 1 });
  expect(await stored(views, '(failed) account')).toEqual({});
}, 60_000);

test('other work runs between the slow calls of one op, and for longer after a long call', async () => {
  let [nowMs, yieldedAtMs, longestMs] = [0, 0, 0];
  const rests: number[] = [];
  const keys = Array.from({ length: 100 }, (_, nth) => nth);
  const wide: Projection<number> = {
    kind: 'wide',
    table: 'events',
    revision: 1,
    key: () => ((nowMs += 15), keys),
    fold: (state) => ((nowMs += 15), (state ?? 0) + 1),
  };
  const time = {
    clock: { now: () => 0, monotonic: () => nowMs },
    sleeper: { sleep: async (ms: number) => void rests.push(ms) },
    async yieldNow() {
      longestMs = Math.max(longestMs, nowMs - yieldedAtMs);
      yieldedAtMs = nowMs;
    },
  };
  const views = await emptyViews();
  await fold(tallyOf(views, { projections: [wide], ...time }), opsOf('a1 a1 a1'));
  expect(Object.values(await stored(views, 'wide'))).toEqual(keys.map(() => 3));
  expect({ longestMs, rests }).toEqual({ longestMs: 30, rests: [] });
  await fold(tallyOf(views, { projections: [accountWith(() => (nowMs += 400))], ...time }), opsOf('a~'));
  expect(rests).toEqual([400]);
});

test('PRJ-3: a key that fails on one worker, and at a later event on another, does not begin anew', async () => {
  const views = await emptyViews();
  const ops = opsOf('a1 a~ a! a2');
  const slow = accountWith(() => {
    throw new Error('too slow');
  });
  const faster = tallyOf(views, { projections: [ACCOUNT] });
  await faster.add(ops.slice(0, 2));
  await fold(tallyOf(views, { projections: [slow] }), ops.slice(0, 2));
  await fold(faster, ops.slice(2, 3));
  await fold(tallyOf(views, { projections: [ACCOUNT] }), ops.slice(3));
  expect(await stored(views, 'account')).toEqual({});
});
