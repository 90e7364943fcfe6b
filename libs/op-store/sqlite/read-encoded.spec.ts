import { readFileSync, writeFileSync } from 'node:fs';
import { encodePage, I64_MAX, I64_MIN, opTextBytes } from '@tidemark/wire';
import Database from 'better-sqlite3';
import { anOp, someOps } from '../testing/index.ts';
import { Scratch } from '../testing/sqlite/scratch.ts';

const MB = 1 << 20;
let scratch: Scratch;
beforeEach(() => void (scratch = new Scratch()));
afterEach(() => scratch.remove());

test('RLY-1: a page that SQLite encodes has the bytes of encodePage', async () => {
  const { opStore } = await scratch.open();
  const texts = [
    String.fromCharCode(...Array(256).keys()),
    '\u2028\ufeff\uffff😀',
    '{"a":1}',
    '007',
    '',
    'task',
    'Task',
  ];
  const ops = [
    ...texts.map((text) => anOp({ opId: text, domain: text, value: text, author: text })),
    anOp({ opId: 'ends', envelopeVersion: 65535, lamport: I64_MIN, site: I64_MAX, value: null }),
    ...someOps(300).toReversed(),
  ];
  await opStore.append('other', someOps(2));
  await opStore.append('s', ops);
  for (const [after, limit, next] of [
    [0, 500, 308],
    [3, 2, 5],
    [307, 1, 308],
  ] as const) {
    const page = await opStore.readEncoded?.('s', BigInt(after), limit, MB);
    expect(String(page?.bytes)).toBe(String(encodePage(ops.slice(after, next), BigInt(next))));
    expect(page?.next).toBe(BigInt(next));
  }
});

test('an empty page, and one above the bound, are left to read', async () => {
  const { opStore } = await scratch.open();
  const ops = [anOp({ opId: 'a' }), anOp({ opId: 'b', value: 'é'.repeat(500) })];
  const bytes = ops.reduce((sum, op) => sum + opTextBytes(op), 0);
  await opStore.append('s', ops);
  expect(await opStore.readEncoded?.('s', 0n, 2, bytes)).toMatchObject({ next: 2n });
  expect(await opStore.readEncoded?.('s', 0n, 2, bytes - 1)).toBeNull();
  expect(await opStore.readEncoded?.('s', 0n, 0, MB)).toBeNull();
  for (const after of [2n, I64_MAX]) expect(await opStore.readEncoded?.('s', after, 2, MB)).toBeNull();
});

test('a page above the bound is recognised without reading its values', async () => {
  await (await scratch.open()).opStore.append('s', [anOp({ opId: 'a' }), anOp({ opId: 'b', value: 'x'.repeat(MB) })]);
  await scratch.close();
  // The middle of the file is in the large value: reading it fails.
  const file = readFileSync(scratch.file);
  writeFileSync(scratch.file, file.fill(0xff, 0.5 * MB, 0.75 * MB));
  const { opStore } = await scratch.open();
  await expect(opStore.read('s', 1n, 1)).rejects.toMatchObject({ code: 'corrupt' });
  expect(await opStore.readEncoded?.('s', 0n, 2, MB)).toBeNull();
});

test.each([
  `stream_id = 'moved'`,
  `extra = '{"a":1}'`,
  `extra = '[]'`,
  `extra = x'7b7d'`,
  `lamport = 'text'`,
  `site = 1.5`,
  `value = x'00'`,
  `author = CAST(x'ff' AS text)`,
])('RLY-3: a page with a row that has %s is left to read', async (change) => {
  const { opStore } = await scratch.open();
  await opStore.append('s', someOps(3));
  new Database(scratch.file).exec(`UPDATE stream_rows SET ${change} WHERE seq = 2`).close();
  for (const after of [0n, 1n]) expect(await opStore.readEncoded?.('s', after, 2, MB)).toBeNull();
});
