import { ManualTime } from '@tidemark/kernel/testing';
import { Rig, anEvent } from '../testing/rig.ts';
import { eventReducer } from '../reducers/event-reducer.ts';
import { Backlog } from './backlog.ts';
import type { FoldWorkerOptions } from './fold-worker.ts';

const SLOW = 'slow.events';
const OTHER = 'other.events';

let rig: Rig;
let stop: AbortController;
let lamport = 0;

beforeEach(() => {
  rig = new Rig(new ManualTime());
});
afterEach(() => stop?.abort());

function start(options: Partial<FoldWorkerOptions> = {}) {
  stop = new AbortController();
  const feed = rig.feed();
  const checkpoint = jest.spyOn(feed, 'checkpoint');
  return { checkpoint, running: rig.worker({ feed, ...options }).run(stop.signal) };
}

/** Makes the writes of all streams but OTHER wait, after the first `free` of them. */
function lockViews(free = 0) {
  const lock = Promise.withResolvers<void>();
  const waiting: string[] = [];
  const apply = rig.views.apply.bind(rig.views);
  rig.views.apply = async (stream, epoch, changes) => {
    if (stream !== OTHER && free-- <= 0) {
      waiting.push(stream);
      await lock.promise;
    }
    return apply(stream, epoch, changes);
  };
  return { waiting, unlock: lock.resolve };
}

async function append(...streams: string[]): Promise<void> {
  for (const stream of streams) {
    await rig.append(stream, anEvent(`e${++lamport}`, lamport));
    await rig.announce(stream);
  }
}

async function pass(ms: number): Promise<void> {
  for (let passedMs = 0; passedMs < ms; passedMs += 50) {
    rig.time.advance(50);
    await new Promise((resolve) => setImmediate(resolve));
  }
}

test('FLD-9: a stream that waits holds back the checkpoint, but no other stream', async () => {
  const { waiting, unlock } = lockViews();
  await append(SLOW);
  const { checkpoint } = start();
  await pass(500);
  await append(SLOW, OTHER);
  await pass(100);
  expect(await rig.foldedThrough(OTHER)).toBe(1n);
  expect(waiting).toEqual([SLOW]);
  expect(checkpoint).not.toHaveBeenCalled();
  unlock();
  await pass(100);
  expect(await rig.foldedThrough(SLOW)).toBe(2n);
  expect(checkpoint).toHaveBeenCalled();
  await rig.assertMarksAreTrue();
});

test.each([
  ['a turn', 0],
  ['a background task', 4],
])('FLD-7: a rebuild that waits in %s delays no other stream, and is not polled', async (_where, free) => {
  await append(...Array<string>(30).fill(SLOW));
  start();
  await pass(500);
  stop.abort();
  const { waiting, unlock } = lockViews(free);
  await rig.announce(SLOW);
  start({ reducers: [{ ...eventReducer, revision: eventReducer.revision + 1 }] });
  await pass(500);
  const mark = jest.spyOn(rig.views, 'mark');
  await append(SLOW, OTHER);
  await pass(100);
  expect([await rig.foldedThrough(OTHER), waiting]).toEqual([1n, [SLOW]]);
  expect(mark).not.toHaveBeenCalledWith(SLOW);
  unlock();
  await pass(500);
  expect(await rig.views.mark(SLOW)).toMatchObject({ epoch: 2, watermark: { foldedThrough: 31n } });
});

test('OPS-4: at most four slow turns run beside the four lanes', async () => {
  const { waiting, unlock } = lockViews();
  const streams = Array.from({ length: 20 }, (_, tenant) => `${tenant}.events`);
  await append(...streams);
  start();
  await pass(5000);
  expect(waiting).toHaveLength(8);
  unlock();
  await pass(500);
  for (const stream of streams) expect(await rig.foldedThrough(stream)).toBe(1n);
});

test('OPS-3: a worker that stops finishes a slow turn, and checkpoints it', async () => {
  const { unlock } = lockViews();
  await append(SLOW);
  const { running, checkpoint } = start();
  await pass(500);
  stop.abort();
  expect(await Promise.race([running, pass(500).then(() => 'running')])).toBe('running');
  unlock();
  await running;
  expect(await rig.foldedThrough(SLOW)).toBe(1n);
  expect(checkpoint).toHaveBeenCalledTimes(1);
});

test('FLD-9: a late op that is named during a slow turn gets a turn of its own', () => {
  const backlog = new Backlog(10);
  backlog.addBatch({ changes: [{ stream: SLOW, head: 9n }], position: 'first' }, 0);
  const [task] = backlog.due(0, 1);
  backlog.suspend(SLOW);
  backlog.addBatch({ changes: [{ stream: SLOW, head: 4n }], position: 'second' }, 0);
  backlog.finish(task!);
  expect(backlog.servedPosition()).toBe('first');
  backlog.resume(SLOW);
  expect(backlog.servedPosition()).toBe('first');
  expect(backlog.due(0, 1)).toMatchObject([{ stream: SLOW, head: 4n }]);
});
