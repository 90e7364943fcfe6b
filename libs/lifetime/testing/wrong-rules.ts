import type { LifetimeEffect, StreamLifetime } from '@tidemark/op-store';
import type { WrongRule } from './rig.ts';

/** Such saves overwrite whatever was saved in between. */
const blind =
  (when: (state: StreamLifetime, effect: LifetimeEffect) => unknown): WrongRule =>
  ({ lifetime }) => ({
    lifetime: {
      ...lifetime,
      async save(stream, state, effect = {}) {
        const { version } = when(state, effect) ? await lifetime.stream(stream) : state;
        return lifetime.save(stream, { ...state, version }, effect);
      },
    },
  });

/** Appends take their seqs above this base, where it answers one. */
const based =
  (baseOf: (head: bigint, timelines: number, opId: string) => number | null): WrongRule =>
  ({ database, lifetime }, place) => ({
    database: {
      ...database,
      async append(stream, ops) {
        const { bases } = (await lifetime.log())!;
        const base = baseOf(await database.head(stream), bases.length, ops[0]!.opId) ?? bases.at(-1) ?? 0;
        await place.sql(`UPDATE log_lifetime SET base = ${base}`);
        return database.append(stream, ops);
      },
    },
  });

/** Rules that look right and lose or double ops. A case names those that it catches. */
export const wrongRules: Readonly<Record<string, WrongRule>> = {
  'deletes before the floor is raised, in another transaction': ({ lifetime }, place) => ({
    lifetime: {
      ...lifetime,
      async save(stream, state, effect) {
        if (effect?.cut)
          await place.sql(`DELETE FROM stream_ops WHERE stream_id = '${stream}' AND seq <= ${state.floor}`);
        return lifetime.save(stream, state, effect);
      },
    },
  }),
  'raises the floor before the segment is listed': ({ lifetime }) => ({
    lifetime: {
      ...lifetime,
      async save(stream, state, effect) {
        if (!effect?.list) return lifetime.save(stream, state, effect);
        const raised = { ...state, floor: state.listed };
        await lifetime.save(stream, raised, { cut: effect.list });
        return lifetime.save(stream, { ...raised, version: state.version + 1n }, effect);
      },
    },
  }),
  'reads the floor before the page': ({ database, lifetime }) => {
    const before: StreamLifetime[] = [];
    const read: typeof database.read = async (...args) => {
      const [state, page] = [await lifetime.stream(args[0]), await database.read(...args)];
      if (page.next - args[1] > page.ops.length) before.push(state);
      return page;
    };
    return {
      database: { ...database, read },
      lifetime: { ...lifetime, stream: async (id) => before.pop() ?? lifetime.stream(id) },
    };
  },
  'cuts the newest op': ({ database, lifetime }) => ({
    lifetime: { ...lifetime, lastOp: async (...args) => (await lifetime.lastOp(...args)) + 1n },
    database: {
      ...database,
      streams: async (...args) =>
        (await database.streams(...args)).map((entry) => ({ ...entry, head: entry.head + 1n })),
    },
  }),
  'lists without comparing the end of the list': blind((_, { list }) => list),
  'raises the floor without looking at new leases': blind((_, { cut }) => cut),
  'grants a lease without looking at the floor': blind(({ readers }) => readers.length > 0),
  'continues the seqs of the copy': based(() => 0),
  'counts timelines in the copy': based((_, timelines) => timelines * 1e9),
  'begins new streams at 1': based((head) => (head === 0n ? 0 : null)),
  'puts archived ops back at their old seqs': based((_, __, opId) => (opId.startsWith('lost') ? 0 : null)),
};
