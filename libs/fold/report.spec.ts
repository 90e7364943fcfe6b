import { eventReducer } from './reducers/event-reducer.ts';
import { readWatermark } from './read/documents.ts';
import type { Reducer } from './reducers/reducer.ts';
import { Rig, anEvent, settle } from './testing/rig.ts';

const A = '0.a';

const notOurs = (domain: string, n: number) => anEvent(`${domain}-${n}`, n, { domain });

/** Returns the reducer of a declaration of events that has this digest. */
const declared = (digest: string, revision = 0): Reducer => ({ ...eventReducer, revision, digest });

async function counted(rig: Rig): Promise<Record<string, number>> {
  return Object.fromEntries((await rig.views.mark(A))?.notes?.notFolded ?? []);
}

describe('ops that no reducer covers', () => {
  it('FLD-1: are counted by stream and domain, in the mark and in the status, also after a restart', async () => {
    const rig = new Rig();
    await rig.append(A, notOurs('todo', 1), anEvent('a', 2), notOurs('todo', 3), anEvent('b', 4, { field: 'titel' }));
    await rig.append('0.b', anEvent('c', 1));
    for (const stream of [A, '0.b']) await rig.announce(stream);
    await settle(rig.worker());
    expect(await readWatermark(rig.views, A)).toMatchObject({
      not_folded: { todo: 2, event: 1 },
      revisions: { event: 0 },
    });
    expect(await readWatermark(rig.views, '0.b')).not.toHaveProperty('not_folded');
    const next = rig.worker({ sweepMs: 60_000 });
    await next.tick();
    expect(next.status().notFolded).toEqual([
      { stream: A, domain: 'todo', ops: 2, hasReducer: false },
      { stream: A, domain: 'event', ops: 1, hasReducer: true },
    ]);
  });

  it('FLD-5: are counted once by workers that fold a stream at the same time', async () => {
    const rig = new Rig();
    const workers = [rig.worker({ feed: rig.feed() }), rig.worker({ feed: rig.feed(), pageOpsMax: 3 })];
    for (let n = 1; n <= 40; n++) await rig.append(A, notOurs('todo', n));
    await rig.announce(A);
    for (let tick = 0; tick < 30; tick++) await Promise.all(workers.map((worker) => worker.tick()));
    expect(await rig.foldedThrough(A)).toBe(40n);
    expect(rig.counted.conflicts).toBeGreaterThan(0);
    expect(await counted(rig)).toEqual({ todo: 40 });
  });

  it('SEC-2: take bounded space, however many or long their domains are', async () => {
    const rig = new Rig();
    for (let n = 1; n <= 30; n++) await rig.append(A, notOurs('d'.repeat(n * 1000) + String(n), n));
    for (let n = 31; n <= 60; n++) await rig.append(A, notOurs(`d${n}`, n));
    await rig.announce(A);
    await settle(rig.worker());
    const all = await counted(rig);
    expect([Object.keys(all).length, Math.max(...Object.keys(all).map((domain) => domain.length))]).toEqual([21, 100]);
    expect(Object.values(all).reduce((sum, ops) => sum + ops)).toBe(60);
  });
});

describe('a declaration that changed without a higher revision', () => {
  async function folded(rig: Rig, reducer: Reducer): Promise<readonly string[]> {
    const worker = rig.worker({ reducers: [reducer], sweepMs: 60_000 });
    await settle(worker);
    return worker.status().mismatches.map((text) => /^the declaration of domain "(.*?)" has changed/.exec(text)![1]!);
  }

  it('FLD-7: is reported only where ops were deleted, so that no rebuild can follow it', async () => {
    const rig = new Rig();
    await rig.append(A, anEvent('a', 1));
    await rig.announce(A);
    expect(await folded(rig, declared('old'))).toEqual([]);
    expect([await folded(rig, declared('new')), (await rig.views.mark(A))!.epoch]).toEqual([[], 2]);
    await rig.opStore.erase(A);
    expect(await folded(rig, declared('new'))).toEqual([]);
    expect(await folded(rig, declared('old'))).toEqual(['event']);
  });

  it('FLD-7: is not reported with a higher revision, or for the built-in reducer', async () => {
    const rig = new Rig();
    await rig.append(A, anEvent('a', 1));
    await rig.announce(A);
    await folded(rig, declared('old'));
    expect(await folded(rig, eventReducer)).toEqual([]);
    expect(await folded(rig, declared('new', 1))).toEqual([]);
  });
});
