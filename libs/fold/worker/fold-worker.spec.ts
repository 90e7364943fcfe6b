import { MemoryFeed } from '@tidemark/feed/testing';
import { Fault, type Tracer } from '@tidemark/kernel';
import { ManualTime } from '@tidemark/kernel/testing';
import type { ViewChange } from '@tidemark/views';
import { MemoryViews } from '@tidemark/views/testing';
import type { Op } from '@tidemark/wire';
import type { FoldWorker } from './fold-worker.ts';
import { HoldingOpStore, REVISIONS, Rig, SmallBatchFeed, anEvent, settle } from '../testing/rig.ts';
import { emptyWatermark } from '../watermark/watermark.ts';

const A = '0.a';
const B = '0.b';

/** Views that refuse the rows of one stream. */
class FailingViews extends MemoryViews {
  failing: string | null = A;

  override async apply(stream: string, epoch: number, changes: readonly ViewChange[]): Promise<void> {
    if (stream === this.failing) throw new Fault('unavailable', 'busy');
    return super.apply(stream, epoch, changes);
  }
}

function events(n: number, from = 1) {
  return Array.from({ length: n }, (_, i) => anEvent(`e${from + i}`, from + i));
}

describe('the pages of a backlog', () => {
  /** A worker with pages of 2 and of 8 ops, and what it applies. */
  async function behindBy(ops: number) {
    const rig = new Rig();
    const applied: string[] = [];
    const apply = rig.views.apply.bind(rig.views);
    rig.views.apply = (stream, epoch, changes) => {
      applied.push(`${stream} ${changes.length}`);
      return apply(stream, epoch, changes);
    };
    await rig.append(A, ...events(ops));
    await rig.announce(A);
    const sleeper = { sleep: () => new Promise<void>((resolve) => setImmediate(resolve)) };
    return { rig, applied, worker: rig.worker({ backlogPageOpsMax: 8, sleeper }) };
  }

  it('FLD-1: are large, and give the same documents', async () => {
    const { rig, applied, worker } = await behindBy(17);
    await settle(worker);
    expect(applied).toEqual([`${A} 8`, `${A} 8`, `${A} 1`]);
    expect([(await rig.bodies(A)).size, await rig.foldedThrough(A)]).toEqual([17, 17n]);
    await rig.assertMarksAreTrue();
  });

  it('FLD-1: are folded again when their worker dies between the rows and the watermark', async () => {
    const { rig, applied, worker } = await behindBy(17);
    await worker.tick();
    const apply = rig.views.apply;
    rig.views.apply = (...given) => apply(...given).then(() => Promise.reject(new Error('the process ended')));
    await worker.tick();
    expect([applied, await rig.foldedThrough(A)]).toEqual([[`${A} 8`, `${A} 8`], 8n]);
    rig.views.apply = apply;
    await settle(rig.worker());
    expect([await rig.bodies(A), await rig.foldedThrough(A)]).toEqual([await rig.fold(A), 17n]);
    await rig.assertMarksAreTrue();
  });

  it('come after the single op of another stream, and stay small for a minute', async () => {
    const { rig, applied, worker } = await behindBy(30);
    await worker.tick();
    await rig.append(B, ...events(1));
    await rig.announce(B);
    await worker.tick();
    await worker.tick();
    rig.time.advance(60_000);
    await worker.tick();
    expect(applied).toEqual([`${A} 8`, `${B} 1`, `${A} 2`, `${A} 2`, `${A} 8`]);
  });
});

describe('a fold worker', () => {
  it('FLD-8: folds the streams that the feed names into documents, through the head', async () => {
    const rig = new Rig();
    await rig.append(A, ...events(5), anEvent('e1', 9));
    await rig.announce(A);
    await settle(rig.worker());
    expect(await rig.foldedThrough(A)).toBe(6n);
    const bodies = await rig.bodies(A);
    expect([...bodies.keys()]).toEqual(['e1', 'e2', 'e3', 'e4', 'e5']);
    expect(bodies.get('e1')?.value).toBe('{"v":9}');
    expect(rig.counted).toMatchObject({ folded: 6, not_folded: 0, parked: 0 });
  });

  it('starts a stream without a mark at its first op, whatever head the feed names', async () => {
    const rig = new Rig();
    await rig.append(A, ...events(4));
    rig.changes.announce(A, 4n);
    await settle(rig.worker());
    expect((await rig.bodies(A)).size).toBe(4);
  });

  it('continues at the mark after a restart, and reads nothing below it', async () => {
    const rig = new Rig();
    await rig.append(A, ...events(3));
    await rig.announce(A);
    await settle(rig.worker());
    await rig.append(A, ...events(2, 4));
    await rig.announce(A);
    const asked: bigint[] = [];
    class AskedOpStore extends HoldingOpStore {
      override read(stream: string, after: bigint, limit: number) {
        asked.push(after);
        return super.read(stream, after, limit);
      }
    }
    await settle(rig.worker({ opStore: new AskedOpStore(rig.opLog) }));
    expect(asked).toEqual([3n]);
    expect((await rig.bodies(A)).size).toBe(5);
  });

  it('a change that names only folded ops causes no read', async () => {
    const rig = new Rig();
    await rig.append(A, ...events(2));
    await rig.announce(A);
    const worker = rig.worker();
    await settle(worker);
    await rig.announce(A);
    rig.changes.announce(A, 1n);
    expect(await worker.tick()).toMatchObject({ ops: 0, served: 1 });
    expect(rig.counted.folded).toBe(2);
  });

  it('FLD-3: a turn requested while the stream has one is not lost', async () => {
    const rig = new Rig();
    await rig.append(A, ...events(1));
    await rig.announce(A);
    let isFirst = true;
    const opStore = new (class extends HoldingOpStore {
      override async read(stream: string, after: bigint, limit: number, bytesMax?: number) {
        const page = await super.read(stream, after, limit, bytesMax);
        if (isFirst) {
          isFirst = false;
          await rig.append(A, ...events(1, 2));
          await worker.look(A);
        }
        return page;
      }
    })(rig.opLog);
    const worker = rig.worker({ opStore });
    await settle(worker);
    expect(await rig.foldedThrough(A)).toBe(2n);
  });

  it('a change for a deleted stream counts as served', async () => {
    const rig = new Rig();
    rig.changes.announce('gone', 5n);
    await settle(rig.worker());
    expect(await rig.views.mark('gone')).toBeNull();
  });

  it('passes a seq that the log proves burned', async () => {
    const rig = new Rig();
    await rig.append(A, ...events(2));
    rig.opStore.plant(A, 5n, anEvent('e5', 5));
    await rig.announce(A);
    await settle(rig.worker());
    expect(await rig.foldedThrough(A)).toBe(5n);
  });

  it('FLD-5: the feed is read regularly while much is to be folded, so the worker keeps its leases', async () => {
    const rig = new Rig();
    const streams = Array.from({ length: 40 }, (_, i) => `0.s${i}`);
    for (const stream of streams) {
      await rig.append(stream, ...events(1));
      await rig.announce(stream);
    }
    const views = new (class extends MemoryViews {
      override async apply(...args: Parameters<MemoryViews['apply']>) {
        rig.time.advance(1000);
        return super.apply(...args);
      }
    })(rig.viewsStore);
    const readAtMs: number[] = [];
    const feed = new (class extends MemoryFeed {
      override async read(max: number, waitMs: number, signal?: AbortSignal) {
        readAtMs.push(rig.time.monotonic());
        return super.read(max, waitMs, signal);
      }
    })(rig.changes, rig.time);
    await settle(rig.worker({ views, feed }));
    for (const stream of streams) expect(await rig.foldedThrough(stream)).toBe(1n);
    const awayMs = readAtMs.slice(1).map((atMs, i) => atMs - (readAtMs[i] ?? 0));
    expect(Math.max(...awayMs)).toBeLessThan(10_000);
  });

  it('a stream that keeps up has a lag of one op before its turn, also if that turn fails', async () => {
    const views = new FailingViews();
    views.failing = null;
    const rig = new Rig();
    await rig.append(A, ...events(30));
    await rig.announce(A);
    const worker = rig.worker({ views });
    await settle(worker);
    await rig.append(A, ...events(1, 31));
    await worker.look(A);
    expect(worker.status()).toMatchObject({ pending: 1, lagOps: 1n });
    views.failing = A;
    await worker.tick();
    expect(worker.status()).toMatchObject({ pending: 1, lagOps: 1n, stuck: [{ stream: A }] });
  });

  it('a long stream gives way to the others after a few pages', async () => {
    const rig = new Rig();
    await rig.append(A, ...events(30));
    await rig.append(B, ...events(1));
    await rig.announce(A);
    await rig.announce(B);
    const worker = rig.worker();
    await worker.tick();
    expect([await rig.foldedThrough(A), await rig.foldedThrough(B)]).toEqual([8n, 1n]);
    expect(rig.changes.checkpoint).toBe(0);
    expect(worker.status()).toMatchObject({ pending: 1, lagOps: 22n, heldOps: 0n, stuck: [] });
    expect(worker.status().busy).toEqual({ streams: 1, ops: 22n });
    await settle(worker);
    expect(worker.status().busy).toEqual({ streams: 0, ops: 0n });
    expect(await rig.foldedThrough(A)).toBe(30n);
    expect(rig.changes.checkpoint).toBe(2);
  });

  it('warns when the log ends below a mark, which a replaced log would do', async () => {
    const rig = new Rig();
    await rig.append(A, ...events(1));
    await rig.views.saveMark(A, 1, { ...emptyWatermark(), foldedThrough: 7n }, 0, REVISIONS);
    await rig.announce(A);
    await settle(rig.worker());
    expect(rig.logged).toEqual([
      {
        fields: { stream: A, foldedThrough: '7', head: '1' },
        message: expect.stringContaining('was the log replaced?'),
      },
    ]);
  });

  describe('after a failover that has undone its last ops and marks', () => {
    /** A worker that has folded 5 ops, of which the stores have lost 3. */
    async function failedOver() {
      const rig = new Rig();
      const fold = async (worker: FoldWorker, ...ops: Op[]) => {
        await rig.append(A, ...ops);
        await rig.announce(A);
        await settle(worker);
      };
      const feed = rig.feed();
      const worker = rig.worker({ feed });
      await fold(worker, ...events(2));
      const kept = [rig.opLog.streams, rig.viewsStore.epochs, rig.viewsStore.rows].map((map: Map<string, unknown>) => {
        return { map, entries: [...structuredClone(map)] };
      });
      await fold(worker, ...events(3, 3));
      for (const { map, entries } of kept) for (const [key, value] of entries) map.set(key, value);
      return { rig, feed, worker, fold };
    }

    it('FLD-3: continues by itself, although the log ends below the mark that it remembers', async () => {
      const { rig, worker, fold } = await failedOver();
      await fold(worker, anEvent('new', 9));
      expect(await rig.foldedThrough(A)).toBe(3n);
      expect([...(await rig.bodies(A)).keys()]).toEqual(['e1', 'e2', 'new']);
    });

    it.each(['feed', 'opStore'] as const)(
      'FLD-1: leaves out nothing, although another worker has saved as many marks since: %s',
      async (failing) => {
        const { rig, feed, worker, fold } = await failedOver();
        await rig.append(B, anEvent('other', 1));
        await rig.announce(B);
        const store: { read: unknown } = { feed, opStore: rig.opStore }[failing];
        const { read } = store;
        store.read = () => Promise.reject(new Fault('unavailable', 'failing over'));
        await worker.tick();
        store.read = read;
        await fold(rig.worker({ pageOpsMax: 1 }), ...events(2, 6));
        await fold(worker, ...events(2, 8));
        expect(await rig.foldedThrough(A)).toBe(6n);
        expect([...(await rig.bodies(A)).keys()]).toEqual(['e1', 'e2', 'e6', 'e7', 'e8', 'e9']);
      },
    );
  });

  it('folds into the epoch of the stored mark', async () => {
    const rig = new Rig();
    await rig.append(A, ...events(1));
    await rig.views.startBuild(A, REVISIONS);
    await rig.views.switchTo(A, 2);
    await rig.announce(A);
    await settle(rig.worker());
    expect(await rig.views.mark(A)).toMatchObject({ epoch: 2, watermark: { foldedThrough: 1n } });
    expect((await rig.bodies(A)).size).toBe(1);
  });
});

describe('an op that is missing in the log', () => {
  it('FLD-2: holds back only the mark of its stream, and is folded as soon as it is there', async () => {
    const rig = new Rig();
    await rig.append(A, ...events(3));
    await rig.append(B, ...events(3));
    rig.opStore.unshownFrom.set(A, 2n);
    await rig.announce(A);
    await rig.announce(B);
    const worker = rig.worker();
    for (let tick = 0; tick < 50; tick++) await worker.tick();
    expect([await rig.foldedThrough(A), await rig.foldedThrough(B)]).toEqual([1n, 3n]);
    rig.opStore.unshownFrom.clear();
    await settle(worker);
    expect(await rig.foldedThrough(A)).toBe(3n);
    expect(await rig.bodies(A)).toEqual(await rig.fold(A));
  });

  it.each([2n, 3n, 4n])('FLD-1: on a page boundary or next to it (seq %s) is not passed', async (seq) => {
    const rig = new Rig();
    await rig.append(A, ...events(6));
    rig.opStore.unshownFrom.set(A, seq);
    await rig.announce(A);
    await rig.worker().tick();
    expect(await rig.foldedThrough(A)).toBe(seq - 1n);
  });

  it('FLD-2: is shown in the status as held, next to the lag', async () => {
    const rig = new Rig();
    await rig.append(A, ...events(5));
    rig.opStore.unshownFrom.set(A, 2n);
    await rig.announce(A);
    const worker = rig.worker();
    await worker.tick();
    await worker.tick();
    expect(worker.status()).toMatchObject({
      pending: 1,
      lagOps: 4n,
      heldOps: 4n,
      stuck: [{ stream: A, kind: 'held', message: 'seq 2 is missing, and may still arrive', attempt: 2 }],
    });
  });

  it('FLD-9: keeps the feed from being checkpointed past it', async () => {
    const rig = new Rig();
    await rig.append(A, ...events(2));
    await rig.append(B, ...events(1));
    rig.opStore.unshownFrom.set(A, 2n);
    for (const stream of [B, B, B, B, A, B, B, B, B, B]) await rig.announce(stream);
    const worker = rig.worker();
    for (let tick = 0; tick < 10; tick++) await worker.tick();
    expect(rig.changes.checkpoint).toBe(4);
    rig.opStore.unshownFrom.clear();
    await settle(worker);
    expect(rig.changes.checkpoint).toBe(10);
  });
});

describe('the trace of an op', () => {
  const traceparent = (n: number) => `00-4bf92f3577b34da6a3ce929d0e0e473${n}-00f067aa0ba902b7-01`;
  const traced = (id: string, n: number) => anEvent(id, n, { extra: `{"traceparent":"${traceparent(n)}"}` });

  it('OPS-1: continues in the fold of its page, which is reported with every trace that it belongs to', async () => {
    const rig = new Rig();
    const spans: unknown[] = [];
    const tracer: Tracer = { span: (name, work, parents) => (spans.push([name, parents]), work()) };
    await rig.append(A, traced('e1', 1), traced('e2', 2), anEvent('e3', 3));
    await rig.announce(A);
    await settle(rig.worker({ tracer }));
    expect(spans).toEqual([
      ['fold', [traceparent(1), traceparent(2)]],
      ['fold', []],
    ]);
    expect(await rig.foldedThrough(A)).toBe(3n);
  });

  it('OPS-1: is logged with a refusal', async () => {
    const rig = new Rig();
    await rig.append(A, { ...traced('e1', 1), value: '{"cut":' });
    await rig.announce(A);
    await settle(rig.worker());
    expect(rig.logged).toMatchObject([{ fields: { traceparent: traceparent(1) } }]);
  });
});

describe('an op that cannot be folded', () => {
  it('FLD-6: is logged with its stream, seq and reason, and holds up no stream', async () => {
    const rig = new Rig();
    await rig.append(A, anEvent('e1', 1), anEvent('e2', 2, { value: '{"cut":' }), anEvent('e3', 3));
    await rig.announce(A);
    await settle(rig.worker());
    expect(await rig.foldedThrough(A)).toBe(3n);
    expect([...(await rig.bodies(A)).keys()]).toEqual(['e1', 'e3']);
    expect(rig.counted).toMatchObject({ folded: 2, parked: 1 });
    expect(rig.logged).toEqual([
      {
        fields: { stream: A, epoch: 1, seq: '2', opId: 'e2@2', reason: expect.stringContaining('invalid json') },
        message: expect.stringContaining('parked'),
      },
    ]);
  });

  it('that no reducer covers is counted and passed without a log line', async () => {
    const rig = new Rig();
    await rig.append(A, anEvent('e1', 1, { domain: 'other' }), anEvent('e2', 2n ** 62n + 1n));
    await rig.announce(A);
    await settle(rig.worker());
    expect(await rig.foldedThrough(A)).toBe(2n);
    expect(rig.counted).toMatchObject({ folded: 0, not_folded: 2 });
    expect(rig.logged).toEqual([]);
  });
});

test('FLD-6: a stream whose id the views cannot store is refused once, and holds back no checkpoint', async () => {
  const rig = new Rig();
  class ShortNames extends MemoryViews {
    override async saveMark(...save: Parameters<MemoryViews['saveMark']>) {
      if (save[0] === A) throw new Fault('invalid', 'too long');
      return super.saveMark(...save);
    }
  }
  const worker = rig.worker({ views: new ShortNames(rig.viewsStore) });
  for (let round = 1; round <= 3; round++) {
    await rig.append(A, ...events(1, round));
    await rig.append(B, ...events(1, round));
    for (const stream of [A, B]) await rig.announce(stream);
    await settle(worker);
  }
  expect(await rig.foldedThrough(B)).toBe(3n);
  expect(rig.changes.checkpoint).toBe(6);
  expect(worker.status()).toMatchObject({ pending: 0, lagOps: 0n, stuck: [], refused: 1 });
  expect(rig.logged).toEqual([{ fields: { stream: A, reason: 'too long' }, message: expect.any(String) }]);
});

describe('a stream whose store fails', () => {
  it('FLD-6: does not stop the others, holds back the checkpoint, and is folded when the store is back', async () => {
    const rig = new Rig();
    const views = new FailingViews(rig.viewsStore);
    await rig.append(A, ...events(1));
    await rig.append(B, ...events(3));
    await rig.announce(A);
    await rig.announce(B);
    const worker = rig.worker({ views });
    for (let tick = 0; tick < 10; tick++) await worker.tick();
    expect([await rig.foldedThrough(A), await rig.foldedThrough(B)]).toEqual([0n, 3n]);
    expect(rig.changes.checkpoint).toBe(0);
    expect(worker.status().stuck).toMatchObject([{ stream: A, kind: 'fault', message: 'busy' }]);
    views.failing = null;
    await settle(worker);
    expect(await rig.foldedThrough(A)).toBe(1n);
    expect(rig.changes.checkpoint).toBe(2);
  });

  it('is tried again after growing delays, which also end a longer wait for the feed', async () => {
    const rig = new Rig();
    const views = new FailingViews(rig.viewsStore);
    const waitsMs: number[] = [];
    class AskedFeed extends SmallBatchFeed {
      override read(max: number, waitMs: number) {
        waitsMs.push(waitMs);
        return super.read(max, waitMs);
      }
    }
    const random = { fraction: () => 0.5, bytes: (n: number) => new Uint8Array(n) };
    const worker = rig.worker({ views, random, feed: new AskedFeed(rig.changes, rig.time) });
    await rig.append(A, ...events(1));
    await rig.announce(A);
    for (let tick = 0; tick < 6; tick++) expect((await worker.tick()).stuck).toBe(1);
    expect(waitsMs).toEqual([1000, 50, 100, 200, 400, 800]);
  });

  it('OPS-4: lists only a few of many in the status', async () => {
    const rig = new Rig();
    for (let i = 0; i < 40; i++) {
      await rig.append(`s${i}`, ...events(1));
      await rig.announce(`s${i}`);
    }
    class NoViews extends MemoryViews {
      override async apply(): Promise<void> {
        throw new Fault('unavailable', 'down');
      }
    }
    const worker = rig.worker({ views: new NoViews() });
    for (let tick = 0; tick < 10; tick++) await worker.tick();
    expect(worker.status()).toMatchObject({ pending: 40, lagOps: 40n });
    expect(worker.status().stuck).toHaveLength(20);
  });
});

describe('the feed of a fold worker', () => {
  class DownFeed extends SmallBatchFeed {
    isDown = true;

    override async read(max: number, waitMs: number, signal?: AbortSignal) {
      if (this.isDown) throw new Fault('unavailable', 'feed down');
      return super.read(max, waitMs, signal);
    }
  }

  it('that fails is reported, while known streams are folded', async () => {
    const rig = new Rig();
    await rig.append(A, ...events(20));
    await rig.announce(A);
    const feed = new DownFeed(rig.changes, rig.time);
    feed.isDown = false;
    const worker = rig.worker({ feed });
    await worker.tick();
    feed.isDown = true;
    const { feedFault, ops } = await worker.tick();
    expect(feedFault).toMatchObject({ code: 'unavailable' });
    expect(ops).toBe(8);
    expect(worker.status().feedFault).toBe(feedFault);
    feed.isDown = false;
    await settle(worker);
    expect(worker.status().feedFault).toBeNull();
  });

  it('gets each position once, and again if the checkpoint failed', async () => {
    const rig = new Rig();
    const given: string[] = [];
    class ForgetfulFeed extends SmallBatchFeed {
      override async checkpoint(position: string): Promise<void> {
        given.push(position);
        if (given.length === 1) throw new Fault('unavailable', 'feed down');
        return super.checkpoint(position);
      }
    }
    await rig.append(A, ...events(1));
    await rig.announce(A);
    const worker = rig.worker({ feed: new ForgetfulFeed(rig.changes, rig.time) });
    for (let tick = 0; tick < 5; tick++) await worker.tick();
    expect(given).toEqual(['1', '1']);
  });

  it('run folds until it is aborted, and tries a failed feed again after a delay', async () => {
    const rig = new Rig();
    await rig.append(A, ...events(3));
    await rig.announce(A);
    const feed = new DownFeed(rig.changes, rig.time);
    const stop = new AbortController();
    const running = rig.worker({ feed }).run(stop.signal);
    for (let turns = 0; turns < 1000; turns++) {
      await null;
      feed.isDown = rig.time.monotonic() === 0;
    }
    stop.abort();
    await running;
    expect(rig.time.monotonic()).toBeGreaterThan(0);
    expect(await rig.bodies(A)).toEqual(await rig.fold(A));
  });

  it('OPS-1: lets other work of the process run while it folds from a store that never waits', async () => {
    class BusyTime extends ManualTime {
      breaths = 0;

      override monotonic(): number {
        this.advance(1);
        return super.monotonic();
      }

      override async sleep(ms: number): Promise<void> {
        if (ms === 0) this.breaths++;
      }
    }
    const time = new BusyTime();
    const rig = new Rig(time);
    await rig.append(A, ...events(200));
    await rig.announce(A);
    await settle(rig.worker());
    expect(time.breaths).toBeGreaterThan(3);
  });
});

it('gives requests a turn between the steps in which it deletes old rows', async () => {
  const rig = new Rig();
  await rig.append(A, ...events(1));
  await rig.announce(A);
  await settle(rig.worker());
  await rig.views.startBuild(A, REVISIONS);
  const seen: string[] = [];
  let stepsLeft = 3;
  rig.views.dropEpochs = async () => {
    seen.push('step');
    rig.time.advance(100);
    return --stepsLeft;
  };
  const sleeper = { sleep: async (ms: number) => void (ms === 0 && seen.push('turn')) };
  const worker = rig.worker({ sleeper });
  worker.sweepNow();
  for (let tick = 0; tick < 50 && stepsLeft > 0; tick++) await worker.tick();
  expect(seen.join(' ')).toContain('step turn step turn step');
});
