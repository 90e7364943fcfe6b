import { Fault } from '@tidemark/kernel';
import { ManualTime } from '@tidemark/kernel/testing';
import type { IndexedOpStore } from '@tidemark/op-store';
import { MemoryOpLog, MemoryOpStore, anOp } from '@tidemark/op-store/testing';
import type { Feed, FeedChange } from '../port.ts';
import { type FeedHarness, feedConformance } from '../testing/index.ts';
import { connectOpStoreFeed, type WatchAppends } from './index.ts';

function harness(): FeedHarness {
  const time = new ManualTime();
  const log = new MemoryOpLog();
  return {
    time,
    async open() {
      const opStore = new MemoryOpStore(log);
      return withPasses(await connectOpStoreFeed({ opStore, clock: time, sleeper: time }), opStore);
    },
    announce: (stream, head) => raise(new MemoryOpStore(log), stream, head),
  };
}

/** What a reader hears that makes each pass that the feed asks for. */
function withPasses(feed: Feed, store: IndexedOpStore): Feed {
  const read = feed.read.bind(feed);
  const listed: FeedChange[] = [];
  feed.read = async (max, waitMs, signal) => {
    if (listed.length > 0) return { changes: listed.splice(0, max), position: '' };
    const batch = await read(max, waitMs, signal);
    if (!batch.needsPass) return batch;
    listed.push(...(await store.streams(null, 1000)));
    return { ...batch, changes: listed.splice(0, max) };
  };
  return feed;
}

async function raise(store: IndexedOpStore, stream: string, head: bigint): Promise<void> {
  for (let seq = (await store.head(stream)) + 1n; seq <= head; seq++)
    await store.append(stream, [anOp({ opId: String(seq) })]);
}

describe('the feed of an op store', () => {
  test.each(feedConformance)('$title', ({ run }) => run(harness()));
});

async function open(store: IndexedOpStore) {
  const time = new ManualTime();
  return { time, feed: await connectOpStoreFeed({ opStore: store, clock: time, sleeper: time }) };
}

const streamsOf = (batch: { changes: readonly { stream: string }[] }) => batch.changes.map(({ stream }) => stream);

test('FLD-3: the first read asks for a pass at once, and later ones name only what has changed since', async () => {
  const store = new MemoryOpStore();
  await raise(store, 'old', 1n);
  const { feed } = await open(store);
  expect(await feed.read(10, 60_000)).toMatchObject({ changes: [], needsPass: true });
  await raise(store, 'new', 1n);
  const batch = await feed.read(10, 0);
  expect([streamsOf(batch), batch.needsPass]).toEqual([['new'], undefined]);
});

test('FLD-9: a fault is passed on, and the next read asks for a pass', async () => {
  const store = new MemoryOpStore();
  const { feed } = await open(store);
  await feed.read(10, 0);
  jest.spyOn(store, 'changes').mockRejectedValueOnce(new Fault('unavailable', 'busy'));
  await expect(feed.read(10, 0)).rejects.toThrow('busy');
  expect((await feed.read(10, 0)).needsPass).toBe(true);
});

test('FLD-3: an idle feed polls fast at first, then every 100 ms, and costs the store one call each time', async () => {
  const store = new MemoryOpStore();
  const { feed, time } = await open(store);
  await feed.read(10, 0);
  const startMs = time.monotonic();
  const looks: number[] = [];
  const changes = store.changes.bind(store);
  store.changes = (position, limit) => {
    looks.push(time.monotonic() - startMs);
    return changes(position, limit);
  };
  const reading = feed.read(10, 400);
  for (let ms = 0; ms < 400; ms++) {
    await new Promise((resolve) => setImmediate(resolve));
    time.advance(1);
  }
  expect((await reading).changes).toEqual([]);
  expect(looks).toEqual([0, 2, 6, 14, 30, 62, 126, 226, 326, 400]);
});

describe('a notification of an append', () => {
  test('FLD-3: ends the wait for the next poll; without it the log is still polled', async () => {
    const { store, time, feed, ring } = await belled();
    const reading = feed.read(10, 60_000);
    for (let ms = 0; ms < 5000; ms += 100) await pass(time, 100);
    await raise(store, 'rung', 1n);
    ring();
    expect([streamsOf(await reading), time.monotonic()]).toEqual([['rung'], 5000]);
    const unrung = feed.read(10, 60_000);
    await raise(store, 'unrung', 1n);
    for (let ms = 0; ms < 1000; ms += 10) await pass(time, 10);
    expect(streamsOf(await unrung)).toEqual(['unrung']);
  });

  test('FLD-3: is not lost behind an empty page that only moves the position', async () => {
    const { store, time, feed, ring } = await belled();
    await raise(store, 'earlier', 1n);
    jest.spyOn(store, 'changes').mockResolvedValueOnce({ changed: [], position: await store.position() });
    await raise(store, 'later', 1n);
    ring();
    const reading = feed.read(10, 60_000).then((batch) => [streamsOf(batch), time.monotonic()]);
    for (let ms = 0; ms < 300; ms += 10) await pass(time, 10);
    expect(await reading).toEqual([['later'], 0]);
  });

  test.each([
    ['during that page', 0],
    ['later', 100],
    ['never', 250],
  ])('FLD-3: is awaited after a page with all changes, and comes %s', async (when, expectedMs) => {
    const { store, time, feed, ring } = await belled();
    const changes = store.changes.bind(store);
    const polledAtMs: number[] = [];
    store.changes = async (position, limit) => {
      polledAtMs.push(time.monotonic());
      if (when === 'during that page') ring();
      return { ...(await changes(position, limit)), isLast: true };
    };
    await raise(store, 'first', 1n);
    await feed.read(10, 60_000);
    await raise(store, 'second', 1n);
    if (when === 'later') void time.sleep(100).then(ring);
    const reading = feed.read(10, 60_000);
    await pass(time, 0);
    for (let ms = 0; ms < 300; ms += 10) await pass(time, 10);
    expect([streamsOf(await reading), polledAtMs]).toEqual([['second'], [0, expectedMs]]);
  });

  test('makes frequent polls unnecessary', async () => {
    const { store, time, feed } = await belled();
    const polls = jest.spyOn(store, 'changes');
    const reading = feed.read(10, 200);
    for (let ms = 0; ms < 200; ms += 10) await pass(time, 10);
    await reading;
    expect(polls).toHaveBeenCalledTimes(2);
  });

  test('FLD-3: during a poll leads to another poll at once', async () => {
    const { store, time, feed, ring } = await belled();
    const changes = store.changes.bind(store);
    let looks = 0;
    store.changes = async (position, limit) => {
      const page = await changes(position, limit);
      if (looks++ > 0) return page;
      await raise(store, 'meanwhile', 1n);
      ring();
      return page;
    };
    expect(streamsOf(await feed.read(10, 60_000))).toEqual(['meanwhile']);
    expect(time.monotonic()).toBe(0);
  });

  test('FLD-3: that is not available leaves the polls as they are', async () => {
    const store = new MemoryOpStore();
    const time = new ManualTime();
    const bells: WatchAppends[] = [
      async () => null,
      async () => {
        throw new Fault('unavailable', 'no server');
      },
    ];
    const feed = await connectOpStoreFeed({ opStore: store, clock: time, sleeper: time, bells });
    await feed.read(10, 0);
    const reading = feed.read(10, 60_000);
    for (let ms = 0; ms < 1000; ms += 10) await pass(time, 10);
    await raise(store, 'polled', 1n);
    for (let ms = 0; ms < 200; ms += 10) await pass(time, 10);
    expect(streamsOf(await reading)).toEqual(['polled']);
  });
});

/** Lets what is due happen, and then so much time pass. */
async function pass(time: ManualTime, ms: number): Promise<void> {
  await new Promise((resolve) => setImmediate(resolve));
  time.advance(ms);
}

/** A feed with a bell that `ring` rings, after its first look. */
async function belled() {
  const store = new MemoryOpStore();
  const time = new ManualTime();
  let rung = () => {};
  const bell: WatchAppends = async (onRing) => {
    rung = onRing;
    return { close: async () => {} };
  };
  const feed = await connectOpStoreFeed({ opStore: store, clock: time, sleeper: time, bells: [bell] });
  await feed.read(10, 0);
  return { store, time, feed, ring: () => rung() };
}
