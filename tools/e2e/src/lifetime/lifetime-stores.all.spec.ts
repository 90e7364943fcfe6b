import path from 'node:path';
import { MemoryChangeLog, MemoryFeed } from '@tidemark/feed/testing';
import { eventReducer, FoldOperator, FoldWorker, wrongDocuments } from '@tidemark/fold';
import { recogniseCopy, Timelines } from '@tidemark/lifetime';
import { moveCases, MoveRig, Rig, sqlLifetimeCases } from '@tidemark/lifetime/testing';
import { anOp } from '@tidemark/op-store/testing';
import { useTinyPacks } from '@tidemark/op-store/sqlite/testing';
import { serverTests } from '@tidemark/tools-services/testing';
import { NOTHING_FOLDED, type Views } from '@tidemark/views';
import { connectPostgresViews } from '@tidemark/views/postgres';
import { connectSqliteViews } from '@tidemark/views/sqlite';
import { closedAfterTest, newFolder, postgresPlace, sqlitePlace } from '../testing/lifetime-places.ts';

const postgresTest = serverTests('postgres');
const CASE_MS = 180_000;

describe('on Postgres', () => {
  // each-step.release.spec.ts has the others.
  for (const { title, run } of sqlLifetimeCases.filter((lifetimeCase) => !lifetimeCase.title.includes('any step')))
    postgresTest(title, async ({ endpoint }) => run(await new Rig(await postgresPlace(endpoint)).open()), CASE_MS);

  for (const { title, run } of moveCases)
    postgresTest(
      title,
      async ({ endpoint }) =>
        run(await MoveRig.between(sqlitePlace(undefined, useTinyPacks), await postgresPlace(endpoint))),
      CASE_MS,
    );

  postgresTest('LIF-12: an append recognises a copy by itself, as after a failover', async ({ endpoint }) => {
    const rig = await new Rig(await postgresPlace(endpoint)).open();
    const copy = await rig.beside(await rig.place.copy());
    const seqs = await Promise.all([...'abcde'].map((stream) => copy.push(1, 'op', stream)));
    const base = BigInt(rig.time.now()) * 1000n;
    expect([seqs.flat(), (await copy.parts.lifetime.log())?.bases]).toEqual([Array(5).fill(base + 1n), [base]]);
  });
});

describe('a fold', () => {
  const sqliteViews = async () =>
    closedAfterTest(await connectSqliteViews({ file: path.join(newFolder(), 'views.sqlite') }));
  const post = (rig: Rig, stream: string, ids: string) =>
    rig.log.append(
      stream,
      [...ids].map((id) => anOp({ opId: id, domain: 'event', targetId: id, field: 'body', value: '{}' })),
    );
  const shown = async (views: Views, stream: string) =>
    (await views.documents(stream, 'item', null, 99)).documents.map(({ id }) => id).join('');

  /** Until a worker has nothing left to do. */
  async function fold({ parts, log }: Rig, views: Views, ...streams: string[]) {
    const timelines = new Timelines(parts);
    await timelines.refresh();
    const feed = new MemoryFeed(new MemoryChangeLog(), parts.sleeper);
    const { clock, sleeper, random } = parts;
    const options = {
      clock,
      sleeper,
      random,
      feed,
      views,
      timelines,
      opStore: timelines.reachingBase(log),
      reducers: [eventReducer],
      sweepMs: 0,
    };
    const worker = new FoldWorker(options);
    for (const stream of streams) await worker.look(stream);
    const { streams: before } = await new FoldOperator({ ...options, worker }).streams(null, 99);
    for (const lagOps of [worker.status().lagOps, ...before.map(({ lag_ops }) => lag_ops)])
      expect(lagOps).toBeLessThan(99n);
    worker.sweepNow();
    for (let tick = 0; tick < 50; tick++) await worker.tick();
    expect(worker.status()).toMatchObject({ pending: 0, chores: 0 });
    return options;
  }

  async function restoreBelow(views: Views): Promise<void> {
    const rig = await new Rig(sqlitePlace()).open();
    const streams = ['whole', 'idle', 'busy', 'rows', 'new'];
    for (const stream of streams.slice(0, -1)) await post(rig, stream, 'ab');
    const copy = await rig.place.copy();
    for (const stream of streams.slice(1)) await post(rig, stream, 'x');
    await fold(rig, views, ...streams);
    // A worker that died between rows and mark.
    const { version, revisions } = (await views.mark('rows'))!;
    await views.saveMark('rows', 1, { ...NOTHING_FOLDED, foldedThrough: 2n }, version, revisions);
    await views.startBuild('busy', revisions);
    const restored = await rig.beside(copy);
    await recogniseCopy(restored.parts, undefined);
    await post(restored, 'busy', 'c');
    await fold(restored, views);
    expect(await Promise.all(streams.map((stream) => shown(views, stream)))).toEqual(['ab', 'ab', 'abc', 'ab', '']);
    expect((await views.mark('whole'))?.epoch).toBe(1);
  }

  test('LIF-14: rebuilds the views that have lost ops, and no others', async () => restoreBelow(await sqliteViews()));

  postgresTest('LIF-14: also views in Postgres', async ({ endpoint }) => {
    const { url } = await postgresPlace(endpoint);
    await restoreBelow(closedAfterTest(await connectPostgresViews({ url, warn() {} })));
  });

  test('that compares only watermarks is caught', async () => {
    await expect(
      restoreBelow({ ...(await sqliteViews()), searchRows: async () => ({ kind: 'none' }) }),
    ).rejects.toThrow('abx');
  });

  test('LIF-1, LIF-6: reads archived ops, and notes deleted ones as its floor', async () => {
    const [rig, views] = [await new Rig(sqlitePlace()).open(), await sqliteViews()];
    for (const then of ['archive', 'delete']) {
      await post(rig, then, 'abcdefghij');
      await rig.cut(then, { ops: 1, then });
    }
    await fold(rig, views, 'archive', 'delete');
    expect([await shown(views, 'archive'), await shown(views, 'delete')]).toEqual(['abcdefghij', 'ghij']);
    expect((await views.marks(null, 9)).map(({ mark }) => mark.watermark.floor)).toEqual([0n, 6n]);
  });

  test('LIF-17: has its documents compared with the log', async () => {
    const [rig, views] = [await new Rig(sqlitePlace()).open(), await sqliteViews()];
    await post(rig, 's', 'abcd');
    const options = await fold(rig, views, 's');
    const wrong = async (reducers = [eventReducer]) =>
      (await wrongDocuments({ ...options, reducers, scratch: await sqliteViews(), folded: async () => {} }, 's')).map(
        ({ name }) => name,
      );
    await post(rig, 's', 'e');
    expect(await wrong()).toEqual([]);
    await rig.place.sql(
      `UPDATE stream_ops SET value = '[]' WHERE seq = 1; UPDATE stream_ops SET target_id = 'z' WHERE seq = 3`,
    );
    expect(await wrong()).toEqual(['a', 'c', 'z'].map((id) => `["item","${id}"]`));
    await rig.place.sql(`UPDATE stream_ops SET target_kind = 'other'`);
    expect(await wrong()).toContain('["item","b"]');
    await expect(wrong([])).rejects.toThrow('other reducers');
  });
});
