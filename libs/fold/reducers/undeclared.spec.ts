import { anOp } from '@tidemark/op-store/testing';
import type { Op } from '@tidemark/wire';
import { findDocument } from '../read/documents.ts';
import { Rig, anEvent, settle } from '../testing/rig.ts';
import { compileDeclaration } from './compile.ts';
import { eventReducer } from './event-reducer.ts';
import { type Reducer, Reducers } from './reducer.ts';
import { withBuiltIn } from './undeclared.ts';

const S = '0.home';

const aSet = (id: string, field: string, value: string | null, lamport: number, more: Partial<Op> = {}): Op =>
  anOp({
    opId: `${id}.${field}.${lamport}`,
    domain: 'todo',
    targetKind: 'item',
    targetId: id,
    field,
    opType: 'set',
    value,
    lamport: BigInt(lamport),
    ...more,
  });

async function fieldsOf(rig: Rig, id: string, kind = 'item'): Promise<unknown> {
  const found = await findDocument(rig.views, S, kind, id);
  return found && JSON.parse(found.text).fields;
}

async function folded(rig: Rig, reducers: readonly Reducer[], ...ops: Op[]) {
  if (ops.length > 0) await rig.append(S, ...ops);
  await rig.announce(S);
  const worker = rig.worker({ reducers, sweepMs: 60_000 });
  await settle(worker);
  return worker;
}

describe('a domain that nobody declared', () => {
  it('FLD-1: gives documents whose fields hold the last write of each', async () => {
    const rig = new Rig();
    const ops = [
      aSet('flour', 'title', '"Order 2 kg"', 3),
      aSet('flour', 'title', '"Order 1 kg"', 2),
      aSet('flour', 'done', 'false', 1),
      aSet('flour', 'shelf', '{"row": 7}', 1, { domain: 'another' }),
    ];
    await folded(rig, withBuiltIn([]), ...ops);
    expect(await fieldsOf(rig, 'flour')).toEqual({ title: 'Order 2 kg', done: false, shelf: { row: 7 } });
  });

  it.each([
    ['Order 2 kg', 'Order 2 kg'],
    ['"12"', '12'],
    ['12', 12],
    ['[1, "a"]', [1, 'a']],
    ['{"cut":', '{"cut":'],
    ['', ''],
    [null, null],
  ])('FLD-1: reads the value %j as JSON, and other text as a string', async (value, expected) => {
    const rig = new Rig();
    await folded(rig, withBuiltIn([]), aSet('a', 'title', value, 1));
    expect(await fieldsOf(rig, 'a')).toEqual({ title: expected });
  });

  it('FLD-1: is deleted by a `delete`, in any order, until somebody writes to it again', async () => {
    const rig = new Rig();
    const remove = (id: string, lamport: number) => aSet(id, '', null, lamport, { opType: 'delete' });
    await folded(rig, withBuiltIn([]), remove('a', 5), aSet('a', 'title', '"x"', 4), aSet('b', 'title', '"x"', 1));
    expect([await fieldsOf(rig, 'a'), await fieldsOf(rig, 'b')]).toEqual([null, { title: 'x' }]);
    await folded(rig, withBuiltIn([]), aSet('a', 'done', 'true', 6), remove('b', 2));
    expect([await fieldsOf(rig, 'a'), await fieldsOf(rig, 'b')]).toEqual([{ done: true }, null]);
  });

  it.each([
    ['another op type', { opType: 'increment' }],
    ['no kind', { targetKind: '' }],
    ['no id', { targetId: '' }],
  ])('is counted as not folded where an op has %s', async (_, fields) => {
    const rig = new Rig();
    const worker = await folded(rig, withBuiltIn([]), aSet('a', 'title', '1', 1, fields));
    expect(worker.status().notFolded).toEqual([{ stream: S, domain: 'todo', ops: 1, hasReducer: false }]);
  });

  it.each([
    ['kind', { targetKind: 'é'.repeat(513) }],
    ['id', { targetId: 'é'.repeat(513) }],
    ['field', { field: 'é'.repeat(513) }],
  ])('FLD-6: has its op parked where no path could hold the %s', async (_, fields) => {
    const reduced = new Reducers(withBuiltIn([])).reduce({ seq: 1n, op: aSet('a', 'title', '1', 1, fields) });
    expect(reduced).toEqual({ kind: 'refused', reason: expect.stringContaining('too long') });
  });

  it('does not write documents of a kind that another domain declares', async () => {
    const { reducers } = compileDeclaration(
      { version: 1, domains: { task: { revision: 0, documents: { item: {}, 'my-*': {} }, ops: [] } } },
      'r.json',
    );
    const all = new Reducers(withBuiltIn(reducers));
    const kindOf = (targetKind: string) => all.reduce({ seq: 1n, op: aSet('a', 'b', '1', 1, { targetKind }) }).kind;
    expect(['item', 'my-list', 'items', 'my', 'it*'].map(kindOf)).toEqual([
      ...['not_folded', 'not_folded', 'folded', 'folded', 'folded'],
    ]);
  });

  it('is left alone where a file declares the domain *', async () => {
    const { reducers } = compileDeclaration(
      { version: 1, domains: { '*': { revision: 0, documents: {}, ops: [] } } },
      'r.json',
    );
    const all = withBuiltIn(reducers);
    expect(all.map(({ domain }) => domain)).toEqual(['event', '*']);
    expect(new Reducers(all).reduce({ seq: 1n, op: aSet('a', 'b', '1', 1) }).kind).toBe('not_folded');
  });
});

test('FLD-7: a view from before has its documents after a rebuild beside it', async () => {
  const rig = new Rig();
  const before = await folded(rig, [eventReducer], anEvent('e', 1), aSet('flour', 'title', '"Order"', 2));
  expect([await fieldsOf(rig, 'flour'), (await rig.views.mark(S))?.epoch]).toEqual([null, 1]);
  const worker = await folded(rig, withBuiltIn([]));
  while ((await rig.views.mark(S))?.epoch === 1) {
    expect(await fieldsOf(rig, 'e', 'events')).toEqual({ body: { v: 1 } });
    await worker.tick();
  }
  expect([await fieldsOf(rig, 'flour'), await fieldsOf(rig, 'e', 'events')]).toEqual([
    { title: 'Order' },
    { body: { v: 1 } },
  ]);
  // The worker of before leaves the new view as it is.
  await rig.append(S, anEvent('later', 3));
  await rig.announce(S);
  for (let tick = 0; tick < 3; tick++) await before.tick();
  expect(await fieldsOf(rig, 'later', 'events')).toBeNull();
  expect(before.status().mismatches).toEqual([expect.stringContaining('does not have (* 0)')]);
});

test('FLD-7, FLD-8: a view from before follows the log as before while its rebuild runs, however slow that is', async () => {
  const rig = new Rig();
  await folded(rig, [eventReducer], ...Array.from({ length: 40 }, (_, n) => anEvent(`e${n}`, n + 1)));
  const apply = rig.views.apply.bind(rig.views);
  rig.views.apply = (...call) => (rig.time.advance(1000), apply(...call));
  await rig.append(S, anEvent('new', 41), aSet('flour', 'title', '"Order"', 42));
  await rig.announce(S);
  const worker = rig.worker({ reducers: withBuiltIn([]), pageOpsMax: 2 });
  await worker.tick();
  expect(await rig.views.mark(S)).toMatchObject({ epoch: 1, watermark: { foldedThrough: 42n } });
  expect(await rig.views.build(S)).toMatchObject({ watermark: { foldedThrough: 2n } });
  expect([await fieldsOf(rig, 'new', 'events'), await fieldsOf(rig, 'flour')]).toEqual([{ body: { v: 41 } }, null]);
  // The log never rests, and the build still catches up.
  for (let n = 43; n < 100; n++) {
    await rig.append(S, anEvent(`e${n}`, n));
    await rig.announce(S);
    await worker.tick();
  }
  expect(await rig.views.mark(S)).toMatchObject({ epoch: 2, watermark: { foldedThrough: 99n } });
  expect(await fieldsOf(rig, 'flour')).toEqual({ title: 'Order' });
});
