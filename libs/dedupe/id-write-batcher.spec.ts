import { IdWriteBatcher } from './id-write-batcher.ts';

interface Begun {
  readonly items: readonly string[];
  readonly resolve: (result: string) => void;
  readonly reject: (error: Error) => void;
}

let begun: Begun[];
let writes: IdWriteBatcher<string, string>;

beforeEach(() => {
  begun = [];
  writes = new IdWriteBatcher((items) => new Promise((resolve, reject) => begun.push({ items, resolve, reject })));
});

/** Lets everything run that waits for neither a timer nor I/O. */
const settled = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

test('items that arrive during a write share the next one, and each caller learns where its items are', async () => {
  const first = writes.write(['a']);
  await settled();
  const later = Promise.all([writes.write(['b', 'c']), writes.write(['d'])]);
  await settled();
  expect(begun.map(({ items }) => items)).toEqual([['a']]);
  begun[0]?.resolve('one');
  expect(await first).toEqual({ result: 'one', offset: 0 });
  await settled();
  expect(begun.map(({ items }) => items)).toEqual([['a'], ['b', 'c', 'd']]);
  begun[1]?.resolve('two');
  expect(await later).toEqual([
    { result: 'two', offset: 0 },
    { result: 'two', offset: 2 },
  ]);
});

test('a failed write fails all its callers, and the next one still runs', async () => {
  const failed = Promise.allSettled([writes.write(['a']), writes.write(['b'])]);
  await settled();
  const next = writes.write(['c']);
  const reason = new Error('the disk is full');
  begun[0]?.reject(reason);
  expect(await failed).toEqual([
    { status: 'rejected', reason },
    { status: 'rejected', reason },
  ]);
  await settled();
  begun[1]?.resolve('two');
  expect(await next).toEqual({ result: 'two', offset: 0 });
});

test('work that runs alone waits for the write before it, and the next write waits for it', async () => {
  void writes.write(['a']);
  await settled();
  let finish: (() => void) | undefined;
  void writes.alone(() => new Promise<void>((resolve) => (finish = resolve)));
  void writes.write(['b']);
  await settled();
  expect(finish).toBeUndefined();
  begun[0]?.resolve('one');
  await settled();
  expect(begun).toHaveLength(1);
  finish?.();
  await settled();
  expect(begun.map(({ items }) => items)).toEqual([['a'], ['b']]);
});
