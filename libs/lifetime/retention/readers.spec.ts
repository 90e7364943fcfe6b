import type { MarkNotes, ViewState } from '@tidemark/views';
import { HOUR, Rig } from '../testing/rig.ts';
import { sqlitePlace } from '../testing/sqlite-place.ts';
import { FoldReporter, NamedReaders } from './readers.ts';

/** A fold with the streams a, b and c, one on each page. `report` returns those that it has read. */
async function open() {
  const rig = await new Rig(sqlitePlace()).open();
  await rig.retain({});
  const standing = { mark: { watermark: { foldedThrough: 1n } }, build: null } as ViewState;
  let read = '';
  let failing = '';
  const marks = async (after: string | null) => {
    const stream = ['a', 'b', 'c'].find((one) => one > (after ?? ''));
    if (stream === undefined) return [];
    if (stream === failing) throw new Error('throttled');
    read += stream;
    return [{ ...standing, stream }];
  };
  const reporter = new FoldReporter(rig.parts, 'f', { marks, marksOf: async () => [] }, 250);
  return async (failsAt = '') => {
    [read, failing] = ['', failsAt];
    rig.time.advance(HOUR);
    if (failsAt) await expect(reporter.report()).rejects.toThrow('throttled');
    else await reporter.report();
    return read;
  };
}

test('LIF-4: a full report that has failed continues behind its last page', async () => {
  const report = await open();
  expect([await report('b'), await report('c'), await report(), await report()]).toEqual(['a', 'b', 'c', 'abc']);
});

test('LIF-4: a page that always fails does not end the reports of the pages before it', async () => {
  const report = await open();
  expect([await report('b'), await report('b'), await report('b')]).toEqual(['a', '', 'a']);
});

/** A fold that has passed the 9 ops of a stream under a rule. The function reports, and returns the reported seq. */
async function openFolded(
  notes: Partial<MarkNotes>,
  flush = async (): Promise<void> => {},
  prepare = async (_: Rig): Promise<unknown> => null,
  buildNotes?: Partial<MarkNotes>,
): Promise<() => Promise<bigint>> {
  const rig = await new Rig(sqlitePlace()).open();
  await prepare(rig);
  await rig.push(9, 'op', 's');
  await rig.retain({ streams: ['s'], ops: 100 });
  const watermark = { foldedThrough: 9n };
  const build = buildNotes ? { watermark, notes: buildNotes } : null;
  const state = { stream: 's', mark: { watermark, notes }, build } as ViewState;
  const views = { marks: async (after: string | null) => (after === null ? [state] : []), marksOf: async () => [] };
  const reporter = new FoldReporter(rig.parts, 'f', { ...views, flush });
  return async () => {
    await reporter.report();
    return (await rig.parts.lifetime.stream('s')).folds[0]?.through ?? 0n;
  };
}

test.each([
  [9n, {}],
  [0n, { lostCommits: { from: 5n, to: 7n } }],
])('LIF-28: a fold releases %p ops to retention if its mark notes %p', async (through, notes) => {
  const report = await openFolded(notes);
  expect([await report(), await report()]).toEqual([0n, through]);
});

test.each([
  [9n, {}],
  [0n, { tellsVoids: true } as const],
])('PRJ-5: a fold releases %p ops to retention if its build notes %p', async (through, notes) => {
  const report = await openFolded({}, undefined, undefined, notes);
  expect([await report(), await report()]).toEqual([0n, through]);
});

test.each([
  ['has not followed it yet', {}, false, 4n],
  ['has followed it', { erasedThrough: 4n }, false, 9n],
  ['does not follow it, because an earlier release made it', {}, true, 9n],
])('ERA-1: a fold keeps the ops after an erasure only until it follows: it %s', async (_, notes, isOld, through) => {
  const report = await openFolded(notes, undefined, async (rig) => {
    await rig.push(4, 'erased');
    await rig.parts.database.erase('s');
    if (isOld) await rig.place.sql('UPDATE stream_erasures SET erased_at = erased_at / 1000');
  });
  expect([await report(), await report()]).toEqual([0n, through]);
});

test('LIF-4: a fold releases no op before its views are synced', async () => {
  let isFailing = true;
  const report = await openFolded({}, async () => {
    if (isFailing) throw new Error('the sync failed');
  });
  await expect(report()).rejects.toThrow('the sync failed');
  await expect(report()).rejects.toThrow('the sync failed');
  isFailing = false;
  expect([await report(), await report()]).toEqual([0n, 9n]);
});

describe('LIF-4: beside other readers and folds,', () => {
  let rig: Rig;
  let readers: NamedReaders;
  const holders = async () =>
    (await readers.list(null, 9)).streams[0]?.holders.map(({ name, through }) => `${name} ${through}`);

  beforeEach(async () => {
    rig = await new Rig(sqlitePlace()).open();
    readers = new NamedReaders(rig.parts);
    await rig.push(9);
  });

  /** A fold whose watermark the test can change. */
  function foldAt(name: string, foldedThrough: bigint) {
    const watermark = { foldedThrough };
    const state = { stream: 's', mark: { watermark }, build: null } as ViewState;
    const views = { marks: async (after: string | null) => (after === null ? [state] : []), marksOf: async () => [] };
    return { watermark, reporter: new FoldReporter(rig.parts, name, views) };
  }

  test('a reader ends only its own lease, and holds its ops to the last millisecond', async () => {
    await readers.hold('s', 'a', 1n, HOUR);
    await readers.hold('s', 'b', 2n, HOUR);
    await readers.release('s', 'b');
    rig.time.advance(HOUR - 1);
    expect(await holders()).toEqual(['a 1']);
  });

  test('each fold holds its own ops, and one that was removed registers again', async () => {
    await rig.retain({});
    const [ahead, behind] = [foldAt('ahead', 9n), foldAt('behind', 2n)];
    for (const { reporter } of [ahead, behind, ahead, behind]) await reporter.report();
    expect(await holders()).toEqual(['ahead 9', 'behind 2']);
    await readers.removeFold('behind');
    expect(await holders()).toEqual(['ahead 9']);
    await behind.reporter.report();
    expect(await holders()).toEqual(['ahead 9', 'behind 2']);
  });

  test('a fold does not release ops of a watermark that a failover has undone', async () => {
    await rig.retain({});
    const { watermark, reporter } = foldAt('f', 9n);
    await reporter.report();
    watermark.foldedThrough = 4n;
    await reporter.report();
    expect(await holders()).toEqual(['f 4']);
  });
});
