import { hash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { zstdCompressSync } from 'node:zlib';
import { I64_MAX, type Op } from '@tidemark/wire';
import Database from 'better-sqlite3';
import { anOp, readAll, someOps } from '../testing/index.ts';
import { createUnpackedLog, packedOpsIn, useTinyPacks } from '../testing/sqlite/formats.ts';
import { Scratch } from '../testing/sqlite/scratch.ts';
import { markAsCopy, startPacking } from './index.ts';

let scratch: Scratch;
beforeEach(() => (scratch = new Scratch()));
afterEach(() => scratch.remove());

const events = (count: number, prefix = 'e', more: Partial<Op> = {}): Op[] =>
  Array.from({ length: count }, (_, nth) =>
    anOp({ domain: 'event', opId: hash('md5', prefix + nth), value: `{"n":${nth}}`, ...more }),
  );

function inFile<T>(work: (db: Database.Database) => T): T {
  const db = new Database(scratch.file);
  try {
    return work(db);
  } finally {
    db.close();
  }
}

const column = <T>(text: string): T[] => inFile((db) => db.prepare(text).pluck().all() as T[]);
const rows = (count: number): number[] => Array<number>(count).fill(1);

test.each([
  ['15 events', events(15), rows(15)],
  ['16 events', events(16), [16]],
  ['600 events', events(600), [256, 256, 88]],
  ['ops of clients', someOps(20), rows(20)],
  ['events with repeats among them', [...events(10), ...events(30)], [30]],
  ['events of 10,000 characters', events(45, 'e', { value: '€'.repeat(10_000) }), [25, 20]],
  [
    'a huge event among others',
    [...events(20), ...events(1, 'f', { value: 'x'.repeat(2e6) }), ...events(20, 'g')],
    [20, 1, 20],
  ],
])('PAK-1: the rows that a new log makes of %s', async (_, ops, sizes) => {
  const { opStore } = await scratch.open();
  await opStore.append('s', ops);
  expect(column('SELECT 1 + pack_ops FROM stream_rows ORDER BY seq')).toEqual(sizes);
  expect((await readAll(opStore, 's', 100)).map(({ op }) => op)).toEqual([
    ...new Map(ops.map((op) => [op.opId, op])).values(),
  ]);
});

test('OPS-5: a pack in the documented format is read', async () => {
  const { opStore } = await scratch.open();
  await scratch.plant('s', 2n, anOp());
  const text = Buffer.from(
    '2|1|3|event|kind|body|set|me;id|9007199254740993|noon|{}|"é"|target;'
      .replaceAll('|', '\x1f')
      .replaceAll(';', '\x1e'),
  );
  inFile((db) =>
    db
      .prepare('UPDATE stream_rows SET pack_ops = 1, pack_bytes = ?, pack = ?')
      .run(text.length, zstdCompressSync(text)),
  );
  const shared = { envelopeVersion: 1, site: 3n, domain: 'event', targetKind: 'kind', field: 'body', opType: 'set' };
  const own = { opId: 'id', lamport: 2n ** 53n + 1n, wallClock: 'noon', extra: '{}', value: '"é"', targetId: 'target' };
  expect((await opStore.read('s', 0n, 1)).ops).toEqual([{ seq: 1n, op: { ...shared, ...own, author: 'me' } }]);
});

test('PAK-2: an existing log keeps its format until it is told to pack, and a copy keeps the raised one', async () => {
  await createUnpackedLog(scratch.file);
  const schema = column('SELECT sql FROM sqlite_schema');
  const { opStore } = await scratch.open();
  await opStore.append('s', events(20));
  expect([column('SELECT sql FROM sqlite_schema'), column('PRAGMA user_version')]).toEqual([schema, [3]]);
  expect([await startPacking(scratch.file), await startPacking(scratch.file)]).toEqual([true, false]);
  await opStore.append('s', events(40));
  inFile(markAsCopy);
  expect([packedOpsIn(scratch.file), column('PRAGMA user_version')]).toEqual([19, [5]]);
  expect(() => inFile((db) => db.exec('CREATE TABLE IF NOT EXISTS stream_ops (x)'))).toThrow('stream_ops');
});

describe('erasure', () => {
  test.each([600n, 300n])(
    'PAK-3: up to seq %d leaves neither packs nor ids of its ops in the file',
    async (through) => {
      await useTinyPacks(scratch.file, 256);
      const { opStore, lifetime } = await scratch.open();
      const ops = events(600);
      await opStore.append('s', ops);
      const traces = [
        ...column<Buffer>(`SELECT substr(pack, 100, 32) FROM stream_rows WHERE seq - pack_ops <= ${through}`),
        ...ops.slice(0, Number(through)).map(({ opId }) => Buffer.from(opId, 'hex')),
      ];
      const left = async () => {
        expect(await opStore.overwriteRemoved!()).toBeNull();
        const file = readFileSync(scratch.file);
        return traces.filter((trace) => file.includes(trace)).length;
      };
      expect(await left()).toBeGreaterThanOrEqual(through);
      await (through === 600n ? opStore.erase('s') : lifetime.eraseThrough('s', through));
      expect(await left()).toBe(0);
      expect((await readAll(opStore, 's', 500)).map(({ op }) => op)).toEqual(ops.slice(Number(through)));
    },
  );

  test('PAK-3: ids that a failed erasure leaves make no event a repeat, and the next erasure deletes them', async () => {
    const { opStore, transfer, lifetime } = await scratch.open();
    await lifetime.enable();
    await opStore.append('s', events(9000));
    const ids = (await Array.fromAsync(transfer.keptIds('s', 0n, I64_MAX))).flat();
    expect([ids.length, new Set(ids.map(({ opId }) => opId)).size]).toEqual([9000 - 36, 9000 - 36]);
    inFile((db) => db.exec(`CREATE TRIGGER fails BEFORE DELETE ON packed_ids_0 BEGIN SELECT RAISE(ABORT, 'no'); END`));
    await expect(opStore.erase('s')).rejects.toMatchObject({ outcome: 'partly' });
    inFile((db) => db.exec('DROP TRIGGER fails'));
    for (const kind of ['stored', 'existing'])
      expect((await opStore.append('s', events(20)))[0]).toEqual({ kind, seq: 9001n });
    expect([await opStore.erase('s'), column('SELECT count(*) FROM packed_ids_0')]).toEqual([20n, [0]]);
  });
});

describe('damage', () => {
  const bomb = zstdCompressSync(Buffer.alloc(8 * 2 ** 20)).toString('hex');

  test.each([
    ['changed bytes', `pack = unhex(hex(substr(pack, 1, 200)) || '0000' || hex(substr(pack, 203)))`],
    ['a lost end', 'pack = substr(pack, 1, 100)'],
    ['no bytes', 'pack = NULL'],
    ['the bytes of another pack', '(pack, pack_bytes) = (SELECT pack, pack_bytes FROM stream_rows WHERE seq = 20)'],
    ['a huge blob', 'pack = zeroblob(2000000)'],
    ['a huge content', `pack = x'${bomb}', pack_bytes = 1 << 40`],
    ['a count that is too low', 'pack_ops = 5'],
    ['a count that is too high', 'pack_ops = 30'],
    ['a count of 0', 'pack_ops = 0'],
    ['a huge count', 'pack_ops = 1 << 50'],
    ['text as its count', `pack_ops = 'x'`],
  ])('PAK-4: a pack with %s is reported with its seqs, and is never a gap', async (_, change) => {
    const { opStore } = await scratch.open();
    for (const prefix of 'abc') await opStore.append('s', events(20, prefix));
    inFile((db) => db.exec(`UPDATE stream_rows SET ${change} WHERE seq = 40`));
    const message = expect.stringContaining('stream "s", seqs 21 to 39: the stored pack is damaged');
    await expect(opStore.read('s', 25n, 1)).rejects.toMatchObject({ code: 'corrupt', message });
    expect((await opStore.readAhead('s', 0n, 100)).map(({ seq, op }) => [Number(seq), op === null])).toEqual(
      Array.from({ length: 60 }, (_, nth) => [nth + 1, nth >= 20 && nth < 39]),
    );
    expect([(await opStore.read('s', 0n, 20)).next, (await opStore.read('s', 39n, 99)).next]).toEqual([20n, 60n]);
    expect(await opStore.burnedThrough('s', 20n)).toBe(20n);
    await opStore.erase('s');
    expect(column('SELECT seq FROM stream_rows UNION ALL SELECT seq FROM packed_ids_0')).toEqual([]);
  });
});

test('ERA-5: a rewrite that would outgrow a pack is foreseen, and changes nothing', async () => {
  const { opStore } = await scratch.open();
  const ops = events(20);
  await opStore.append('s', ops);
  const value = 'x'.repeat(600_000);
  const rewrites = [1n, 2n].map((seq) => ({ seq, op: ops[Number(seq) - 1]!, value, targetId: '' }));
  await opStore.assertRewritable!('s', rewrites.slice(1));
  await expect(opStore.assertRewritable!('s', rewrites)).rejects.toMatchObject({ code: 'too_large' });
  await expect(opStore.rewrite('s', rewrites)).rejects.toMatchObject({ code: 'too_large' });
  expect((await readAll(opStore, 's', 99)).map(({ op }) => op)).toEqual(ops);
});

test('ERA-5: after a rewrite and an overwrite, neither the file nor its WAL has the old row or pack', async () => {
  const { opStore } = await scratch.open();
  const ops = events(20, 'e', { value: 'private' });
  await opStore.append('s', ops);
  const [pack] = column<Buffer>('SELECT pack FROM stream_rows');
  const hasOldBytes = () => {
    const bytes = Buffer.concat([scratch.file, `${scratch.file}-wal`].map((file) => readFileSync(file)));
    return [bytes.includes('private'), bytes.includes(pack!)];
  };
  expect(hasOldBytes()).toEqual([true, true]);
  await opStore.rewrite(
    's',
    ops.map((op, at) => ({ seq: BigInt(at + 1), op, value: 'a much longer stand-in', targetId: '' })),
  );
  expect([await opStore.overwriteRemoved!(), hasOldBytes()]).toEqual([null, [false, false]]);
});
