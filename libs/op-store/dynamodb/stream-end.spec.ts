import { aWaitingOp } from '../testing/dynamodb/store.ts';
import { Pauses, CachedStreamEnd, StreamEnds } from './stream-end.ts';

const two = [aWaitingOp('a'), aWaitingOp('b')];

describe('what a process knows of the end of a stream', () => {
  it('RLY-7b: the newest op is looked for once, and again only below what was seen', () => {
    const end = new CachedStreamEnd();
    expect([end.counter, end.needsTop(0n), end.needsTop(100n)]).toEqual([null, true, true]);
    expect(end.plan(4n, 9n)).toEqual({ counter: 4n, base: 9n, flip: null });
    expect([8n, 9n, 10n].map((counter) => end.needsTop(counter))).toEqual([true, false, false]);
    expect(end.plan(12n, null)).toEqual({ counter: 12n, base: 12n, flip: null });
    expect([11n, 12n].map((counter) => end.needsTop(counter))).toEqual([true, false]);
  });

  it('RLY-7: what a round stored is where the next one begins', () => {
    const end = new CachedStreamEnd();
    end.stored({ base: end.plan(4n, 4n).base, ops: two });
    expect([end.counter, end.needsTop(6n), end.needsTop(5n)]).toEqual([6n, false, true]);
  });

  it('RLY-7b: what was only planned is kept, whatever becomes of the round', () => {
    for (const become of [(end: CachedStreamEnd) => end.forget(), (end: CachedStreamEnd) => end.moved(0n)]) {
      const end = new CachedStreamEnd();
      end.plan(0n, 2n);
      become(end);
      expect(end.needsTop(0n)).toBe(true);
    }
  });

  it('RLY-7: an occupied seq keeps the counter, and has the newest op looked for', () => {
    const end = new CachedStreamEnd();
    end.plan(4n, 4n);
    end.taken(4n);
    expect([end.counter, end.needsTop(4n)]).toEqual([4n, true]);
    expect(end.plan(4n, 44n)).toEqual({ counter: 4n, base: 44n, flip: null });
  });

  it('RLY-7: a gap turns the check around, and back, for its seq alone', () => {
    const end = new CachedStreamEnd();
    const flip = () => end.plan(9n, 9n).flip;
    end.gap(9n);
    expect(flip()).toBe(9n);
    end.gap(9n);
    expect(flip()).toBeNull();
    end.gap(9n);
    end.gap(12n);
    expect(flip()).toBe(12n);
  });

  it.each([
    ['stored', (end: CachedStreamEnd) => end.stored({ base: 9n, ops: two })],
    ['lost', (end: CachedStreamEnd) => end.moved(11n)],
    ['taken', (end: CachedStreamEnd) => end.taken(9n)],
    ['a conflict, a throttle, or without an answer', (end: CachedStreamEnd) => end.forget()],
  ])('RLY-7: the proof of a gap ends with a round that is %s', (_, become) => {
    const end = new CachedStreamEnd();
    end.plan(9n, 9n);
    end.gap(9n);
    become(end);
    expect(end.plan(9n, 9n).flip).toBeNull();
  });

  it('RLY-7: a conflict, a throttle or a missing answer has the counter read again', () => {
    const end = new CachedStreamEnd();
    end.plan(9n, 9n);
    end.forget();
    expect(end.counter).toBeNull();
  });
});

const ROUND_MS = 10;
/** Twice a round and the waits of those who lost. */
const PAUSE_MS = 2 * ROUND_MS + 80;

/** Stores one round after another until it is to pause; answers for how long it stored, and the pause. */
function holds(pauses: Pauses, fromMs: number): { heldMs: number; pauseMs: number } {
  for (let nowMs = fromMs; ; nowMs += ROUND_MS) {
    const pauseMs = pauses.pauseMs(nowMs);
    if (pauseMs > 0) return { heldMs: nowMs - fromMs, pauseMs };
    pauses.stored(nowMs, nowMs + ROUND_MS);
  }
}

describe('a writer that stores round after round', () => {
  it('RLY-11: pauses after 20 times the pause, and goes on after it', () => {
    const pauses = new Pauses();
    const first = holds(pauses, 5000);
    expect(first).toEqual({ heldMs: 20 * PAUSE_MS, pauseMs: PAUSE_MS });
    const second = 5000 + first.heldMs + first.pauseMs;
    expect(holds(pauses, second)).toEqual(first);
  });

  it('RLY-11: pauses sooner after it lost a round recently', () => {
    const pauses = new Pauses();
    pauses.lost(5000);
    expect(holds(pauses, 5000)).toEqual({ heldMs: 6 * PAUSE_MS, pauseMs: PAUSE_MS });
    expect(holds(pauses, 50_000).heldMs).toBe(20 * PAUSE_MS);
  });

  it('RLY-11: does not pause when it was idle, nor for time that has passed', () => {
    const pauses = new Pauses();
    for (let nowMs = 0; nowMs < 20_000; nowMs += PAUSE_MS + ROUND_MS + 1) {
      expect(pauses.pauseMs(nowMs)).toBe(0);
      pauses.stored(nowMs, nowMs + ROUND_MS);
    }
    const busy = new Pauses();
    for (let nowMs = 0; nowMs <= 20 * PAUSE_MS; nowMs += ROUND_MS) busy.stored(nowMs, nowMs + ROUND_MS);
    expect(busy.pauseMs(20 * PAUSE_MS + ROUND_MS + 70)).toBe(PAUSE_MS - 70);
  });

  it('RLY-11: starts over after a lost round', () => {
    const pauses = new Pauses();
    for (let nowMs = 0; nowMs <= 20 * PAUSE_MS; nowMs += ROUND_MS) pauses.stored(nowMs, nowMs + ROUND_MS);
    pauses.lost(20 * PAUSE_MS + ROUND_MS);
    expect(pauses.pauseMs(20 * PAUSE_MS + ROUND_MS)).toBe(0);
  });
});

describe('appends of one process', () => {
  /** An append that runs until it is ended. */
  function running(ends: StreamEnds, stream: string, unwanted?: AbortSignal) {
    const begun = Promise.withResolvers<void>();
    const ended = Promise.withResolvers<void>();
    const result = ends.inTurn(stream, unwanted, async () => {
      begun.resolve();
      await ended.promise;
      return 'appended';
    });
    return { begun: begun.promise, end: () => ended.resolve(), result };
  }

  it('RLY-7: to one stream run one after another, in the order of their calls', async () => {
    const ends = new StreamEnds(10);
    const order: string[] = [];
    const appends = ['first', 'second', 'third'].map((name) => {
      const append = running(ends, 's');
      void append.begun.then(() => order.push(name));
      return append;
    });
    for (const [at, { begun, end, result }] of appends.entries()) {
      await begun;
      expect(order).toHaveLength(at + 1);
      end();
      expect(await result).toBe('appended');
    }
    expect(order).toEqual(['first', 'second', 'third']);
    expect(await ends.inTurn('s', undefined, async () => 'next')).toBe('next');
  });

  it('RLY-8: to different streams do not wait for each other', async () => {
    const ends = new StreamEnds(10);
    await running(ends, 'a').begun;
    await running(ends, 'b').begun;
  });

  it('RLY-10: do not run if they are not wanted any more, before their call or while they wait', async () => {
    const ends = new StreamEnds(10);
    const unwanted = new AbortController();
    const first = running(ends, 's');
    await first.begun;
    const leaving = running(ends, 's', unwanted.signal);
    const staying = running(ends, 's', new AbortController().signal);
    unwanted.abort();
    expect(await leaving.result).toBeNull();
    expect(await running(ends, 's', unwanted.signal).result).toBeNull();
    first.end();
    await staying.begun;
  });

  it('RLY-7: find what the one before learned, also after a failure', async () => {
    const ends = new StreamEnds(10);
    const failing = ends.inTurn('s', undefined, async (end) => {
      end.stored({ base: 0n, ops: two });
      throw new Error('failed');
    });
    await expect(failing).rejects.toThrow('failed');
    expect(await ends.inTurn('s', undefined, async (end) => end.counter)).toBe(2n);
  });
});
