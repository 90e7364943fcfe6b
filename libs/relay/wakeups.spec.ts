import { Fault } from '@tidemark/kernel';
import { MemoryOpStore, someOps } from '@tidemark/op-store/testing';
import type { RelayPage } from './pull.ts';
import {
  NOTIFIED_POLL_MS,
  POLL_MS,
  type Relay,
  SilentOpStore,
  World,
  idsIn,
  never,
  poll,
  settle,
} from './testing/readers.ts';
import { wakingAppends } from './wakeups.ts';

let world: World;
beforeEach(() => (world = new World()));

/** The relay receives notifications of the others. */
async function listening(relay: Relay): Promise<Relay> {
  void relay.wakeups.run(world.stop.signal);
  await settle();
  return relay;
}

test("passes on that a fold-worker's reader waits for an op, if the store tells that", async () => {
  const { wakeups } = await listening(world.relay({ store: new MemoryOpStore(world.log) }));
  const awaited: string[] = [];
  wakeups.listenForAwaited((stream) => awaited.push(stream));
  new MemoryOpStore(world.log).notifyAwaited('s');
  await settle();
  expect(awaited).toEqual(['s']);
});

describe('an append wakes who waits', () => {
  test('RLY-14: an append of this relay at any moment of the change from reading to waiting is delivered at once', async () => {
    for (let turn = 0; turn < 60; turn++) {
      const relay = new World().relay();
      const seen = poll(relay, 0n, 55_000);
      await settle(turn);
      await relay.append('s', 'a');
      await settle();
      expect([turn, idsIn(seen)]).toEqual([turn, ['a']]);
    }
  });

  test('RLY-14: an append of another relay at any such moment is delivered with the next poll, when nobody tells of it', async () => {
    // As over a network: where the store stands is known a while after it was asked.
    class FarOpStore extends SilentOpStore {
      override async position(): Promise<string> {
        await settle(9);
        return super.position();
      }
    }
    for (let turn = 0; turn < 60; turn++) {
      const other = new World();
      const [relay, writer] = [other.relay({ store: new FarOpStore(other.log) }), other.relay()];
      const seen = poll(relay, 0n, 55_000);
      await settle(turn);
      await writer.append('s', 'a');
      await settle();
      other.time.advance(POLL_MS);
      await settle();
      expect([turn, seen.ended && idsIn(seen)]).toEqual([turn, ['a']]);
    }
  });

  test('RLY-14: an append of another relay is told by the broker, and delivered without a poll', async () => {
    const [relay, writer] = [world.relay({ broker: world.broker() }), world.relay({ broker: world.broker() })];
    await listening(relay);
    const seen = poll(relay, 0n, 55_000);
    await settle();
    await writer.append('s', 'a');
    await settle();
    expect(idsIn(seen)).toEqual(['a']);
    expect(relay.counts.woken).toEqual(['broker']);
    expect(relay.counts.delivered).toEqual([0]);
  });

  test('RLY-14: where the store tells of appends, the broker is not asked to', async () => {
    const broker = world.broker();
    const heard: string[] = [];
    await world.broker().onNotify('appended', (stream) => heard.push(stream));
    const relay = await listening(world.relay({ store: new MemoryOpStore(world.log), broker }));
    const writer = await listening(world.relay({ store: new MemoryOpStore(world.log), broker }));
    const seen = poll(relay, 0n, 55_000);
    await settle();
    await writer.append('s', 'a');
    await settle();
    expect([idsIn(seen), relay.counts.woken, heard]).toEqual([['a'], ['store'], []]);
  });

  test('RLY-14: what the hints lost is found by a poll, which then comes less often', async () => {
    const store = new SilentOpStore(world.log);
    const relay = await listening(world.relay({ store, broker: world.broker() }));
    const seen = poll(relay, 0n, 55_000);
    await settle();
    await world.relay().append('s', 'a');
    world.time.advance(NOTIFIED_POLL_MS - 1);
    await settle();
    expect([seen.ended, store.polls]).toEqual([false, 0]);
    world.time.advance(1);
    await settle();
    expect([idsIn(seen), relay.counts.woken]).toEqual([['a'], ['poll']]);
  });

  test('RLY-14: where the store cannot say what changed, the heads of the waited streams are polled, and no others', async () => {
    const store = new SilentOpStore(world.log);
    const asked: string[] = [];
    const head = store.head.bind(store);
    store.head = (stream) => {
      asked.push(stream);
      return head(stream);
    };
    const [relay, writer] = [world.relay({ store, indexed: false }), world.relay()];
    await writer.append('s', 'a');
    const all = [1n, 1n, 0n].map((since, n) => poll(relay, since, 55_000, never, n === 2 ? 'other' : 's'));
    await settle();
    // A cursor that the relay has not seen yet is first compared with the head.
    expect(asked.splice(0)).toEqual(['s', 's']);
    world.time.advance(POLL_MS);
    await settle();
    expect([all.some(({ ended }) => ended), asked.toSorted(), store.polls]).toEqual([false, ['other', 's'], 0]);
    await writer.append('s', 'b');
    world.time.advance(POLL_MS);
    await settle();
    expect([all.slice(0, 2).map(idsIn), all[2]!.ended]).toEqual([[['b'], ['b']], false]);
    expect(relay.counts.woken).toEqual(['poll']);
    asked.length = 0;
    world.time.advance(POLL_MS);
    await settle();
    expect(asked).toEqual(['other']);
  });

  test('RLY-14: a stream whose head cannot be had, or is slow to come, holds up no other', async () => {
    const store = new SilentOpStore(world.log);
    const head = store.head.bind(store);
    let slow = 0;
    store.head = async (stream) => {
      if (stream === 'failing') throw new Error('throttled');
      if (stream === 'slow') return new Promise<bigint>(() => void slow++);
      return head(stream);
    };
    const [relay, writer] = [world.relay({ store, indexed: false }), world.relay()];
    const [, , good] = ['failing', 'slow', 's'].map((stream) => poll(relay, 0n, 55_000, never, stream));
    await settle();
    for (let look = 0; look < 3; look++) {
      world.time.advance(POLL_MS);
      await settle();
    }
    await writer.append('s', 'a');
    world.time.advance(POLL_MS);
    await settle();
    expect([good!.ended && idsIn(good!), slow, relay.counts.warnings]).toEqual([['a'], 1, 1]);
  });

  test('RLY-14: a head above which nothing can be read wakes its readers a few times, and then no more', async () => {
    const store = new SilentOpStore(world.log);
    store.head = async () => 9n;
    const read = jest.spyOn(store, 'read');
    const relay = world.relay({ store, indexed: false });
    const seen = poll(relay, 0n, 55_000);
    await settle();
    for (let look = 0; look < 50; look++) {
      world.time.advance(POLL_MS);
      await settle();
    }
    expect([seen.ended, relay.counts.woken, read.mock.calls.length]).toEqual([false, ['poll', 'poll', 'poll'], 2 + 3]);
  });

  test('RLY-14: many streams are asked 64 at a time', async () => {
    const store = new SilentOpStore(world.log);
    let [running, most] = [0, 0];
    store.head = async () => {
      most = Math.max(most, ++running);
      await settle(3);
      running--;
      return 0n;
    };
    const relay = world.relay({ store, indexed: false });
    const all = Array.from({ length: 90 }, (_, n) => poll(relay, 0n, 55_000, never, `s${n}`));
    await settle();
    world.time.advance(POLL_MS);
    await settle(200);
    expect([most, all.some(({ ended }) => ended)]).toEqual([64, false]);
  });

  test('RLY-14: one poll serves any number of readers, and nobody polls while nobody waits', async () => {
    const store = new SilentOpStore(world.log);
    const relay = world.relay({ store });
    const all = Array.from({ length: 50 }, (_, n) => poll(relay, 0n, 55_000, never, `s${n % 5}`));
    await settle();
    for (let n = 0; n < 10; n++) {
      world.time.advance(POLL_MS);
      await settle();
    }
    expect(store.polls).toBe(10);
    for (let n = 0; n < 5; n++) await relay.append(`s${n}`, 'a');
    await settle(1000);
    expect(all.every(({ ended }) => ended)).toBe(true);
    world.time.advance(POLL_MS);
    await settle();
    const { polls } = store;
    world.time.advance(60_000);
    await settle();
    expect([store.polls - polls, world.time.sleepers, relay.counts.waiting]).toEqual([0, 0, 0]);
  });

  test('RLY-14, OPS-4: readers that stand at the same place and are woken together share one read, and the bytes of its page', async () => {
    const store = new SilentOpStore(world.log);
    const relay = world.relay({ store });
    const all = Array.from({ length: 50 }, () => poll(relay, 0n, 55_000));
    await settle();
    const read = jest.spyOn(store, 'read');
    await relay.append('s', 'a');
    await settle(1000);
    expect(all.map(idsIn)).toEqual(all.map(() => ['a']));
    expect(read.mock.calls.length).toBeLessThan(5);
    const pages = new Set(all.map(({ value }) => (value as { page: RelayPage }).page.bytes));
    expect(pages.size).toBeLessThan(5);
  });

  test('RLY-14: an append to another stream wakes nobody', async () => {
    const relay = world.relay();
    const seen = poll(relay, 0n, 55_000);
    await settle();
    await relay.append('other', 'a');
    world.time.advance(POLL_MS);
    await settle();
    expect([seen.ended, relay.counts.woken]).toEqual([false, []]);
  });

  test('RLY-14: a poll does not wake readers that have read what it found', async () => {
    const relay = world.relay();
    await poll(relay, 0n, 0);
    const seen = poll(relay, 0n, 55_000);
    await settle();
    await relay.append('s', 'a');
    await settle();
    const next = poll(relay, 1n, 55_000);
    await settle();
    world.time.advance(POLL_MS);
    await settle();
    expect([idsIn(seen), next.ended, relay.counts.woken]).toEqual([['a'], false, ['append']]);
  });

  test('OPS-4: a store that does not answer polls is asked again, from the same place', async () => {
    const store = new SilentOpStore(world.log);
    const relay = world.relay({ store });
    const seen = poll(relay, 0n, 55_000);
    await settle();
    store.failing = true;
    await world.relay().append('s', 'a');
    for (let n = 0; n < 3; n++) {
      world.time.advance(POLL_MS);
      await settle();
    }
    expect([seen.ended, relay.counts.warnings]).toEqual([false, 1]);
    store.failing = false;
    world.time.advance(POLL_MS);
    await settle();
    expect(idsIn(seen)).toEqual(['a']);
  });
});

test('RLY-14: readers are woken after an append, also after one that failed, of which a part may be stored', async () => {
  const woken: string[] = [];
  const store = new MemoryOpStore();
  const log = wakingAppends(store, { appended: (stream) => void woken.push(stream) });
  await log.append('stored', someOps(1));
  store.append = () => Promise.reject(new Fault('unknown_outcome', 'the answer was lost'));
  await expect(log.append('failed', someOps(1))).rejects.toMatchObject({ code: 'unknown_outcome' });
  expect(woken).toEqual(['stored', 'failed']);
});

test('RLY-14: behind a pooler, only the broker is asked again for notifications, and nothing warns again', async () => {
  const store = new SilentOpStore(world.log);
  const broker = world.broker();
  const watch = jest.spyOn(store, 'watch');
  const onNotify = jest.spyOn(broker, 'onNotify').mockRejectedValue(new Fault('unavailable', 'no LISTEN'));
  const relay = await listening(world.relay({ store, broker }));
  for (let retry = 0; retry < 3; retry++) {
    world.time.advance(30_000);
    await settle();
  }
  expect([watch.mock.calls.length, onNotify.mock.calls.length, relay.counts.warnings]).toEqual([1, 4, 1]);
});
