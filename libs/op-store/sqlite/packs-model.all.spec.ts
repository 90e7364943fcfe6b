import { hash } from 'node:crypto';
import { I64_MAX, type Op } from '@tidemark/wire';
import * as fc from 'fast-check';
import { anOp, MemoryOpLog, MemoryOpStore } from '../testing/index.ts';
import { createUnpackedLog, useTinyPacks } from '../testing/sqlite/formats.ts';
import { Scratch } from '../testing/sqlite/scratch.ts';
import { type SqliteStores, storesOn } from './index.ts';
import { openToWrite } from './log-writer.ts';

const HASHES = Array.from({ length: 40 }, (_, nth) => hash('md5', String(nth)));
const IDS = [
  ...HASHES,
  ...Array.from({ length: 15 }, (_, nth) => `q:${nth}`),
  ...[
    HASHES[0]!.toUpperCase(),
    `${HASHES[1]}\0`,
    '0'.repeat(32),
    'f'.repeat(32),
    '1',
    '1.0',
    'é😀"\\',
    'a\0b',
    'a\0c',
    '\x1f',
  ],
];
const STREAMS = ['a', 'b'];

const mostly = <T>(usual: fc.Arbitrary<T>, ...rare: T[]): fc.Arbitrary<T> =>
  fc.oneof({ arbitrary: usual, weight: 12 }, fc.constantFrom(...rare));
const op = fc
  .record({
    opId: fc.nat(IDS.length - 1).map((nth) => IDS[nth]!),
    lamport: fc.bigInt(0n, I64_MAX),
    value: mostly<string | null>(fc.string({ unit: 'grapheme' }), null, '\0', '\x1e', '\x1f', '\ufeff'),
    author: mostly(fc.constant(''), 'other', '\x1e'),
    extra: mostly(fc.constant('{}'), '{ }', '{"n":1.50}'),
  })
  .map(anOp);
const step = fc.record({
  kind: fc.constantFrom(
    ...(['append', 'append', 'append', 'append', 'if', 'cut', 'cut', 'forget', 'erase', 'through'] as const),
  ),
  relay: fc.nat(1),
  stream: fc.constantFrom(...STREAMS),
  ops: fc.array(op, { minLength: 1, maxLength: 16, size: 'max' }),
  at: fc.nat(1000),
  limit: fc.nat(12),
  bytesMax: fc.nat(4000),
});
type Step = typeof step extends fc.Arbitrary<infer One> ? One : never;

/** The memory model, with cuts and partial erasures done on its data. */
class Model extends MemoryOpStore {
  declare readonly log: MemoryOpLog;

  of(stream: string) {
    return this.log.streams.get(stream) ?? { ops: [], seqs: new Map<string, bigint>() };
  }

  remove(stream: string, through: bigint): void {
    const { ops } = this.of(stream);
    ops.splice(0, ops.filter(({ seq }) => seq <= through).length);
  }

  forget(stream: string, through: bigint): void {
    const { ops, seqs } = this.of(stream);
    for (const [opId, seq] of seqs) if (seq <= through && !ops.some((one) => one.seq === seq)) seqs.delete(opId);
  }
}

async function take({ opStore, lifetime }: SqliteStores, model: Model, { kind, stream, ops, at }: Step): Promise<void> {
  const [head, stored] = [await model.head(stream), model.of(stream).ops];
  // The newest op is never cut.
  const inside = stored[at % (stored.length - 1)]?.seq;
  if (kind === 'append') expect(await opStore.append(stream, ops)).toEqual(await model.append(stream, ops));
  else if (kind === 'if') {
    const asked: [string, Op[], bigint] = [stream, ops.slice(0, 3), at % 4 === 0 ? head - 1n : head];
    expect(await opStore.appendIf(...asked)).toEqual(await model.appendIf(...asked));
  } else if (kind === 'erase') {
    expect(await opStore.erase(stream)).toBe(await model.erase(stream));
    await lifetime.forgetIds(stream, head);
  } else if (kind === 'forget') {
    await lifetime.forgetIds(stream, BigInt(at) % (head + 1n));
    model.forget(stream, BigInt(at) % (head + 1n));
  } else if (kind === 'cut' && inside !== undefined) {
    const life = await lifetime.stream(stream);
    const isStale = at % 5 === 0;
    const next = { ...life, floor: inside, version: life.version + BigInt(isStale) };
    expect(await lifetime.save(stream, next, { cut: { after: life.floor } })).toBe(!isStale);
    if (!isStale) model.remove(stream, inside);
  } else if (inside !== undefined) {
    await lifetime.eraseThrough(stream, inside);
    await lifetime.forgetIds(stream, inside);
    model.remove(stream, inside);
    model.forget(stream, inside);
  }
}

async function compareOps(
  { opStore, lifetime }: SqliteStores,
  model: Model,
  stream: string,
  asked: Step,
): Promise<void> {
  const [head, { ops }] = [await model.head(stream), model.of(stream)];
  const after = BigInt(asked.at) % (head + 2n);
  const page = [stream, after, asked.limit, asked.bytesMax] as const;
  expect(await opStore.readAhead(stream, 0n, 1000)).toEqual(ops);
  expect(await opStore.read(...page)).toEqual(await model.read(...page));
  expect(await opStore.describe(stream)).toEqual({ head, burned: head - BigInt(ops.length) });
  expect(await opStore.burnedThrough(stream, after)).toBe(await model.burnedThrough(stream, after));
  expect(await lifetime.lastOp(stream, after)).toBe(ops.findLast(({ seq }) => seq <= after)?.seq ?? 0n);
  const range = { stream, after, through: after + BigInt(asked.limit) };
  const within = ops.filter(({ seq }) => seq > after && seq <= range.through);
  expect(await lifetime.opsIn([range])).toEqual([within]);
  expect((await lifetime.bytesIn([range], 4))[0] === Infinity).toBe(within.length > 4);
}

async function compareIds({ opStore, lifetime, transfer }: SqliteStores, model: Model, stream: string, asked: Step) {
  const { ops, seqs } = model.of(stream);
  const places = IDS.map((opId) => (seqs.has(opId) ? [seqs.get(opId)] : []));
  expect([...(await lifetime.seqsOf(stream, IDS)).values()]).toEqual(places);
  expect(await lifetime.seqsOfEach(IDS.map((opId) => ({ stream, opId })))).toEqual(places);
  const floor = (ops[0]?.seq ?? I64_MAX) - 1n;
  for (const { opId } of asked.ops.slice(0, 3)) {
    const seq = seqs.get(opId) ?? null;
    const found = [await lifetime.cutSeqOf(stream, opId), await opStore.seqOf(stream, opId)];
    expect(found).toEqual(seq !== null && seq <= floor ? [seq, null] : [null, seq]);
  }
  const kept = (await Array.fromAsync(transfer.keptIds(stream, 0n, floor))).flat();
  expect(kept.map(({ opId, seq }) => [opId, seq]).sort()).toEqual([...seqs].filter(([, seq]) => seq <= floor).sort());
}

function connectUnsynced(scratch: Scratch) {
  return scratch.connect(0, () => openToWrite(scratch.file).exec('PRAGMA synchronous = OFF'));
}

test('PAK-1: two relays on a log that starts packing answer appends, cuts and erasures as the memory model does', async () => {
  let inLastLevel = 0;
  const steps = fc.array(step, { minLength: 8, maxLength: 40, size: 'max' });
  const property = fc.property(steps, fc.nat(7), fc.integer({ min: 2, max: 9 }), async (steps, packAt, opsMax) => {
    const [scratch, model] = [new Scratch(), new Model(new MemoryOpLog())];
    await createUnpackedLog(scratch.file);
    const connections = [await connectUnsynced(scratch), await connectUnsynced(scratch)];
    const relays = connections.map((connection) => storesOn(connection, scratch.time));
    try {
      await relays[0]!.lifetime.enable();
      for (const [nth, one] of steps.entries()) {
        if (nth === packAt) await useTinyPacks(scratch.file, opsMax);
        await take(relays[one.relay]!, model, one);
        for (const stream of STREAMS)
          for (const compare of [compareIds, compareOps]) await compare(relays[one.at % 2]!, model, stream, one);
      }
      const column = (text: string) => connections[0]!.handle.prepare<[], number>(text).pluck().all();
      const counts = [0, 1, 2, 3].flatMap((level) => column(`SELECT count(*) FROM packed_ids_${level}`));
      expect(column('SELECT ids FROM packed_levels')).toEqual(counts);
      inLastLevel += counts[3]!;
    } finally {
      for (const relay of relays) await relay.close();
      await scratch.remove();
    }
  });
  await fc.assert(property, { numRuns: 30 });
  expect(inLastLevel).toBeGreaterThan(0);
});
