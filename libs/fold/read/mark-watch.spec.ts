import { Fault } from '@tidemark/kernel';
import { ManualTime } from '@tidemark/kernel/testing';
import { MemoryOpStore, anOp } from '@tidemark/op-store/testing';
import { type StoredMark, NO_REVISIONS } from '@tidemark/views';
import { MemoryViews, MemoryViewsStore } from '@tidemark/views/testing';
import { MarkWatch, waitForOp } from './mark-watch.ts';

const STREAM = '0.events';

class CountedViews extends MemoryViews {
  looks = 0;
  isDown = false;

  override async mark(stream: string): Promise<StoredMark | null> {
    this.looks++;
    if (this.isDown) throw new Fault('unavailable', 'down');
    return super.mark(stream);
  }
}

function aWatch() {
  const time = new ManualTime();
  const views = new CountedViews(new MemoryViewsStore());
  const watch = new MarkWatch({ views, sleeper: time });
  /** Saves the mark as another process would, without a call to `saved`. */
  const save = async (foldedThrough: bigint) => {
    const version = (await views.mark(STREAM))?.version ?? 0;
    await views.saveMark(
      STREAM,
      1,
      { foldedThrough, ahead: [], holes: [], skipped: [], floor: 0n },
      version,
      NO_REVISIONS,
    );
    return (await views.mark(STREAM))!;
  };
  return { time, views, watch, save };
}

/** Lets everything run that does not wait for time. */
async function quiet(): Promise<void> {
  for (let i = 0; i < 50; i++) await null;
}

describe('waiting for a mark', () => {
  it('FLD-8: returns at once when the mark is already there', async () => {
    const { watch, save } = aWatch();
    const mark = await save(5n);
    expect(await watch.waitFor(STREAM, 5n, 1000)).toEqual({ reached: true, mark });
    expect(await watch.waitFor('unknown', 0n, 1000)).toEqual({ reached: true, mark: null });
  });

  it('FLD-8: returns the mark without waiting when `waitMs` is 0', async () => {
    const { watch, save } = aWatch();
    const mark = await save(5n);
    expect(await watch.waitFor(STREAM, 6n, 0)).toEqual({ reached: false, mark });
    expect(await watch.waitFor('unknown', 1n, 0)).toEqual({ reached: false, mark: null });
  });

  it('FLD-8: is woken by a save of this process without any time passing', async () => {
    const { watch, save } = aWatch();
    const waiting = watch.waitFor(STREAM, 6n, 1000);
    await quiet();
    watch.saved(STREAM, await save(5n));
    const mark = await save(6n);
    watch.saved(STREAM, mark);
    expect(await waiting).toEqual({ reached: true, mark });
  });

  it('FLD-8: is woken by a poll after a save of another process', async () => {
    const { time, watch, save } = aWatch();
    const waiting = watch.waitFor(STREAM, 6n, 1000);
    await quiet();
    const mark = await save(7n);
    time.advance(100);
    expect(await waiting).toEqual({ reached: true, mark });
  });

  it.each([
    ['no later version', { version: 1 }],
    ['another epoch', { epoch: 2, version: 9 }],
  ])('FLD-8: does not believe a late report of %s, which the store may have undone', async (_, other) => {
    const { watch, save } = aWatch();
    const mark = await save(5n);
    const waiting = watch.waitFor(STREAM, 6n, 1000);
    await quiet();
    watch.saved(STREAM, { ...mark, ...other, watermark: { ...mark.watermark, foldedThrough: 6n } });
    expect(await waiting).toEqual({ reached: false, mark });
  });

  it('FLD-8: returns the current mark when the time is over', async () => {
    const { time, watch, save } = aWatch();
    const waiting = watch.waitFor(STREAM, 6n, 1000);
    await quiet();
    const mark = await save(5n);
    time.advance(1000);
    expect(await waiting).toEqual({ reached: false, mark });
  });

  it('ends when its caller aborts', async () => {
    const { watch } = aWatch();
    const leave = new AbortController();
    const waiting = watch.waitFor(STREAM, 6n, 1000, leave.signal);
    await quiet();
    leave.abort();
    expect(await waiting).toEqual({ reached: false, mark: null });
  });

  it('OPS-4: many waits for one stream share one poll, which ends with the last of them', async () => {
    const { time, views, watch } = aWatch();
    const waits = Array.from({ length: 10 }, () => watch.waitFor(STREAM, 6n, 1000));
    await quiet();
    expect(views.looks).toBe(10);
    time.advance(100);
    await quiet();
    expect(views.looks).toBe(11);
    time.advance(900);
    await Promise.all(waits);
    await quiet();
    expect(time.sleepers).toBe(0);
  });

  it('outlives a poll that failed', async () => {
    const { time, views, watch, save } = aWatch();
    const waiting = watch.waitFor(STREAM, 6n, 1000);
    await quiet();
    views.isDown = true;
    time.advance(100);
    await quiet();
    views.isDown = false;
    await save(6n);
    time.advance(100);
    expect(await waiting).toMatchObject({ reached: true });
  });

  it('fails when the views fail at its end', async () => {
    const { time, views, watch } = aWatch();
    const waiting = watch.waitFor(STREAM, 6n, 1000);
    await quiet();
    views.isDown = true;
    time.advance(1000);
    await expect(waiting).rejects.toMatchObject({ code: 'unavailable' });
  });

  it('OPS-4: is refused as overloaded while too many wait, and not afterwards', async () => {
    const { time, watch } = aWatch();
    const waits = Array.from({ length: 1000 }, (_, i) => watch.waitFor(`s${i}`, 1n, 1000));
    await expect(watch.waitFor(STREAM, 1n, 1000)).rejects.toMatchObject({ code: 'overloaded', retryAfterMs: 1000 });
    await quiet();
    time.advance(1000);
    await Promise.all(waits);
    expect(await watch.waitFor(STREAM, 1n, 0)).toMatchObject({ reached: false });
  });
});

function rig() {
  const time = new ManualTime();
  const opStore = new MemoryOpStore();
  const views = new MemoryViews(new MemoryViewsStore());
  const watch = new MarkWatch({ views, sleeper: time });
  const seqOf = opStore.seqOf.bind(opStore);
  let looks = 0;
  opStore.seqOf = (stream, opId) => {
    looks++;
    return seqOf(stream, opId);
  };
  return {
    time,
    looks: () => looks,
    append: (opId: string) => opStore.append(STREAM, [anOp({ opId })]),
    /** Saves the mark as this process would. */
    fold: async (foldedThrough: bigint) => {
      const version = (await views.mark(STREAM))?.version ?? 0;
      const watermark = { foldedThrough, ahead: [], holes: [], skipped: [], floor: 0n };
      await views.saveMark(STREAM, 1, watermark, version, NO_REVISIONS);
      watch.saved(STREAM, (await views.mark(STREAM))!);
    },
    wait: (opId: string, waitMs: number, signal?: AbortSignal) =>
      waitForOp({ opStore, clock: time, waitFor: (...asked) => watch.waitFor(...asked) }, STREAM, opId, waitMs, signal),
    /** So much time goes by, and what is due happens. */
    pass: async (ms: number) => {
      for (let at = 0; at < ms; at += 50) {
        for (let i = 0; i < 20; i++) await null;
        time.advance(50);
      }
      for (let i = 0; i < 20; i++) await null;
    },
  };
}

describe('waiting for an op', () => {
  test('FLD-8: returns at once when it is folded', async () => {
    const { append, fold, wait } = rig();
    await append('a');
    await fold(1n);
    expect(await wait('a', 0)).toMatchObject({ seq: 1n, reached: true, mark: { watermark: { foldedThrough: 1n } } });
  });

  test('FLD-8: that is in the log ends when its seq is folded', async () => {
    const { append, fold, wait, looks } = rig();
    await append('a');
    const waiting = wait('a', 10_000);
    for (let i = 0; i < 50; i++) await null;
    await fold(1n);
    expect(await waiting).toMatchObject({ seq: 1n, reached: true });
    expect(looks()).toBe(1);
  });

  test('FLD-8: that is not in the log yet is searched whenever the mark moves', async () => {
    const { append, fold, wait, time } = rig();
    const waiting = wait('b', 10_000);
    for (let i = 0; i < 50; i++) await null;
    await append('a');
    await append('b');
    await fold(2n);
    expect(await waiting).toMatchObject({ seq: 2n, reached: true });
    expect(time.monotonic()).toBe(0);
  });

  test('FLD-8: that never arrives ends in time with the mark, and reads the log rarely', async () => {
    const { append, fold, wait, looks, pass } = rig();
    await append('a');
    await fold(1n);
    const waiting = wait('never', 5000);
    await pass(6000);
    expect(await waiting).toMatchObject({ seq: null, reached: false, mark: { watermark: { foldedThrough: 1n } } });
    expect(looks()).toBeLessThanOrEqual(13);
  });

  test('FLD-8: ends when its caller aborts', async () => {
    const { wait } = rig();
    const gone = new AbortController();
    const waiting = wait('never', 50_000, gone.signal);
    for (let i = 0; i < 50; i++) await null;
    gone.abort();
    expect(await waiting).toMatchObject({ seq: null, reached: false, mark: null });
  });
});
