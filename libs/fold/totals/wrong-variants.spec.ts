import { Fault } from '@tidemark/kernel';
import type { Member, ViewChange, Views } from '@tidemark/views';
import { MemoryChangeLog, MemoryFeed } from '@tidemark/feed/testing';
import { Rig } from '../testing/rig.ts';
import {
  MemoryTables,
  PER_CUSTOMER,
  aRide,
  bodyOfRides,
  range,
  replacing,
  rest,
  ride,
  shownTotals,
} from '../testing/totals.ts';
import { totalsOf } from './epoch-totals.ts';
import { Groups } from '../ordered/group-cache.ts';
import { Tally } from '../ordered/tally.ts';

// Four ways to keep totals that look right and are not. Each is made by changing what a worker gets from its views, and
// has a course of events that the real worker passes and the changed one does not.

const S = '0.events';
type Variant = (rig: Rig) => Views;

const isTotal = ({ kind }: ViewChange) => kind === PER_CUSTOMER.name;

const ignoringTheSeq: Variant = ({ views }) =>
  replacing(views, {
    async registers(...asked) {
      const found = [...(await views.registers(...asked))];
      return new Map(found.map(([id, { value, version }]) => [id, { value, version: { ...version, seq: 0n } }]));
    },
  });

let writes = 0n;
const keepingTheLastWrite: Variant = ({ views }) =>
  replacing(views, {
    apply(stream, epoch, changes) {
      const rank = ++writes;
      const ranked = changes.map((one) =>
        one.effect === 'register' ? { ...one, version: { ...one.version, rank } } : one,
      );
      return views.apply(stream, epoch, ranked);
    },
  });

/** An event is counted as soon as its own document is written. */
const countingAboveHoles: Variant = ({ views, opLog }) =>
  replacing(views, {
    async apply(stream, epoch, changes) {
      await views.apply(stream, epoch, changes);
      const totals = totalsOf((await views.mark(stream))!.revisions)!;
      const tally = new Tally({ views, stream, epoch, totals, groups: new Groups() });
      const ids = changes.map(({ id }) => id);
      await tally.add(opLog.streams.get(stream)!.ops.filter(({ op }) => ids.includes(op.targetId)));
      await tally.write();
    },
  });

/** A total that the worker has written is not read again. */
const readingBeforeTheMark: Variant = ({ views }) => {
  const known = new Map<string, Member>();
  return replacing(views, {
    apply(stream, epoch, changes) {
      for (const one of changes) if (isTotal(one) && one.effect === 'register') known.set(one.id, one);
      return views.apply(stream, epoch, changes);
    },
    registers: async (...asked) => new Map([...(await views.registers(...asked)), ...known]),
  });
};

/** A worker with a feed of its own, which names the stream only when the test says so. */
function workerOn(rig: Rig, views: Views) {
  const changes = new MemoryChangeLog();
  const worker = rig.worker({
    views,
    feed: new MemoryFeed(changes, rig.time),
    tables: new MemoryTables().set(S, 1, PER_CUSTOMER),
  });
  const tell = async () => changes.announce(S, await rig.opStore.head(S));
  return { tick: () => tell().then(() => worker.tick()), rest: () => tell().then(() => rest(worker)) };
}

/** Each lets six rides be folded. */
const COURSES: readonly [name: string, Variant, (rig: Rig, open: () => Views) => Promise<void>][] = [
  [
    'adding the whole page without looking at the seq of the total',
    ignoringTheSeq,
    async (rig, open) => {
      await ride(rig, S, 1);
      const views = open();
      const dying = replacing(views, {
        saveMark: (...save) =>
          save[3] === 0 ? views.saveMark(...save) : Promise.reject(new Fault('unavailable', 'killed')),
      });
      await workerOn(rig, dying).tick();
      await ride(rig, S, ...range(2, 6));
      await workerOn(rig, open()).rest();
    },
  ],
  [
    'letting the last write stay',
    keepingTheLastWrite,
    async (rig, open) => {
      await ride(rig, S, 1, 2);
      const views = open();
      const pausing = replacing(views, {
        async apply(stream, epoch, changes) {
          if (changes.some(isTotal)) await ride(rig, S, ...range(3, 6)).then(workerOn(rig, open()).rest);
          return views.apply(stream, epoch, changes);
        },
      });
      await workerOn(rig, pausing).tick();
    },
  ],
  [
    'counting ops above a hole',
    countingAboveHoles,
    async (rig, open) => {
      rig.opStore.holdsHoles = true;
      for (const nth of [1, 2, 4, 5, 6]) rig.opStore.plant(S, BigInt(nth), aRide(nth));
      const worker = workerOn(rig, open());
      await worker.tick();
      expect((await rig.views.mark(S))?.watermark).toMatchObject({ foldedThrough: 2n, ahead: [{ from: 4n, to: 6n }] });
      rig.opStore.plant(S, 3n, aRide(3));
      await worker.rest();
    },
  ],
  [
    'using a total that was read before the watermark',
    readingBeforeTheMark,
    async (rig, open) => {
      const [first, second] = [workerOn(rig, open()), workerOn(rig, open())];
      await ride(rig, S, 1, 2).then(first.rest);
      await ride(rig, S, 3, 4, 5).then(second.rest);
      await ride(rig, S, 6).then(first.rest);
    },
  ],
];

describe.each(COURSES)('TOT-2: %s', (_name, variant, course) => {
  const resultOf = async (open: Variant) => {
    const rig = new Rig();
    await course(rig, () => open(rig));
    expect(await rig.foldedThrough(S)).toBe(6n);
    return shownTotals(rig.views, S);
  };
  const exact = { Bo: bodyOfRides(range(1, 6)) };

  it('is not what a worker does', async () => expect(await resultOf(({ views }) => views)).toEqual(exact));
  it('is caught', async () => expect(await resultOf(variant)).not.toEqual(exact));
});
