import { ManualTime } from '@tidemark/kernel/testing';
import { someOps } from '../testing/index.ts';
import { connectSqliteInline } from '../testing/sqlite/index.ts';
import { Scratch } from '../testing/sqlite/scratch.ts';

test('a cut takes small steps beside few appends, outruns many, and hurries when there are none', async () => {
  const [scratch, time] = [new Scratch(), new ManualTime()];
  const { opStore, lifetime, close } = await connectSqliteInline(scratch.file, time);
  const steps = [await lifetime.pace!('read'), await lifetime.pace!('cut')];
  for (const [nth, ops] of [1, 100, 250].entries()) {
    await opStore.append(`s${nth}`, someOps(ops));
    steps.push(await lifetime.pace!('cut'));
  }
  for (const ms of [9999, 1]) {
    time.advance(ms);
    steps.push(await lifetime.pace!('cut'));
  }
  await close();
  await scratch.remove();
  expect(steps.map(({ ops }) => ops)).toEqual([32, 8, 8, 400, 1000, 8, 1000]);
});

test.each([
  { title: 'a batch enlarges the following steps too', pauseMs: 999, ops: 600, large: [1000, 1000, 400] },
  { title: 'a batch enlarges at most 40 steps', pauseMs: 0, ops: 10_500, large: Array<number>(40).fill(1000) },
  { title: 'appends between two runs enlarge only one step', pauseMs: 1000, ops: 600, large: [1000] },
])('$title', async ({ pauseMs, ops, large }) => {
  const [scratch, time] = [new Scratch(), new ManualTime()];
  const { opStore, lifetime, close } = await connectSqliteInline(scratch.file, time);
  await lifetime.pace!('cut');
  time.advance(pauseMs);
  await opStore.append('s', someOps(ops));
  const steps = [];
  while (steps.length <= large.length) steps.push(await lifetime.pace!('cut'));
  await close();
  await scratch.remove();
  expect(steps.map(({ ops }) => ops)).toEqual([...large, 8]);
});

test('a cut takes whole packs, and is behind until its steps have made up for the ops in them', async () => {
  const scratch = new Scratch();
  const { opStore, lifetime } = await scratch.open();
  await lifetime.pace!('cut');
  await opStore.append(
    's',
    someOps(3000).map((op) => ({ ...op, domain: 'event' })),
  );
  const steps = [];
  while (steps.length < 13) steps.push(await lifetime.pace!('cut', { stream: 's', after: 0n }));
  await scratch.remove();
  expect(steps.slice(10)).toEqual([
    { ops: 1000, packedOps: 3000, isBehind: true },
    { ops: 1000, packedOps: 3000, isBehind: false },
    { ops: 8, packedOps: 8 * 256, isBehind: false },
  ]);
});
