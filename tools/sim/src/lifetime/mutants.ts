import type { StreamLifetime } from '@tidemark/op-store';
import { I64_MAX } from '@tidemark/wire';
import type { LifetimeMutant, Stores } from './host.ts';
import { STREAM } from './tables.ts';

export interface CaughtMutant extends LifetimeMutant {
  readonly caughtIn: string;
  /** Where the search for a seed begins. */
  readonly seed: number;
  readonly caught: RegExp;
}

/** Replaces a method, also for the calls of its own object. */
function around<T, Name extends keyof T>(owner: T, name: Name, wrap: (method: T[Name]) => T[Name]): void {
  owner[name] = wrap((owner[name] as () => unknown).bind(owner) as T[Name]);
}

async function removeThrough({ opStore, lifetime }: Stores, through: bigint): Promise<void> {
  const ops = (await opStore.readAhead(STREAM, 0n, 99)).filter((one) => one.op !== null);
  await lifetime.remove(
    STREAM,
    await lifetime.stream(STREAM),
    ops.filter(({ seq }) => seq <= through),
  );
}

export const LIFETIME_MUTANTS: Readonly<Record<string, CaughtMutant>> = {
  'deletes before the floor is raised': {
    caughtIn: 'lifetime-cut',
    seed: 1,
    caught: /skips/,
    change: (stores) =>
      around(stores.lifetime, 'save', (save) => async (stream, life, effect) => {
        if (effect?.cut) await removeThrough(stores, life.floor);
        return save(stream, life, effect);
      }),
  },
  'raises the floor before the segment is listed': {
    caughtIn: 'lifetime-cut',
    seed: 1,
    caught: /in no segment/,
    change: ({ lifetime }) =>
      around(lifetime, 'save', (save) => async (stream, life, effect) => {
        if (!effect?.list) return save(stream, life, effect);
        const raised = { ...life, floor: life.listed };
        return (await save(stream, raised)) && save(stream, { ...raised, version: life.version + 1n }, effect);
      }),
  },
  'reads the floor before the judgement': {
    caughtIn: 'lifetime-cut',
    seed: 1,
    caught: /skips/,
    change({ opStore, lifetime }) {
      const early: StreamLifetime[] = [];
      around(lifetime, 'stream', (stream) => async (id) => early.pop() ?? stream(id));
      around(opStore, 'read', (read) => async (...asked) => {
        const [life, page] = [await lifetime.stream(STREAM), await read(...asked)];
        if (page.next - asked[1] > page.ops.length) early.push(life);
        return page;
      });
    },
  },
  'takes the floor from the counter item alone': {
    caughtIn: 'lifetime-cut',
    seed: 11,
    caught: /skips/,
    change({ lifetime }, { dynamo }, kind) {
      if (kind === 'relay') return;
      around(lifetime, 'stream', (stream) => async (id) => {
        const life = await stream(id);
        const counter = dynamo.database.latest({ stream: id, seq: 0n });
        return { ...life, floor: BigInt(counter?.['truncated_through']?.N ?? 0) };
      });
    },
  },
  'cuts the newest op as well': {
    caughtIn: 'lifetime-cut',
    seed: 7,
    caught: /the newest op/,
    change: ({ lifetime }) =>
      around(lifetime, 'lastOp', (lastOp) => async (stream, through) => {
        const last = await lastOp(stream, through);
        return through === I64_MAX && last > 0n ? last + 1n : last;
      }),
  },
  'lists a segment without comparing the end of the list': {
    caughtIn: 'lifetime-cut',
    seed: 4,
    caught: /the list ends/,
    change: ({ lifetime }) =>
      around(lifetime, 'save', (save) => async (stream, life, effect) => {
        const { version } = effect?.list ? await lifetime.stream(stream) : life;
        return save(stream, { ...life, version }, effect);
      }),
  },
  'deletes everything below the floor': {
    caughtIn: 'lifetime-late',
    seed: 1,
    caught: /is lost/,
    change: (stores) =>
      around(stores.lifetime, 'lastOp', (lastOp) => async (stream, through) => {
        if (through < I64_MAX) await removeThrough(stores, through);
        return lastOp(stream, through);
      }),
  },
  'takes a late op at the seq of a cut one for a repeat': {
    caughtIn: 'lifetime-reused',
    seed: 2,
    caught: /is lost/,
    change({ opStore, lifetime }) {
      const late = new Set<unknown>();
      lifetime.release = async (_, { op }) => void late.add(op);
      // Otherwise the sweep sees that the op has not moved, and leaves it.
      around(opStore, 'append', (append) => async (stream, ops, ...rest) => {
        const outcomes = await append(stream, ops, ...rest);
        return late.delete(ops[0]) ? outcomes.map((one) => ({ ...one, seq: I64_MAX })) : outcomes;
      });
    },
  },
  'takes a claim below the floor as proof of its op': {
    caughtIn: 'lifetime-restore',
    seed: 6,
    caught: /where it is not/,
    change: ({ lifetime }, tables) =>
      around(lifetime, 'fates', (fates) => async (...asked) => {
        const all = await fates(...asked);
        for (const seq of all.keys()) if (seq <= tables.life.floor) all.set(seq, 'cut');
        return all;
      }),
  },
  'continues the seqs of the copy': {
    caughtIn: 'lifetime-restore',
    seed: 1,
    caught: /behind a reader/,
    change: ({ lifetime }) => (lifetime.state.base = async () => 0n),
  },
  'counts timelines in the copy': {
    caughtIn: 'lifetime-restore',
    seed: 3,
    caught: /behind a reader|is not told/,
    change({ lifetime }) {
      // Otherwise the archive shows that the base was used, and a further timeline begins.
      lifetime.beginTimeline = () => lifetime.state.begin();
      around(lifetime.state, 'save', (save) => (log) => {
        const bases = log.bases.map((_, nth) => BigInt(nth + 1) * 10n ** 9n);
        return save({ ...log, bases, unrecovered: log.unrecovered && bases.at(-1)! });
      });
    },
  },
  'trusts a backup to have the claim of each op': {
    caughtIn: 'lifetime-restore',
    seed: 1,
    caught: /stored twice/,
    change: ({ lifetime }) => (lifetime.torn.claim = async () => {}),
  },
  'leaves an op that only the archive has without a claim': {
    caughtIn: 'lifetime-ahead',
    seed: 4,
    caught: /stored twice/,
    change: ({ lifetime }) => (lifetime.readArchiveWith = () => {}),
  },
  'keeps segments that are later than the backup': {
    caughtIn: 'lifetime-ahead',
    seed: 202,
    caught: /stored twice|wrong op|skips/,
    change: ({ lifetime }) => (lifetime.torn.withoutLaterSegments = async (_, life) => life),
  },
  'trusts a backup to have all ops below its last': {
    caughtIn: 'lifetime-restore',
    seed: 1,
    caught: /is not told/,
    change: ({ lifetime }) => (lifetime.holes = async () => []),
  },
  'makes no pause before a timeline': {
    caughtIn: 'lifetime-timeline',
    seed: 12,
    caught: /behind a reader/,
    // The pause is slept second by second.
    options: (options) => ({
      ...options,
      sleeper: { sleep: (ms, signal) => options.sleeper.sleep(ms === 1000 && !signal ? 0 : ms, signal) },
    }),
  },
  'rewrites the rows of a segment without a file, and keeps its hashes': {
    caughtIn: 'lifetime-forget',
    seed: 1,
    caught: /stored twice/,
    change: ({ lifetime }) =>
      around(lifetime, 'save', (save) => (stream, life, effect) => {
        return save(stream, life, effect?.replace?.digest === null ? {} : effect);
      }),
  },
  'stores no note of a rewrite': {
    caughtIn: 'lifetime-forget',
    seed: 1,
    caught: /old value/,
    change: ({ lifetime }) =>
      around(lifetime, 'save', (save) => (stream, life, effect) => {
        return save(stream, { ...life, rewriting: undefined }, effect);
      }),
  },
};
