import { MemoryOpStore, someOps } from '@tidemark/op-store/testing';
import { Pages } from './pull.ts';
import { SilentOpStore, World, idsIn, never, poll, settle, textIn, watched } from './testing/readers.ts';

let world: World;
beforeEach(() => (world = new World()));

describe('a wait ends', () => {
  test('RLY-14: after its time with the empty page and the cursor as it was sent', async () => {
    const relay = world.relay();
    const seen = poll(relay, -5n, 3000);
    await settle();
    world.time.advance(2999);
    await settle();
    expect(seen.ended).toBe(false);
    world.time.advance(1);
    await settle();
    expect(textIn(seen)).toBe('{"ops":[],"next":-5}');
    expect(relay.counts.waiting).toBe(0);
  });

  test('RLY-14: at once when there is a page, when none is waited for, and for a limit of 0', async () => {
    const relay = world.relay();
    await relay.append('s', 'a');
    const seen = [poll(relay, 0n, 55_000), poll(relay, 1n, 0), watched(relay.pulls.pull('s', 0n, 0, 55_000, never))];
    await settle();
    expect(seen.map(idsIn)).toEqual([['a'], [], []]);
  });

  test('OPS-3: at once when the relay stops, for all who wait and all who come', async () => {
    const relay = world.relay();
    const all = Array.from({ length: 100 }, () => poll(relay, 0n, 55_000));
    await settle();
    world.stop.abort();
    await settle();
    const late = poll(relay, 0n, 55_000);
    await settle();
    expect([...all, late].map(idsIn)).toEqual([...all, late].map(() => []));
    expect([relay.counts.waiting, world.time.sleepers]).toEqual([0, 0]);
  });

  test('OPS-4: when the client goes, and its place is free again', async () => {
    const relay = world.relay({ readersMax: 1 });
    const gone = new AbortController();
    const seen = poll(relay, 0n, 55_000, gone.signal);
    await settle();
    expect(relay.counts.waiting).toBe(1);
    gone.abort();
    await settle();
    expect([seen.ended, relay.counts.waiting]).toEqual([true, 0]);
  });

  test('OPS-4: one reader too many is told when to come back, and one for whom there are ops is served', async () => {
    const relay = world.relay({ readersMax: 2 });
    await relay.append('full', 'a');
    const waiting = [poll(relay, 0n, 55_000), poll(relay, 0n, 55_000)];
    await settle();
    const refused = poll(relay, 0n, 55_000);
    const served = poll(relay, 0n, 55_000, never, 'full');
    await settle();
    expect(refused.error).toMatchObject({ code: 'overloaded', retryAfterMs: 5000 });
    expect(idsIn(served)).toEqual(['a']);
    expect(waiting.map(({ ended }) => ended)).toEqual([false, false]);
  });

  test('OPS-4: a reader that cannot wait because the store is away leaves no place taken', async () => {
    const store = new SilentOpStore(world.log);
    const relay = world.relay({ store });
    jest.spyOn(store, 'position').mockRejectedValueOnce(new Error('away'));
    const seen = poll(relay, 0n, 55_000);
    await settle();
    expect([(seen.error as Error).message, relay.counts.waiting]).toEqual(['away', 0]);
    const next = poll(relay, 0n, 55_000);
    await settle();
    await relay.append('s', 'a');
    await settle();
    expect(idsIn(next)).toEqual(['a']);
  });
});

describe('a cursor above the head', () => {
  test('RLY-17: is told so with the head if it has a wait, also one of 0', async () => {
    const relay = world.relay();
    await relay.append('s', 'a', 'b');
    for (const waitMs of [0, 55_000]) {
      const seen = poll(relay, 3n, waitMs);
      await settle();
      expect(seen.value).toEqual({ kind: 'above_head', head: 2n });
    }
    const right = [poll(relay, 2n, 0), poll(relay, 0n, 0, never, 'empty'), poll(relay, -1n, 0, never, 'empty')];
    await settle();
    expect(right.map(idsIn)).toEqual([[], [], []]);
  });

  test('RLY-17: gets the empty page without a wait, unless the setting asks for the check', async () => {
    const [seen, strict] = [poll(world.relay(), 3n, null), poll(world.relay({ strictCursor: true }), 3n, null)];
    await settle();
    expect([textIn(seen), strict.value]).toEqual(['{"ops":[],"next":3}', { kind: 'above_head', head: 0n }]);
  });

  test('RLY-17: is told by a stream of events whatever the setting, before it begins', async () => {
    const relay = world.relay();
    await relay.append('s', 'a');
    expect(await relay.pulls.follow('s', 2n, 500, never)).toEqual({ kind: 'above_head', head: 1n });
    expect(relay.counts.waiting).toBe(0);
  });

  test('RLY-17: is none when the op at the cursor is there, and only the head lags behind it', async () => {
    class Lagging extends SilentOpStore {
      override async head(): Promise<bigint> {
        return 0n;
      }
    }
    const relay = world.relay({ strictCursor: true, store: new Lagging(world.log) });
    await relay.append('s', 'a');
    const seen = poll(relay, 1n, 0);
    await settle();
    expect(textIn(seen)).toBe('{"ops":[],"next":1}');
  });

  test('RLY-17: an erased stream keeps its head, and its readers go on', async () => {
    const relay = world.relay({ strictCursor: true });
    await relay.append('s', 'a', 'b');
    await relay.store.erase('s');
    const seen = poll(relay, 2n, 55_000);
    await settle();
    await relay.append('s', 'c');
    await settle();
    expect(textIn(seen)).toMatch(/"next":3\}$/);
  });
});

/** A store whose reads see what was there when they began, and answer when they are let. */
class HeldOpStore extends MemoryOpStore {
  readonly #answers: (() => void)[] = [];
  reads = 0;

  override async read(stream: string, after: bigint, limit: number) {
    this.reads += 1;
    const page = await super.read(stream, after, limit);
    await new Promise<void>((resolve) => this.#answers.push(resolve));
    return page;
  }

  answer(): void {
    for (const answer of this.#answers.splice(0)) answer();
  }
}

test('RLY-14: who is woken by an append shares no read that began before it', async () => {
  const store = new HeldOpStore();
  let news = 0;
  const pages = new Pages(store, () => news);
  const before = [pages.shared('s', 0n, 10), pages.shared('s', 0n, 10)];
  await store.append('s', someOps(1));
  news += 1;
  const after = pages.shared('s', 0n, 10);
  await Promise.resolve();
  store.answer();
  await Promise.all(before);
  store.answer();
  expect((await after).next).toBe(1n);
  expect((await Promise.all(before)).map(({ next }) => next)).toEqual([0n, 0n]);
  expect(store.reads).toBe(2);
});

test('RLY-14: a read that ended is not shared any more', async () => {
  const store = new HeldOpStore();
  const pages = new Pages(store, () => 0);
  for (let reads = 1; reads <= 2; reads++) {
    const page = pages.shared('s', 0n, 10);
    for (let turn = 0; turn < 20; turn++) await undefined;
    expect(store.reads).toBe(reads);
    store.answer();
    await page;
  }
  expect(store.reads).toBe(2);
});
