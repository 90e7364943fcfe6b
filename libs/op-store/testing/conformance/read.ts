import { deepEqual, equal, match, ok, rejects } from 'node:assert/strict';
import { Fault } from '@tidemark/kernel';
import type { ConformanceCase } from '@tidemark/kernel/testing';
import type { OpStore } from '../../port.ts';
import { anOp, idsOf, type OpStoreHarness, readAll, seqsOf, someOps } from './harness.ts';

/** What read promises about cursors and pages. */
export const readCases: readonly ConformanceCase<OpStoreHarness>[] = [
  {
    title: 'RLY-1: consecutive pages hold every op once, for any page size',
    kills: 'steps-over-an-op-at-a-page-end',
    async run({ open }) {
      const store = await open();
      await store.append('s', someOps(21));
      const whole = someOps(21).map(({ opId }) => opId);
      for (const limit of [1, 2, 10, 20, 21, 22]) deepEqual(idsOf({ ops: await readAll(store, 's', limit) }), whole);
    },
  },
  {
    title: 'an exhausted read returns exactly the cursor that was sent, also above the end',
    kills: 'answers-the-head-when-exhausted',
    async run({ open }) {
      const store = await open();
      await store.append('s', someOps(2));
      deepEqual(await store.read('s', 2n, 10), { ops: [], next: 2n });
      deepEqual(await store.read('s', 900n, 10), { ops: [], next: 900n });
    },
  },
  {
    title: 'RLY-1: a negative cursor reads from the start, and comes back as sent when nothing is there',
    kills: 'raises-a-negative-cursor',
    async run({ open }) {
      const store = await open();
      deepEqual(await store.read('unknown', -5n, 10), { ops: [], next: -5n });
      await store.append('s', someOps(1));
      deepEqual(idsOf(await store.read('s', -(2n ** 63n), 10)), ['op-1']);
    },
  },
  {
    title: 'RLY-1: a limit of 0 is an empty page with the cursor as sent',
    kills: 'takes-limit-0-for-no-limit',
    async run({ open }) {
      const store = await open();
      await store.append('s', someOps(2));
      deepEqual(await store.read('s', 0n, 0), { ops: [], next: 0n });
    },
  },
  {
    title: 'RLY-1: a page ends near the requested number of bytes, and the next one continues there',
    kills: 'ignores-the-byte-bound',
    async run({ open }) {
      const store = await open();
      const large = someOps(10).map((op) => ({ ...op, value: 'v'.repeat(10_000) }));
      await store.append('s', large);
      const page = await store.read('s', 0n, 10, 45_000);
      ok(page.ops.length >= 3 && page.ops.length <= 5, `${page.ops.length} ops of 10 kB in 45 kB`);
      equal(page.next, BigInt(page.ops.length));
      equal((await store.read('s', page.next, 10, 45_000)).ops[0]?.seq, page.next + 1n);
    },
  },
  {
    title: 'RLY-1: a page holds one op however large it is',
    kills: 'stops-before-a-large-op',
    async run({ open }) {
      const store = await open();
      const [small, ...more] = someOps(3);
      await store.append('s', [anOp({ ...small, value: 'v'.repeat(10_000) }), ...more]);
      equal((await store.read('s', 0n, 10, 1000)).ops[0]?.seq, 1n);
    },
  },
  {
    title: 'the same cursor gives the same page again',
    kills: 'shows-a-page-once',
    async run({ open }) {
      const store = await open();
      await store.append('s', someOps(5));
      deepEqual(await store.read('s', 1n, 3), await store.read('s', 1n, 3));
    },
  },
  {
    title:
      'RLY-3: what one handle appended every other handle reads at once, also of a stream that was not there before',
    kills: 'remembers-that-a-stream-is-missing',
    async run({ open }) {
      const [writer, reader] = [await open(), await open()];
      deepEqual(await reader.read('s', 0n, 10), { ops: [], next: 0n });
      await writer.append('s', someOps(1));
      deepEqual(idsOf(await reader.read('s', 0n, 10)), ['op-1']);
    },
  },
  {
    title: 'RLY-17: head is the highest seq, 0 for an unknown stream, and sees the appends of other handles',
    kills: 'remembers-the-head',
    async run({ open }) {
      const [writer, reader] = [await open(), await open()];
      equal(await reader.head('s'), 0n);
      await writer.append('s', someOps(2));
      equal(await reader.head('s'), 2n);
    },
  },
  {
    title: 'RLY-2: a seq above 2^53 is exact in pages, cursors and heads',
    kills: 'reads-seqs-as-numbers',
    async run({ open, plant }) {
      const seq = 9_007_199_254_740_993n;
      await plant('s', seq, anOp({ opId: 'far' }));
      const store = await open();
      deepEqual(await store.read('s', seq - 1n, 10), { ops: [{ seq, op: anOp({ opId: 'far' }) }], next: seq });
      equal(await store.head('s'), seq);
    },
  },
  {
    title: 'RLY-2: the seq after one above 2^53 is exact',
    kills: 'counts-ops-instead-of-seqs',
    async run({ open, plant }) {
      await plant('s', 9_007_199_254_740_993n, anOp({ opId: 'far' }));
      const store = await open();
      deepEqual(seqsOf(await store.append('s', someOps(1))), [9_007_199_254_740_994n]);
    },
  },
  {
    title: 'RLY-1: a stored extra that is no JSON object fails the read with a fault that names it',
    kills: 'serves-a-corrupt-extra-as-none',
    async run({ open, plant }) {
      const store = await open();
      await store.append('s', someOps(1));
      for (const [stream, extra] of Object.entries({ cut: '{"sig":"mQ', empty: '', list: '[1]', none: 'null' })) {
        await plant(stream, 1n, anOp({ extra }));
        await rejects(store.read(stream, 0n, 10), namesExtra, `extra ${extra}`);
      }
    },
  },
];

function namesExtra(thrown: unknown): boolean {
  return thrown instanceof Fault && thrown.code === 'corrupt' && thrown.message.includes('extra');
}

/** What only a fold needs: ops above a hole, and proof that a hole stays empty. */
export const aheadCases: readonly ConformanceCase<OpStoreHarness>[] = [
  {
    title: 'FLD-2: a look ahead shows every visible op above the cursor, also above gaps',
    kills: 'ends-a-look-ahead-at-a-hole',
    async run({ open, plant }) {
      for (const seq of [2n, 5n, 9n]) await plant('s', seq, anOp({ opId: `op-${seq}` }));
      const store = await open();
      const ahead = await store.readAhead('s', 0n, 10);
      deepEqual(
        ahead,
        [2n, 5n, 9n].map((seq) => ({ seq, op: anOp({ opId: `op-${seq}` }) })),
      );
      deepEqual(seqsOf(await store.readAhead('s', 2n, 10)), [5n, 9n]);
      deepEqual(seqsOf(await store.readAhead('s', -5n, 1)), [2n]);
      deepEqual(await store.readAhead('s', 9n, 10), []);
      deepEqual(await store.readAhead('unknown', 0n, 10), []);
    },
  },
  {
    title: 'FLD-2: a look ahead keeps to its limit, and near its bytes, but shows one op however large it is',
    kills: 'looks-ahead-without-bound',
    async run({ open }) {
      const store = await open();
      await store.append(
        's',
        someOps(8).map((op) => ({ ...op, value: 'v'.repeat(10_000) })),
      );
      deepEqual(seqsOf(await store.readAhead('s', 1n, 3)), [2n, 3n, 4n]);
      deepEqual(await store.readAhead('s', 0n, 0), []);
      deepEqual(seqsOf(await store.readAhead('s', 0n, 8, 25_000)), [1n, 2n]);
      deepEqual(seqsOf(await store.readAhead('s', 5n, 8, 1000)), [6n]);
    },
  },
  {
    title: 'FLD-6: an op that cannot be read is shown with its seq and the reason, and ends no look ahead',
    kills: 'leaves-out-what-it-cannot-read',
    async run({ open, plant }) {
      const store = await open();
      await store.append('s', someOps(1));
      await plant('s', 2n, anOp({ opId: 'cut', extra: '{"sig":"mQ' }));
      await plant('s', 3n, anOp({ opId: 'behind' }));
      const [first, cut, behind] = await store.readAhead('s', 0n, 10);
      deepEqual([first?.op?.opId, cut?.op, behind?.op?.opId], ['op-1', null, 'behind']);
      equal(cut?.seq, 2n);
      match(cut?.op === null ? cut.problem : '', /extra/);
    },
  },
  {
    title: 'FLD-3: seqs at the end of a stream that hold no op and never will are proved burned',
    kills: 'proves-nothing-at-the-end',
    alsoFails: ['restarts-an-erased-stream-at-1'],
    async run({ open }) {
      const [store, other] = [await open(), await open()];
      await store.append('s', someOps(120));
      await store.erase('s');
      equal(await burnedFrom(other, 's', 0n), 120n);
      equal(await burnedFrom(store, 's', 100n), 120n);
    },
  },
  {
    title: 'FLD-1: no seq above the last one given is proved burned, nor one of an unknown stream',
    kills: 'proves-what-is-to-come',
    async run({ open }) {
      const store = await open();
      await store.append('s', someOps(3));
      equal(await store.burnedThrough('s', 3n), 3n);
      equal(await store.burnedThrough('s', 900n), 900n);
      equal(await store.burnedThrough('unknown', 0n), 0n);
    },
  },
  {
    title: 'FLD-1: what is proved burned ends below the next op',
    kills: 'proves-an-op-burned',
    alsoFails: ['counts-ops-instead-of-seqs'],
    async run({ open }) {
      const store = await open();
      await store.append('s', someOps(3));
      await store.erase('s');
      await store.append('s', someOps(2, 'later'));
      equal(await burnedFrom(store, 's', 0n), 3n);
      equal(await store.burnedThrough('s', 3n), 3n);
      equal(await store.burnedThrough('s', 4n), 4n);
    },
  },
  {
    title: 'FLD-8: an op is found by its id in its stream, also an old one',
    kills: 'finds-the-newest-op-alone',
    async run({ open }) {
      const [store, other] = [await open(), await open()];
      await store.append('a', someOps(3));
      await store.append('b', someOps(1, 'other'));
      deepEqual(await Promise.all(['op-1', 'op-2', 'op-3', 'other-1', 'op-4'].map((opId) => other.seqOf('a', opId))), [
        1n,
        2n,
        3n,
        null,
        null,
      ]);
      equal(await store.seqOf('unknown', 'op-1'), null);
    },
  },
  {
    title: 'FLD-1: a stream that was never truncated has no floor',
    kills: 'takes-the-head-for-a-floor',
    async run({ open }) {
      const store = await open();
      await store.append('s', someOps(3));
      deepEqual([await store.floor('s'), await store.floor('unknown')], [0n, 0n]);
    },
  },
];

/** Calls burnedThrough until nothing more is proved. */
async function burnedFrom(store: OpStore, stream: string, after: bigint): Promise<bigint> {
  for (let through = after; ;) {
    const next = await store.burnedThrough(stream, through);
    if (next === through) return through;
    through = next;
  }
}
