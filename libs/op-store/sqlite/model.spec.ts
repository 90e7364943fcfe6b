import type { OpStore } from '../index.ts';
import { anOp, MemoryOpStore } from '../testing/index.ts';
import * as fc from 'fast-check';
import { sqliteOpStore } from './index.ts';
import { openToWrite } from './log-writer.ts';
import { Scratch } from '../testing/sqlite/scratch.ts';

const stream = fc.constantFrom('a', 'b', 'é/\u{10000}', 'é/\uffee');
const op = fc
  .record({ opId: fc.constantFrom(...'0123456789'), value: fc.option(fc.string({ unit: 'grapheme' }), { nil: null }) })
  .map(anOp);

/** A call with its arguments, in a namespace of its own per run. */
type StoreCall = (store: OpStore, run: number) => Promise<unknown>;

const call: fc.Arbitrary<StoreCall> = fc.oneof(
  fc.tuple(stream, fc.array(op, { maxLength: 6 })).map(
    ([name, ops]): StoreCall =>
      (store, run) =>
        store.append(`${run} ${name}`, ops),
  ),
  fc.tuple(stream, fc.bigInt({ min: -2n, max: 12n }), fc.nat({ max: 12 }), fc.nat({ max: 3000 })).map(
    ([name, after, limit, bytesMax]): StoreCall =>
      (store, run) =>
        store.read(`${run} ${name}`, after, limit, bytesMax),
  ),
  fc.tuple(fc.option(stream, { nil: null }), fc.nat({ max: 6 })).map(
    ([name, limit]): StoreCall =>
      (store, run) =>
        store.streams(name === null ? null : `${run} ${name}`, limit),
  ),
  stream.map(
    (name): StoreCall =>
      (store, run) =>
        store.head(`${run} ${name}`),
  ),
);

it('RLY-3, RLY-4, RLY-5: every sequence of calls is answered as the memory model answers it', async () => {
  const scratch = new Scratch();
  const connection = await scratch.connect(0, () => {
    const handle = openToWrite(scratch.file);
    // What is compared here does not depend on syncs, and they would take most of the time.
    handle.pragma('synchronous = OFF');
    return handle;
  });
  const [ours, model] = [sqliteOpStore(connection, scratch.time), new MemoryOpStore()];
  let run = 0;
  await fc.assert(
    fc.property(fc.array(call, { minLength: 1, maxLength: 30 }), async (calls) => {
      run++;
      for (const answerOf of calls) expect(await answerOf(ours, run)).toEqual(await answerOf(model, run));
    }),
    { numRuns: 150 },
  );
  await connection.close();
  await scratch.remove();
});
