import { SeededRandom } from '@tidemark/kernel/testing';
import type { SeenOp } from '@tidemark/op-store';
import { type ViewChange, NOTHING_FOLDED, NO_REVISIONS } from '@tidemark/views';
import { MemoryViews, MemoryViewsStore } from '@tidemark/views/testing';
import { anEvent } from '../testing/rig.ts';
import { Groups } from '../ordered/group-cache.ts';
import { Tally } from '../ordered/tally.ts';
import { project } from './driver.ts';
import type { Change, Projection } from './projection.ts';

interface Move {
  readonly accounts: string[];
  readonly nth: number;
  readonly end?: 'close' | 'throw';
}

/** The hashes depend on every event and its place, so one that is lost, repeated or misplaced shows. */
const mixed = (hash: number, value: number): number => (hash * 31 + value) % 1_000_003;

const account: Projection<number, Move> = {
  kind: 'account',
  table: 'events',
  revision: 1,
  key: ({ data }) => data.accounts,
  fold(state, { data }) {
    if (data.end === 'throw') throw new Error('refused');
    if (data.end === 'close') return null;
    return data.nth % 7 === 0 ? state : mixed(state ?? 1, data.nth);
  },
};
const bucket: Projection<number, Change<number>> = {
  kind: 'bucket',
  from: 'account',
  revision: 1,
  key: ({ data }) => [(data.before ?? 0) % 3, (data.after ?? 0) % 3],
  fold: (state, { data }) => ((data.after ?? 0) % 5 === 0 ? state : mixed(state ?? 1, data.after ?? 0)),
};
const projections = [account, bucket];

/** Three workers share one store. They pause and die between any two cells, and begin at the highest saved seq. */
async function race(seed: number, mayThrow: boolean): Promise<{ moves: Move[]; views: MemoryViews }> {
  const random = new SeededRandom(seed);
  const upTo = (n: number): number => Math.floor(random.fraction() * n);
  const pause = async (): Promise<void> => {
    for (let turns = upTo(8) === 0 ? upTo(300) : upTo(4); turns > 0; turns--) await Promise.resolve();
  };
  const moves = Array.from({ length: 80 }, (_, nth): Move => {
    const end = ([...(mayThrow ? ['throw' as const] : []), 'close', 'close'] as const)[upTo(30)];
    return { accounts: Array.from({ length: upTo(3) }, () => `a${upTo(8)}`), nth: nth + 1, ...(end && { end }) };
  });
  const ops = moves.map((move): SeenOp => ({
    seq: BigInt(move.nth),
    op: anEvent(`move-${move.nth}`, move.nth, { value: JSON.stringify(move) }),
  }));
  const store = new MemoryViews(new MemoryViewsStore());
  await store.saveMark('s', 1, NOTHING_FOLDED, 0, NO_REVISIONS);
  const views = {
    async registers(...request: Parameters<MemoryViews['registers']>) {
      await pause();
      return store.registers(...request).finally(pause);
    },
    async apply(stream: string, epoch: number, changes: readonly ViewChange[]) {
      // A store may apply the changes of one call in any order.
      for (const change of upTo(2) === 0 ? changes : changes.toReversed()) {
        await pause();
        if (upTo(25) === 0) throw new Error('killed');
        await store.apply(stream, epoch, [change]);
      }
    },
  };
  let mark = 0;
  const work = async (): Promise<void> => {
    for (let [groups, through] = [new Groups(), 0]; mark < ops.length;) {
      if (through !== mark) [groups, through] = [new Groups(), mark];
      try {
        const bytesMax = seed % 3 === 0 ? 1000 : Infinity;
        const tally = new Tally({ views, stream: 's', epoch: 1, totals: null, projections, groups, bytesMax });
        for (let pages = 1 + upTo(4); pages > 0; pages--) {
          const page = ops.slice(through, through + 1 + upTo(6));
          await tally.add(page);
          through += page.length;
          if (upTo(4) === 0) await tally.write(1 + upTo(3));
        }
        while (tally.unwritten > 0) await tally.write(1 + upTo(5));
        await pause();
        mark = Math.max(mark, through);
      } catch {
        through = -1;
      }
    }
  };
  await Promise.all([work(), work(), work()]);
  return { moves, views: store };
}

const ACCOUNTS = Array.from({ length: 8 }, (_, nth) => `a${nth}`);

async function stored(views: MemoryViews, kind: string) {
  const { documents } = await views.documents('s', kind, null, 100);
  return Object.fromEntries(
    documents.map(({ id, fields }) => [id, JSON.parse(fields.get('body')!.members.get('')!.value)]),
  );
}

describe('projections under races and crashes', () => {
  test('PRJ-1: end with the states of one pass over the log', async () => {
    for (let seed = 1; seed <= 60; seed++) {
      const { moves, views } = await race(seed, false);
      const states = {
        account: await stored(views, 'account'),
        bucket: await stored(views, 'bucket'),
      };
      expect({ seed, ...states }).toEqual({ seed, ...project(projections, moves) });
    }
  });

  test('PRJ-1: keep the first failure of a key, hide its state, and go on with the others', async () => {
    for (let seed = 1; seed <= 20; seed++) {
      const { moves, views } = await race(seed, true);
      const states = await stored(views, 'account');
      const failures = await stored(views, '(failed) account');
      for (const id of ACCOUNTS) {
        const own = moves.filter(({ accounts }) => accounts.includes(id)).map((move) => ({ ...move, accounts: [id] }));
        const first = own.find(({ end }) => end === 'throw');
        expect(failures[id]?.event).toBe(first && `move-${first.nth}`);
        expect(states[id]).toBe(first ? undefined : project([account], own)['account']![id]);
      }
    }
  });
});

test('PRJ-1: followers take the changes of large states before the page ends, so few are in memory', async () => {
  let [unfollowed, most] = [0, 0];
  const large: Projection<string, { nth: number }> = {
    kind: 'large',
    table: 'events',
    revision: 1,
    key: ({ data }) => (data.nth === 290 ? '' : ['a', 'b', 'c']),
    fold(_, { data }, key) {
      if (data.nth === 280 && key === 'c') throw new Error('refused');
      most = Math.max(most, ++unfollowed);
      return String(data.nth).padEnd(50_000);
    },
  };
  const count: Projection<number> = {
    kind: 'count',
    from: 'large',
    revision: 1,
    key: () => 'all',
    fold: (state) => (unfollowed--, (state ?? 0) + 1),
  };
  const ops = Array.from({ length: 300 }, (_, at): SeenOp => {
    return { seq: BigInt(at + 1), op: anEvent(`e${at + 1}`, at + 1, { value: JSON.stringify({ nth: at + 1 }) }) };
  });
  const views = new MemoryViews(new MemoryViewsStore());
  await views.saveMark('s', 1, NOTHING_FOLDED, 0, NO_REVISIONS);
  const folds = { totals: null, projections: [large, count] };
  const tally = new Tally({ views, stream: 's', epoch: 1, groups: new Groups(), ...folds });
  await tally.add(ops);
  await tally.write();
  expect(await stored(views, 'count')).toEqual({ all: 299 + 299 + 279 });
  expect(Object.values(await stored(views, '(failed) count'))).toMatchObject([{ event: 'e280' }]);
  expect(most).toBeLessThan(300);
});

test('PRJ-1: a page whose states exceed the cache keeps few of them in memory', async () => {
  const groups = new Groups();
  let most = 0;
  const wide: Projection<string, { nth: number }> = {
    kind: 'wide',
    table: 'events',
    revision: 1,
    key: ({ data }) => data.nth % 1000,
    fold(state) {
      most = Math.max(most, groups.bytes);
      return `${state ?? ''.padEnd(1000)}+`;
    },
  };
  const widths: Projection<number, Change<string>> = {
    kind: 'widths',
    from: 'wide',
    revision: 1,
    key: ({ data }) => data.after!.length,
    fold: (state) => (state ?? 0) + 1,
  };
  const ops = Array.from({ length: 2000 }, (_, nth): SeenOp => {
    return { seq: BigInt(nth + 1), op: anEvent(`e${nth}`, nth, { value: JSON.stringify({ nth }) }) };
  });
  const views = new MemoryViews(new MemoryViewsStore());
  await views.saveMark('s', 1, NOTHING_FOLDED, 0, NO_REVISIONS);
  const folds = { totals: null, projections: [wide, widths], bytesMax: 400_000 };
  const tally = new Tally({ views, stream: 's', epoch: 1, groups, ...folds });
  for (const page of [ops.slice(0, 1000), ops.slice(1000)]) await tally.add(page);
  await tally.write();
  expect(await stored(views, 'widths')).toEqual({ 1001: 1000, 1002: 1000 });
  // All states take 2.2 MB.
  expect(most).toBeLessThan(1_200_000);
});
