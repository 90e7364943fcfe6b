import { deepEqual, equal } from 'node:assert/strict';
import type { ConformanceCase } from '@tidemark/kernel/testing';
import type { Op } from '@tidemark/wire';
import type { OpRewrite, OpStore } from '../../port.ts';
import { anOp, type OpStoreHarness } from './harness.ts';

/** Events of one batch, which SQLite keeps in a pack. */
const EVENTS = [1, 2, 3, 4, 5].map((nth) => anOp({ opId: `e${nth}`, domain: 'event', extra: '{"x":1}' }));
const NEW = { value: '{"é":"new"}', targetId: 'renamed' };

const rewriteOf = (seq: bigint, op: Op): OpRewrite => ({ seq, op, ...NEW });
const opsIn = async (store: OpStore, stream: string) => (await store.readAhead(stream, 0n, 10)).map(({ op }) => op);

export const rewriteCases: readonly ConformanceCase<OpStoreHarness>[] = [
  {
    title: 'ERA-5: a rewrite changes the value and the target id of its ops for every handle, and nothing else',
    kills: 'rewrites-in-every-stream',
    alsoFails: ['knows-op-ids-of-all-streams', 'drops-unknown-fields', 'stores-every-domain-as-task'],
    async run({ open }) {
      const [store, other] = [await open(), await open()];
      for (const stream of ['s', 't']) await store.append(stream, EVENTS);
      await opsIn(other, 's');
      await store.rewrite('s', []);
      await store.rewrite('s', [rewriteOf(1n, EVENTS[0]!), rewriteOf(3n, EVENTS[2]!), rewriteOf(5n, EVENTS[4]!)]);
      deepEqual(
        await opsIn(other, 's'),
        EVENTS.map((op, at) => (at % 2 === 0 ? { ...op, ...NEW } : op)),
      );
      deepEqual(await opsIn(other, 't'), EVENTS);
    },
  },
  {
    title: 'ERA-6: a rewritten op keeps its id, so a repeat stores nothing',
    kills: 'forgets-the-id-of-a-rewritten-op',
    alsoFails: ['answers-the-head-on-a-repeat'],
    async run({ open }) {
      const store = await open();
      await store.append('s', EVENTS);
      await store.rewrite('s', [rewriteOf(2n, EVENTS[1]!)]);
      deepEqual(await (await open()).append('s', [EVENTS[1]!]), [{ kind: 'existing', seq: 2n }]);
      equal(await store.head('s'), 5n);
    },
  },
  {
    title: 'ERA-5: a rewrite leaves an op that differs from what was read',
    kills: 'rewrites-without-comparing',
    alsoFails: ['drops-unknown-fields', 'stores-every-domain-as-task'],
    async run({ open }) {
      const store = await open();
      await store.append('s', EVENTS);
      for (const other of [{ opId: 'other' }, { value: 'other' }, { value: null }, { targetId: 'other' }])
        await store.rewrite('s', [
          rewriteOf(2n, { ...EVENTS[1]!, ...other }),
          rewriteOf(5n, { ...EVENTS[4]!, ...other }),
        ]);
      deepEqual(await opsIn(store, 's'), EVENTS);
    },
  },
  {
    title: 'ERA-5: an op without a value can be renamed',
    kills: 'rewrites-only-ops-with-a-value',
    async run({ open }) {
      const [store, op] = [await open(), anOp({ value: null })];
      await store.append('s', [op]);
      await store.rewrite('s', [{ seq: 1n, op, value: null, targetId: 'renamed' }]);
      deepEqual(await opsIn(store, 's'), [{ ...op, targetId: 'renamed' }]);
    },
  },
  {
    title: 'ERA-5: a rewrite that arrives after an erasure brings nothing back',
    kills: 'stores-a-rewrite-of-a-missing-op',
    async run({ open }) {
      const store = await open();
      await store.append('s', EVENTS);
      await store.erase('s');
      await store.rewrite('s', [rewriteOf(2n, EVENTS[1]!), rewriteOf(9n, EVENTS[4]!)]);
      deepEqual(await opsIn(store, 's'), []);
    },
  },
];
