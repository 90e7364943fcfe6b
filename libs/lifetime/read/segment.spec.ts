import { hash } from 'node:crypto';
import { gunzipSync } from 'node:zlib';
import { CHAIN_START } from '@tidemark/op-store';
import { anOp } from '@tidemark/op-store/testing';
import * as fc from 'fast-check';
import { fileOf, folderOf, lineOf, opIn, SegmentDraft } from './segment.ts';

test('LIF-1: any op comes back from its line', async () => {
  const text = fc.string({
    unit: fc.constantFrom('"', '\\', '\n', '\0', ':', ',', '}', '😀', 'null', 'task', ',"domain"'),
  });
  const whole = fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n);
  const extra = fc.dictionary(text, text).map((members) => JSON.stringify(members));
  const fields = fc.record({
    opId: text,
    domain: text,
    opType: text,
    value: fc.option(text),
    wallClock: text,
    site: whole,
    extra,
  });
  await fc.assert(
    fc.property(fc.record({ seq: whole, op: fields.map(anOp) }), (one) => void expect(opIn(lineOf(one))).toEqual(one)),
  );
});

test('a file has the documented name, lines and chain', async () => {
  const line = lineOf({ seq: 3n, op: anOp() });
  const draft = new SegmentDraft(0n, CHAIN_START);
  draft.add(3n, line);
  const { segment, file } = await draft.pack('0.events');
  const chain = hash('sha256', Buffer.concat([Buffer.alloc(32), Buffer.from(line)]));
  const first = {
    format: 1,
    stream: '0.events',
    after: 0,
    last: 3,
    ops: 1,
    burned: [[1, 2]],
    prev: CHAIN_START,
    chain,
  };
  expect(String(gunzipSync(file))).toBe(`${JSON.stringify(first)}\n${line}\n`);
  expect(fileOf('0.events', segment)).toMatch(
    new RegExp(`^0.events-\\w{16}/0{18}1-0{18}3-${chain.slice(0, 16)}.ndjson.gz$`),
  );
});

test('every stream has a folder of its own, within the archive', () => {
  const folders = ['..', '../a', 'a/b', 'a_b', 'A_B', '😀'.repeat(999)].map(folderOf);
  for (const folder of folders) expect(folder).toMatch(/^\w[\w.-]{17,80}$/);
  expect(new Set(folders.map((folder) => folder.toLowerCase())).size).toBe(folders.length);
});
