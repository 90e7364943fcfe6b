import { setImmediate } from 'node:timers/promises';
import { until } from '@tidemark/kernel/testing';
import { type DedupeManifest, casesFor } from '../testing/index.ts';
import { ClassicLevel } from 'classic-level';
import { SpecFolder, keyOf, statuses, windowOf } from '../testing/embedded/store.ts';

/** LevelDB locks the folder for one process. Times are compared to the millisecond. */
const manifest: DedupeManifest = { sharedAcrossProcesses: false, expiryRoundsUpMs: 0 };
const LEASE_MS = 30_000;

let folder: SpecFolder;
beforeEach(async () => (folder = await SpecFolder.make()));
afterEach(async () => {
  jest.restoreAllMocks();
  await folder.end();
});

describe('the contract', () => {
  test.each(casesFor(manifest))('$title', ({ run }) =>
    run({ manifest, time: folder.time, open: () => folder.reopen(), breakNextReserve: failNextRead }),
  );
});

describe('the contract in a new folder, where hardly anything is read', () => {
  const readsAnyway = casesFor(manifest).filter(({ kills }) => kills !== 'keepsClaimsOfFailedReserve');
  test.each(readsAnyway)('$title', ({ run }) =>
    run({ manifest, time: folder.time, open: () => folder.open(), breakNextReserve: failNextRead }),
  );
});

describe('reserve', () => {
  test('DDP-2: a reserve that waits for another one decides for itself when the read of the other fails', async () => {
    const store = await folder.reopen();
    failNextRead();
    const [first, second] = await Promise.allSettled([
      store.reserve([keyOf('a'), keyOf('b')], LEASE_MS),
      store.reserve([keyOf('b'), keyOf('a')], LEASE_MS),
    ]);
    expect(first).toMatchObject({ status: 'rejected', reason: { code: 'unavailable', outcome: 'not-done' } });
    expect(second).toMatchObject({ value: [{ status: 'claimed' }, { status: 'claimed' }] });
  });

  test('DDP-1: a reserve that fails after it waited for another one releases what it had claimed before', async () => {
    const store = await folder.reopen();
    const { getMany } = ClassicLevel.prototype;
    const failure = ioError('Input/output error');
    const reads = jest.spyOn(ClassicLevel.prototype, 'getMany');
    reads.mockRejectedValueOnce(failure).mockImplementationOnce(getMany).mockRejectedValueOnce(failure);
    const both = [store.reserve([keyOf('a')], LEASE_MS), store.reserve([keyOf('a'), keyOf('b')], LEASE_MS)];
    expect((await Promise.allSettled(both)).map(({ status }) => status)).toEqual(['rejected', 'rejected']);
    expect(statuses(await store.reserve([keyOf('a'), keyOf('b')], LEASE_MS))).toEqual(['claimed', 'claimed']);
  });

  test('DDP-2: a reserve that overlaps two others gets each answer from the one that took the key', async () => {
    const store = await folder.open();
    await store.commit(await store.reserve([keyOf('b')], LEASE_MS), 0);
    const claims = await Promise.all([
      store.reserve([keyOf('a'), keyOf('b')], LEASE_MS),
      store.reserve([keyOf('c'), keyOf('d')], LEASE_MS),
      store.reserve([keyOf('d'), keyOf('b'), keyOf('e'), keyOf('a')], LEASE_MS),
    ]);
    expect(claims.map(statuses)).toEqual([
      ['claimed', 'duplicate'],
      ['claimed', 'claimed'],
      ['in_flight', 'duplicate', 'claimed', 'in_flight'],
    ]);
  });

  test('DDP-2: while a commit is being written its key is never free', async () => {
    const store = await folder.open();
    const claims = await store.reserve([keyOf('a')], LEASE_MS);
    let committed = false;
    const committing = store.commit(claims, 0).then(() => (committed = true));
    const seen = new Set<string>();
    for (; !committed; await setImmediate()) seen.add(statuses(await store.reserve([keyOf('a')], LEASE_MS)).join());
    await committing;
    seen.add(statuses(await store.reserve([keyOf('a')], LEASE_MS)).join());
    expect([...seen].sort()).toEqual(['duplicate', 'in_flight']);
  });

  test('DDP-1: a window of 256 keys is one read', async () => {
    const store = await folder.reopen();
    const reads = jest.spyOn(ClassicLevel.prototype, 'getMany');
    await store.reserve(
      Array.from({ length: 256 }, (_, i) => keyOf(`${i}`)),
      LEASE_MS,
    );
    expect(reads).toHaveBeenCalledTimes(1);
  });

  test('DDP-1: in a new folder, ids that were never stored are not read', async () => {
    const store = await folder.open();
    const reads = jest.spyOn(ClassicLevel.prototype, 'getMany');
    const claims = await store.reserve(windowOf(0), LEASE_MS);
    expect(reads).not.toHaveBeenCalled();
    await store.commit(claims, 0);
    expect(new Set(statuses(await store.reserve(windowOf(0), LEASE_MS)))).toEqual(new Set(['duplicate']));
    expect(reads).toHaveBeenCalledTimes(1);
  });

  test('DDP-7: leases use the monotonic clock: a step of the wall clock neither ends nor extends them', async () => {
    const store = await folder.open();
    await store.reserve([keyOf('a'), keyOf('b')], LEASE_MS);
    folder.time.jumpWall(86_400_000);
    expect(statuses(await store.reserve([keyOf('a')], LEASE_MS))).toEqual(['in_flight']);
    folder.time.jumpWall(-2 * 86_400_000);
    folder.time.advance(LEASE_MS);
    expect(statuses(await store.reserve([keyOf('b')], LEASE_MS))).toEqual(['claimed']);
  });

  test('DDP-1: the claims of a process end when it closes the store', async () => {
    const store = await folder.open();
    const old = await store.reserve([keyOf('a')], LEASE_MS);
    await store.close();
    const next = await folder.open();
    expect(statuses(await next.reserve([keyOf('a')], LEASE_MS))).toEqual(['claimed']);
    await next.release(old);
    expect(statuses(await next.reserve([keyOf('a')], LEASE_MS))).toEqual(['in_flight']);
  });
});

describe('an id that comes again', () => {
  const RETENTION_MS = 600_000;

  test('DDP-8: a reserve resolves when the events of its ids are on disk, written in one synced batch', async () => {
    const store = await folder.open();
    const batches = spyOnBatch();
    const onDisk = Promise.withResolvers<void>();
    batches.mockImplementationOnce(() => onDisk.promise);
    let answered = false;
    const reserving = store.reserve(windowOf(0, 256), LEASE_MS, RETENTION_MS).then(() => (answered = true));
    await until(() => batches.mock.calls.length !== 0);
    await setImmediate();
    expect(answered).toBe(false);
    onDisk.resolve();
    await reserving;
    expect(batches.mock.calls).toEqual([[256, { sync: true }]]);
  });

  test('DDP-8: a reserve that cannot write the events holds nothing', async () => {
    const store = await folder.open();
    spyOnBatch().mockRejectedValueOnce(ioError('No space left on device'));
    const reserving = store.reserve([keyOf('a')], LEASE_MS, RETENTION_MS);
    await expect(reserving).rejects.toMatchObject({ code: 'disk_full' });
    expect(statuses(await store.reserve([keyOf('a')], LEASE_MS, RETENTION_MS))).toEqual(['claimed']);
  });

  test('DDP-8: an id that an older version committed has a single event, until it comes again after its retention', async () => {
    const store = await folder.open();
    // That version does not pass the retention to reserve.
    await store.commit(await store.reserve([keyOf('a')], LEASE_MS), RETENTION_MS);
    const reserve = () => store.reserve([keyOf('a')], LEASE_MS, RETENTION_MS);
    expect(await reserve()).toEqual([{ status: 'duplicate', key: keyOf('a'), occurrence: 0 }]);
    folder.time.advance(RETENTION_MS);
    expect(await reserve()).toMatchObject([{ status: 'claimed', occurrence: expect.any(Number) }]);
    expect(await reserve()).not.toMatchObject([{ occurrence: 0 }]);
  });
});

describe('commit', () => {
  test('DDP-3: a commit of a window is one synced batch', async () => {
    const store = await folder.open();
    const claims = await store.reserve(
      Array.from({ length: 256 }, (_, i) => keyOf(`${i}`)),
      LEASE_MS,
    );
    const batches = spyOnBatch();
    await store.commit(claims, 0);
    expect(batches.mock.calls).toEqual([[256, { sync: true }]]);
  });

  test('DDP-3: a thousand ids in windows of 256 are 4 synced batches, and a reserve or a release writes nothing', async () => {
    const store = await folder.open();
    const batches = spyOnBatch();
    for (let from = 0; from < 1_000; from += 256) {
      const keys = Array.from({ length: Math.min(256, 1_000 - from) }, (_, i) => keyOf(`${from + i}`));
      await store.release(await store.reserve(keys, LEASE_MS));
      await store.commit(await store.reserve(keys, LEASE_MS), 0);
    }
    expect(batches.mock.calls).toEqual([
      [256, { sync: true }],
      [256, { sync: true }],
      [256, { sync: true }],
      [232, { sync: true }],
    ]);
  });

  test('DDP-3: commits that wait at the same time share a batch, and each resolves only when its own ids are on disk', async () => {
    const store = await folder.open();
    const claims = await store.reserve(
      Array.from({ length: 64 }, (_, i) => keyOf(`${i}`)),
      LEASE_MS,
    );
    const first = store.commit([claims[0]!], 0);
    const batches = spyOnBatch();
    await Promise.resolve();
    await Promise.all([first, ...claims.slice(1).map((claim) => store.commit([claim], 0))]);
    const keysOf = batches.mock.calls.map(([length]) => length);
    expect(keysOf).toEqual([1, 63]);
  });

  test('DDP-3: a failed commit has outcome unknown and keeps its claim, and a second try succeeds', async () => {
    const store = await folder.open();
    const claims = await store.reserve([keyOf('a')], LEASE_MS);
    spyOnBatch().mockRejectedValueOnce(ioError('No space left on device'));
    await expect(store.commit(claims, 0)).rejects.toMatchObject({ code: 'disk_full', outcome: 'unknown' });
    expect(statuses(await store.reserve([keyOf('a')], LEASE_MS))).toEqual(['in_flight']);
    await store.commit(claims, 0);
    expect(statuses(await store.reserve([keyOf('a')], LEASE_MS))).toEqual(['duplicate']);
  });
});

test('DDP-1: close waits for running calls, also for a commit that waits for another', async () => {
  const store = await folder.open();
  const claims = await store.reserve([keyOf('a'), keyOf('b')], LEASE_MS);
  const calls: Promise<unknown>[] = [store.commit([claims[0]!], 0)];
  await Promise.resolve();
  calls.push(store.commit([claims[1]!], 0), store.reserve([keyOf('c')], LEASE_MS));
  await store.close();
  await expect(Promise.all(calls)).resolves.toHaveLength(3);
  const reopened = await folder.open();
  const again = await reopened.reserve([keyOf('a'), keyOf('b'), keyOf('c')], LEASE_MS);
  expect(statuses(again)).toEqual(['duplicate', 'duplicate', 'claimed']);
});

function failNextRead(): void {
  jest.spyOn(ClassicLevel.prototype, 'getMany').mockRejectedValueOnce(ioError('Input/output error'));
}

function ioError(text: string): Error {
  return Object.assign(new Error(`IO error: 000003.log: ${text}`), { code: 'LEVEL_IO_ERROR' });
}

/** Returns a mock that is called before each batch is written, with its length. If it rejects, the write fails. */
function spyOnBatch() {
  const onWrite = jest.fn(async (_length: number, _options: object) => {});
  const level = ClassicLevel.prototype as { batch(): { length: number; write(options: object): Promise<void> } };
  const { batch: begin } = level;
  jest.spyOn(level, 'batch').mockImplementation(function (this: unknown) {
    const batch = begin.call(this);
    const write = batch.write.bind(batch);
    batch.write = (options) => onWrite(batch.length, options).then(() => write(options));
    return batch;
  });
  return onWrite;
}
