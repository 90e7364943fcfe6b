import { ManualTime } from '@tidemark/kernel/testing';
import { someOps } from '../testing.ts';
import { connectSqliteInline } from './testing.ts';
import { Scratch } from './scratch.ts';

test('a cut takes small steps beside few appends, outruns many, and hurries when there are none', async () => {
  const [scratch, time] = [new Scratch(), new ManualTime()];
  const { opStore, lifetime, close } = await connectSqliteInline(scratch.file, time);
  const steps = [await lifetime.pace!('read'), await lifetime.pace!('cut')];
  for (const [nth, ops] of [1, 100, 900].entries()) {
    await opStore.append(`s${nth}`, someOps(ops));
    steps.push(await lifetime.pace!('cut'));
  }
  for (const ms of [9999, 1]) {
    time.advance(ms);
    steps.push(await lifetime.pace!('cut'));
  }
  await close();
  await scratch.remove();
  expect(steps).toEqual([32, 8, 8, 400, 1000, 8, 1000]);
});
