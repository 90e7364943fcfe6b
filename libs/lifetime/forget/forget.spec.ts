/** A log on which retention has never run. testing/forget-cases.ts has all other cases. */
import { ManualTime, SeededRandom } from '@tidemark/kernel/testing';
import { someOps } from '@tidemark/op-store/testing';
import { moveLog } from '../move/move.ts';
import { forget } from '../testing/forget-cases.ts';
import { sqlitePlace } from '../testing/sqlite-place.ts';

async function openLog() {
  const time = new ManualTime();
  const stores = await sqlitePlace().open(time);
  const runtime = { clock: time, sleeper: time, random: new SeededRandom(1), log: { info() {}, warn() {} } };
  return { ...stores, name: 'a store', parts: { ...runtime, ...stores, database: stores.opStore, archive: null } };
}

test('ERA-5: a rewrite gives a log no lifetime, for which the appends to all its streams would pay', async () => {
  const log = await openLog();
  await log.opStore.append('s', someOps(2));
  await forget(log, 's', [1]);
  const { ops } = await log.opStore.read('s', 0n, 9);
  expect(ops.map(({ op }) => op.value)).toEqual([expect.stringMatching(/^forgotten-/), 'hello']);
  expect(await log.lifetime.log()).toBeNull();
});

test('ERA-5: a move of such a log still notices a rewrite of ops that it has copied', async () => {
  const [source, target] = [await openLog(), await openLog()];
  await source.opStore.append('s', someOps(2));
  const beforeSeal = async () => void (await forget(source, 's', [1]));
  const moving = moveLog({ source, target, random: source.parts.random, finishes: true, beforeSeal });
  await expect(moving).rejects.toThrow('seq 1 was copied before `tidemark forget`');
});
