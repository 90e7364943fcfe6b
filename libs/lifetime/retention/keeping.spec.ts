import { aConsumer } from '@tidemark/op-store/testing';
import { HOUR, Rig } from '../testing/rig.ts';
import { sqlitePlace } from '../testing/sqlite-place.ts';
import { keepingAbove } from './keeping.ts';

const DELETE = { ops: 1, then: 'delete' };

let rig: Rig;

beforeEach(async () => {
  rig = await new Rig(sqlitePlace()).open();
  await rig.push(10);
  await rig.retain({ streams: ['none'] });
});

const keeping = (cursor: bigint, write: () => Promise<unknown>) => keepingAbove(rig.parts, 's', cursor, write);

test('CON-6: the ops above a cursor are kept while it is written, also if another write ends meanwhile', async () => {
  await keeping(5n, async () => {
    await keeping(9n, async () => {});
    await rig.cut('s', DELETE);
  });
  expect(await rig.floor()).toBe(3n);
  await rig.cut('s', DELETE);
  expect(await rig.floor()).toBe(6n);
});

test('CON-6: the ops stay after a write has failed, because its row may still arrive', async () => {
  await expect(keeping(0n, () => Promise.reject(new Error('timeout')))).rejects.toThrow('timeout');
  rig.time.advance(60_000);
  await rig.cut('s', DELETE);
  expect(await rig.floor()).toBe(0n);
});

test('CON-6: a cursor below deleted ops is not written', async () => {
  await rig.cut('s', DELETE);
  const write = jest.fn(async () => 'written');
  await expect(keeping(5n, write)).rejects.toMatchObject({ code: 'gone', floor: 6n });
  expect(write).not.toHaveBeenCalled();
  expect(await keeping(6n, write)).toBe('written');
});

test('CON-6: a write that has outlasted its lease reports the ops that were deleted meanwhile', async () => {
  const slowWrite = async () => {
    rig.time.advance(HOUR);
    await rig.cut('s', DELETE);
    await rig.consumers.save(aConsumer({ stream: 's', cursor: 0n }), null);
  };
  await expect(keeping(0n, slowWrite)).rejects.toMatchObject({ code: 'gone', outcome: 'done' });
});
