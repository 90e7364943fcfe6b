import type { Gap } from '@tidemark/op-store';
import { MemoryViews } from '@tidemark/views/testing';
import type { FoldWorker } from '../worker/fold-worker.ts';
import { eventReducer } from '../reducers/event-reducer.ts';
import { anEvent, REVISIONS, Rig } from '../testing/rig.ts';
import { Subscriber, subscriptionsOf } from '../testing/subscriber.ts';
import { repairView, wrongDocuments } from '../operator/verify-view.ts';
import { emptyWatermark } from '../watermark/watermark.ts';

const S = 's';
const BASE = 1000n;
const reducers = [eventReducer];
const topic = { stream: S, kind: 'events', prefix: '' };
const idsOf = (documents: Map<string, unknown>) => [...documents.keys()].join('');

async function logOf(ids: string): Promise<Rig> {
  const rig = new Rig();
  await rig.append(S, ...[...ids].map((id) => anEvent(id, 1)));
  return rig;
}

async function work(worker: FoldWorker, afterTick = async () => {}): Promise<void> {
  worker.sweepNow();
  for (let tick = 0; tick < 20; tick++) await worker.tick().then(afterTick);
  expect(worker.status()).toMatchObject({ pending: 0, chores: 0 });
}

async function folded(ids: string): Promise<Rig> {
  const rig = await logOf(ids);
  await rig.announce(S);
  await work(rig.worker());
  return rig;
}

/** A restored log with the ops `b` and `c`, beside a view of these. Its store proves one missing seq at a time. */
async function restoredBeside(ids: string) {
  const [{ views }, rig] = [await folded(ids), await logOf('bc')];
  const { opStore } = rig;
  opStore.givenHeads.set(S, BASE);
  opStore.burnedThrough = async (_, after) => (after < BASE ? after + 1n : after);
  const jumps = async (_: string, after: bigint): Promise<Gap[]> => (after < BASE ? [[3n, BASE]] : []);
  const parts = { views, opStore, reducers, timelines: { base: BASE, async refresh() {}, jumps } };
  const shown = async () => (await views.documents(S, 'events', null, 9)).documents.map(({ id }) => id).join('');
  return {
    ...parts,
    rig,
    shown,
    subscriptions: subscriptionsOf(parts),
    worker: (more = {}) => rig.worker({ ...parts, ...more }),
  };
}

test.each([
  ['has a lost op', 'bca', 2],
  ['is a copy too', 'bc', 1],
])(
  'LIF-14, LIF-19: subscribers of a view that %s wait, and then get a snapshot without lost ops',
  async (_, ids, epoch) => {
    const before = subscriptionsOf({ ...(await folded('bca')), reducers });
    const subscribers = [0, 1, 2].map(() => new Subscriber(topic));
    await subscribers[0]!.read(before);
    await subscribers[1]!.read(before, 1);
    const { views, subscriptions, worker } = await restoredBeside(ids);
    const completed: string[] = [];
    const read = async () => {
      for (const one of subscribers)
        while (await one.read(subscriptions)) if (one.isComplete) completed.push(idsOf(one.documents));
    };
    await read();
    expect(completed).toEqual([]);
    await work(worker(), read);
    expect([completed, (await views.mark(S))?.epoch]).toEqual([['bc', 'bc', 'bc'], epoch]);
  },
);

test('LIF-14: rows above the watermark count, and a worker that compares only watermarks is caught', async () => {
  for (const isWrong of [false, true]) {
    const { views, worker, shown } = await restoredBeside('bca');
    await views.saveMark(S, 1, { ...emptyWatermark(), foldedThrough: 2n }, (await views.mark(S))!.version, REVISIONS);
    if (isWrong) views.searchRows = async () => ({ kind: 'none' });
    await work(worker());
    expect(await shown()).toBe(isWrong ? 'abc' : 'bc');
  }
});

test.each([
  ['found', 2],
  ['none', 1],
] as const)('LIF-14: a long search holds up only its own stream, and ends with %s', async (result, epoch) => {
  const { views, rig, worker, timelines } = await restoredBeside('bc');
  const pages: number[] = [];
  views.searchRows = async (_stream, searchedEpoch, _seqs, after) => {
    if (searchedEpoch > 1) return { kind: 'none' };
    pages.push(Number(after));
    return pages.length < 15 ? { kind: 'more', next: String(pages.length) } : { kind: result };
  };
  const jumps = async (stream: string, after: bigint) => (stream === S ? timelines.jumps(stream, after) : []);
  const running = worker({ timelines: { ...timelines, jumps } });
  running.sweepNow();
  while (pages.length < 2) await running.tick();
  await rig.append('other', anEvent('x', 1));
  await rig.announce('other');
  await running.tick();
  expect((await views.mark('other'))?.watermark.foldedThrough).toBe(1n);
  expect((await views.mark(S))?.watermark.foldedThrough).toBe(2n);
  await work(running);
  expect(pages).toEqual([...Array(15).keys()]);
  expect(await views.mark(S)).toMatchObject({ epoch, watermark: { foldedThrough: BASE } });
});

test('LIF-14: a view with an op that a torn backup lacks below its last one is rebuilt', async () => {
  const { opStore, timelines, worker, shown } = await restoredBeside('bc');
  const read = opStore.read.bind(opStore);
  opStore.read = (stream, after, limit) => read(stream, after || 1n, limit);
  opStore.unshown.set(S, new Set([1n]));
  await work(worker({ timelines: { ...timelines, holes: async () => [[1n, 1n]] } }));
  expect(await shown()).toBe('c');
});

test('LIF-14: a build with lost ops is replaced, also if its worker fails in between', async () => {
  const { views, worker, shown } = await restoredBeside('bca');
  await views.startBuild(S, REVISIONS);
  await views.saveMark(S, 2, { ...emptyWatermark(), foldedThrough: 3n }, 1, REVISIONS);
  const starts = jest.spyOn(views, 'startBuild').mockResolvedValue('conflict');
  const failing = worker();
  failing.sweepNow();
  for (let tick = 0; tick < 20; tick++) await failing.tick();
  expect([await shown(), await views.build(S)]).toEqual(['abc', null]);
  starts.mockRestore();
  await work(worker());
  expect([await shown(), (await views.mark(S))?.epoch]).toEqual(['bc', 3]);
});

test('LIF-14: a view is also compared when a grace period passes the jump', async () => {
  const { opStore, worker, shown } = await restoredBeside('bca');
  opStore.burnedThrough = async (_, after) => after;
  await work(worker({ legacyGraceMs: 1 }));
  expect(await shown()).toBe('bc');
});

test('subscribers do not wait for a rebuild that removed ops rule out', async () => {
  const { opStore, worker, subscriptions } = await restoredBeside('bca');
  opStore.floor = async () => 1n;
  await work(worker());
  const subscriber = new Subscriber(topic);
  await subscriber.read(subscriptions);
  expect(idsOf(subscriber.documents)).toBe('abc');
});

test('LIF-17: wrong documents are found, and repaired without a worker unless the log ends below them', async () => {
  const [{ views }, rig] = [await folded('abc'), await logOf('az')];
  const options = { views, opStore: rig.opStore, reducers, clock: rig.time, async folded() {} };
  const wrong = () => wrongDocuments({ ...options, scratch: new MemoryViews() }, S);
  await expect(repairView(options, S)).rejects.toThrow('RELAY_RESTORED');
  await rig.append(S, anEvent('c', 1));
  expect(await wrong()).toEqual([
    { name: '["events","b"]', kind: 'disputed', seqs: [2n] },
    { name: '["events","z"]', kind: 'lost', seqs: [2n] },
  ]);
  await views.startBuild(S, { reducers: new Map([['event', 99]]), totals: null });
  await expect(repairView(options, S)).rejects.toThrow('other reducers');
  await views.abandonBuild(S, 2);
  await repairView(options, S);
  expect(await wrong()).toEqual([]);
});
