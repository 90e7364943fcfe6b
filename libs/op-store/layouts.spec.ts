import { decodePush, encodePush, layoutOp } from '@tidemark/wire';
import { Layouts } from './layouts.ts';
import { MemoryOpStore, writeLayout } from './testing/index.ts';

test('PAR-2: the first layout is final, and only its names belong to the table', async () => {
  const log = new MemoryOpStore();
  const layouts = new Layouts(log);
  expect(await layouts.tableOfPartition('0.calls~1of2')).toBeNull();
  await writeLayout(log, '0.calls', 2);
  await writeLayout(log, '0.calls', 3);
  expect(await layouts.streamsOf('0.calls')).toEqual(['0.calls', '0.calls~1of2', '0.calls~2of2']);
  expect(await layouts.tableOfPartition('0.calls~1of2')).toBe('0.calls');
  expect(await layouts.tableOfPart('0.calls~layout')).toBe('0.calls');
  for (const name of ['0.calls', '0.calls~1of3', '0.calls~3of2', '0.calls~01of2', '0.calls~layout'])
    expect(await layouts.tableOfPartition(name)).toBeNull();
});

test('a pushed copy of a layout is no layout', async () => {
  const log = new MemoryOpStore();
  const body = encodePush([layoutOp({ partitions: 2, through: 0n })]).replace('}]', ' }]');
  await log.append('0.calls~layout', decodePush(Buffer.from(body)));
  expect(await new Layouts(log).of('0.calls')).toBeNull();
});

test('a layout is read again only in a new timeline, and other names are never read', async () => {
  const log = new MemoryOpStore();
  let base = 0n;
  const layouts = new Layouts(log, () => base);
  await writeLayout(log, '0.calls', 2);
  await layouts.of('0.calls');
  await log.close();
  expect(await layouts.of('0.calls')).toEqual({ partitions: 2, through: 0n });
  expect(await layouts.streamsOf('notes')).toEqual(['notes']);
  base = 1n;
  await expect(layouts.of('0.calls')).rejects.toMatchObject({ code: 'unavailable' });
});

test.each([
  [true, [1, 0]],
  [false, [0, 1]],
])('a table that is not split costs only the cheaper read, if hasCheapHead is %s', async (hasCheapHead, expected) => {
  const log = Object.assign(new MemoryOpStore(), { hasCheapHead });
  const layouts = new Layouts(log);
  const reads = [jest.spyOn(log, 'head'), jest.spyOn(log, 'seqOf')];
  expect(await layouts.of('0.calls')).toBeNull();
  expect(reads.map(({ mock }) => mock.calls.length)).toEqual(expected);
  await writeLayout(log, '0.calls', 2);
  expect(await layouts.of('0.calls')).toEqual({ partitions: 2, through: 0n });
});
