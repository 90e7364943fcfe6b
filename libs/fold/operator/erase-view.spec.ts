import type { Views } from '@tidemark/views';
import { MemoryViews } from '@tidemark/views/testing';
import type { Op } from '@tidemark/wire';
import { FoldOperator } from './fold-operator.ts';
import type { FoldWorker } from '../worker/fold-worker.ts';
import { eventReducer } from '../reducers/event-reducer.ts';
import { Crash, crashing } from '../testing/crash.ts';
import { Rig, anEvent, settle } from '../testing/rig.ts';
import { Subscriber, subscriptionsOf } from '../testing/subscriber.ts';
import { MemoryTables, PER_CUSTOMER, aRide, bodyOfRides, shownTotals } from '../testing/totals.ts';
import { wrongDocuments } from './verify-view.ts';

const A = '0.a';
const reducers = [eventReducer];

class World extends Rig {
  readonly first = this.worker();

  operator(views: Views = this.views): FoldOperator {
    return new FoldOperator({ worker: this.first, opStore: this.opStore, views, reducers, clock: this.time });
  }

  async post(...ids: string[]): Promise<void> {
    await this.append(A, ...ids.map((id) => anEvent(id, 1)));
    await this.announce(A);
  }

  async shown(): Promise<string[]> {
    return [...(await this.bodies(A)).keys()];
  }

  /** The ids of all rows and parked ops in the store, of any epoch. */
  stored(): string[] {
    const { rows, parked } = this.viewsStore;
    return [...rows.values(), ...parked.values()].flatMap((some) => Array.from<unknown, string>(some.keys(), String));
  }
}

/** With the documents `old1` and `old2`, and an op that is parked at seq 3. */
async function folded(): Promise<World> {
  const world = new World();
  await world.post('old1', 'old2');
  await world.append(A, anEvent('bad', 1, { value: null }));
  await world.announce(A);
  await finish(world.first);
  expect(world.stored()).toEqual(['old1', 'old2', '3']);
  return world;
}

/** Folds, and does the background work too. */
async function finish(worker: FoldWorker): Promise<void> {
  do await settle(worker);
  while (worker.status().chores > 0);
}

test('ERA-1: documents and parked ops are deleted, a subscriber gets a reset, and new ops start from nothing', async () => {
  const world = await folded();
  const subscriptions = subscriptionsOf({ views: world.views, opStore: world.opStore, reducers });
  const subscriber = new Subscriber({ stream: A, kind: 'events', prefix: '' });
  await subscriber.read(subscriptions);
  await world.opStore.erase(A);
  expect(await world.operator().erase(A, null)).toEqual({ through: 3n, rows: 3, isDone: true });
  expect(world.stored()).toEqual([]);
  await subscriber.read(subscriptions);
  expect([subscriber.resets, subscriber.documents.size]).toEqual([2, 0]);
  expect(await world.operator().erase(A, null)).toEqual({ through: 3n, rows: 0, isDone: true });
  await world.post('old1');
  await finish(world.first);
  expect([world.stored(), await world.shown(), world.seqs.truncated ?? 0]).toEqual([['old1'], ['old1'], 0]);
});

test('ERA-3: an erased stream can be rebuilt, by an operator and for newer reducers, and verified', async () => {
  const world = await folded();
  await world.opStore.erase(A);
  await world.operator().erase(A, null);
  await world.post('new');
  await finish(world.first);
  expect(await world.operator().rebuild(A)).toBe(3);
  await finish(world.first);
  const { opStore, views, time: clock } = world;
  const verifying = { opStore, views, clock, reducers, scratch: new MemoryViews(), folded: async () => {} };
  expect(await wrongDocuments(verifying, A)).toEqual([]);
  await world.post('newer');
  await finish(world.worker({ reducers: [{ ...eventReducer, revision: 1 }] }));
  expect([(await views.mark(A))?.epoch, await world.shown()]).toEqual([4, ['new', 'newer']]);
});

test('ERA-2: a second erasure of the log alone keeps the documents, and refuses a rebuild', async () => {
  const world = await folded();
  await world.opStore.erase(A);
  await world.operator().erase(A, null);
  await world.post('new');
  await finish(world.first);
  await world.opStore.erase(A);
  await expect(world.operator().rebuild(A)).rejects.toMatchObject({ code: 'conflict' });
  await expect(world.operator().erase(A, 3n)).rejects.toThrow('erased through seq 4, not 3');
  expect(await world.shown()).toEqual(['new']);
});

test.each([null, 0n, 3n])('ERA-2: nothing is changed if the log was not erased, asked through %s', async (through) => {
  const world = await folded();
  await expect(world.operator().erase(A, through)).rejects.toMatchObject({ code: 'conflict', outcome: 'not-done' });
  expect([await world.shown(), await world.views.build(A)]).toEqual([['old1', 'old2'], null]);
});

test('ERA-2: documents whose ops the log does not know are not called erased', async () => {
  const world = await folded();
  world.opLog.streams.delete(A);
  await expect(world.operator().erase(A, null)).rejects.toThrow('its log ends below their watermark');
  world.opStore.givenHeads.set(A, 3n);
  await expect(world.operator().erase(A, null)).rejects.toThrow('no record of an erasure');
});

test('ERA-2: ops that came after the erasure of the log keep their documents at every moment', async () => {
  const world = await folded();
  await world.opStore.erase(A);
  await world.post('new');
  await finish(world.first);
  await expect(world.operator().erase(A, null)).rejects.toThrow('its log has ops');
  expect(await world.operator().erase(A, 3n)).toMatchObject({ isDone: false });
  expect(await world.shown()).toContain('new');
  await finish(world.first);
  expect(await world.operator().erase(A, 3n)).toMatchObject({ isDone: true });
  expect([world.stored(), await world.shown()]).toEqual([['new'], ['new']]);
});

test('ERA-1: a stream that was never folded can be rebuilt afterwards, and an unknown one gets no mark', async () => {
  const world = new World();
  expect(await world.operator().erase(A, null)).toEqual({ through: 0n, rows: 0, isDone: true });
  expect(await world.views.mark(A)).toBeNull();
  await world.post('old');
  await world.opStore.erase(A);
  await world.operator().erase(A, null);
  await world.post('new');
  await finish(world.first);
  expect([await world.shown(), await world.operator().rebuild(A)]).toEqual([['new'], 3]);
});

test.each(['shown', 'build'])('ERA-1: a worker in the middle of a page of the %s epoch leaves no row', async (role) => {
  const world = await folded();
  const [arrived, resumed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  class PausedViews extends MemoryViews {
    override async apply(...args: Parameters<MemoryViews['apply']>) {
      arrived.resolve();
      await resumed.promise;
      return super.apply(...args);
    }
  }
  await world.post('old3');
  const revision = role === 'shown' ? 0 : 1;
  const second = world.worker({ views: new PausedViews(world.viewsStore), reducers: [{ ...eventReducer, revision }] });
  const paused = second.tick();
  await arrived.promise;
  await world.opStore.erase(A);
  expect(await world.operator().erase(A, null)).toMatchObject({ isDone: true });
  resumed.resolve();
  await paused;
  expect(await world.shown()).toEqual([]);
  await finish(second);
  expect(world.stored()).toEqual([]);
});

test('ERA-1, ERA-3: a worker with cached totals counts a second import from nothing, also for a higher revision', async () => {
  const rig = new Rig();
  const tables = new MemoryTables().set(A, 1, PER_CUSTOMER);
  const worker = rig.worker({ tables });
  const load = async (...rides: Op[]) => {
    await rig.append(A, ...rides);
    await rig.announce(A);
    await finish(worker);
  };
  await load(aRide(1), aRide(2), aRide(3, 'Cy'));
  const { opStore, views, time: clock } = rig;
  await opStore.erase(A);
  await new FoldOperator({ worker: rig.worker({ tables }), opStore, views, reducers, clock }).erase(A, null);
  await load(aRide(1), aRide(4));
  expect(await shownTotals(views, A)).toEqual({ Bo: bodyOfRides([1, 4]) });
  const rows = [...rig.viewsStore.rows.values()].flatMap((some) => [...some.keys()]);
  expect(rows.sort()).toEqual(['Bo', 'ride-1', 'ride-4']);
  tables.set(A, 2, { ...PER_CUSTOMER, name: 'renamed' });
  await load(aRide(5));
  expect(await shownTotals(views, A, 'renamed')).toEqual({ Bo: bodyOfRides([1, 4, 5]) });
});

test('ERA-1: after a crash at any call, the same request finishes the erasure', async () => {
  for (const when of ['before', 'after'] as const) {
    for (let at = 1, isCrashed = true; isCrashed; at++) {
      const world = await folded();
      await world.operator().rebuild(A);
      await world.opStore.erase(A);
      const crash = new Crash(at, when);
      const dying = world.operator(crashing(world.views, crash, async () => {}));
      await dying.erase(A, 3n).catch((thrown: Error) => expect(thrown.message).toBe('the process ended'));
      isCrashed = crash.over;
      expect(await world.operator().erase(A, 3n)).toMatchObject({ isDone: true });
      expect([when, at, world.stored(), await world.views.build(A)]).toEqual([when, at, [], null]);
    }
  }
});
