import { READS_REFUSED } from '@tidemark/kernel';
import { MemoryViews } from '@tidemark/views/testing';
import { writeLayout } from '@tidemark/op-store/testing';
import { ChangePages } from '../changes/pages.ts';
import { wrongDocuments } from '../operator/verify-view.ts';
import type { Projection } from '../projections/projection.ts';
import { Projections } from '../projections/projections.ts';
import { findDocument, findDocuments, listKinds } from '../read/documents.ts';
import { readDocumentPart } from '../read/document-parts.ts';
import { withBuiltIn } from '../reducers/undeclared.ts';
import { ACCOUNT, LENGTH, ProjectionRig, STREAM } from '../testing/projections.ts';
import { anEvent } from '../testing/rig.ts';
import { moveViews } from '../move/move-views.ts';
import { ReducedRules } from '../move/cell-rules.ts';

const MODULE = { projections: [ACCOUNT, LENGTH] };
const LOADED = { reducers: withBuiltIn([]), projections: new Projections(MODULE.projections, ['a']) };
const refused = (pattern: string) => expect.stringMatching(new RegExp(`^conflict: .*${pattern}`));

async function folded(entries: string) {
  const rig = new ProjectionRig();
  const deployed = rig.deploy(MODULE);
  await rig.post(entries);
  await deployed.rest();
  return { rig, ...deployed };
}

describe('states', () => {
  test('PRJ-1: have each event once and in order, beside totals and records', async () => {
    const { rig, read, list } = await folded('a1 b1 a2 c1 a3 c');
    expect([await read('account', 'a'), await read('account', 'c')]).toEqual(['123', null]);
    expect([await read('length', '1'), await read('length', '2'), await read('length', '3')]).toEqual([1, null, 1]);
    expect(await list('account')).toEqual({ ids: ['a', 'b'], next: null });
    expect(await rig.countedEvents()).toBe(6);
    expect(await listKinds(rig.views, STREAM)).toEqual({ kinds: ['account', 'all', 'events', 'length'] });
  });

  test('are named to the reader of a misspelt kind', async () => {
    const { rig, worker } = await folded('a1');
    const { warning } = await findDocuments(rig.views, STREAM, 'acount', null, 1, [], worker.notices);
    expect(warning).toMatch(/its totals are all; its projections are account, length$/);
  });

  test('do not depend on the cache, and come back after a deletion', async () => {
    const rig = new ProjectionRig();
    const { rest, read } = rig.deploy(MODULE, 'a', { groupBytesMax: 1 });
    await rig.post('a1 b1 a a2 b2 a3 b');
    await rest();
    expect([await read('account', 'a'), await read('account', 'b'), await read('length', '2')]).toEqual([
      '23',
      null,
      1,
    ]);
  });

  test('wait below a hole', async () => {
    const rig = new ProjectionRig();
    const { worker, rest, read } = rig.deploy(MODULE);
    rig.opStore.holdsHoles = true;
    rig.opStore.unshown.set(STREAM, new Set([2n]));
    await rig.post('a1 a2 a3');
    for (let tick = 0; tick < 5; tick++) await worker.tick();
    expect(await read('account', 'a')).toBe('1');
    rig.opStore.unshown.clear();
    await rest();
    expect(await read('account', 'a')).toBe('123');
  });

  test('are refused and rebuilt after a late op', async () => {
    const rig = new ProjectionRig();
    rig.setFile(STREAM, { totals: [] });
    const { worker, read } = rig.deploy(MODULE, 'a', { legacyGraceMs: 100 });
    rig.opStore.holdsHoles = true;
    rig.opStore.unshown.set(STREAM, new Set([2n]));
    await rig.post('a1 a2 a3');
    while ((await rig.foldedThrough(STREAM)) < 3n) await worker.tick();
    rig.opStore.unshown.clear();
    rig.changes.announce(STREAM, 2n);
    while (!(await rig.views.mark(STREAM))!.notes?.needsRebuild) await worker.tick();
    expect(await read('account', 'a')).toMatch(/^deadline: /);
    while ((await rig.views.mark(STREAM))!.epoch === 1) await worker.tick();
    expect(await read('account', 'a')).toBe('123');
  });

  test('lose a voided event, also in a table without totals', async () => {
    const rig = new ProjectionRig();
    rig.setFile(STREAM, { totals: [] });
    const { rest, read } = rig.deploy(MODULE);
    const event = (add: string, nth: number) =>
      anEvent(`e${nth}`, nth, { value: JSON.stringify({ account: 'a', add }), wallClock: '2026-01-01T00:00:00Z' });
    await rig.append(STREAM, ...['1', '!', '3'].map(event));
    await rig.announce(STREAM);
    await rest();
    expect(await read('account', 'a')).toEqual(refused('void the event'));
    const entry = { where: '{"add":"!"}', arrivedFrom: null, arrivedTo: '2027-01-01T00:00:00.000Z' };
    rig.setFile(STREAM, { totals: [], revision: 2, void: [entry] });
    await rest();
    expect([await read('account', 'a'), await read('length', '2')]).toEqual(['13', 1]);
  });

  test('begin empty after an erasure', async () => {
    const { rig, operator, rest, read } = await folded('a1 b! a2');
    await rig.opStore.erase(STREAM);
    await operator.erase(STREAM, 3n);
    await rig.post('a3');
    await rest();
    expect([await read('account', 'a'), await read('account', 'b'), await read('length', '1')]).toEqual(['3', null, 1]);
  });

  test('lose an event that a restore has lost, and are refused until then', async () => {
    const { rig: lost } = await folded('a1 a2 a3');
    const rig = new ProjectionRig();
    await rig.post('a1 a2');
    rig.opStore.givenHeads.set(STREAM, 1000n);
    rig.opStore.burnedThrough = async () => 1000n;
    const jumps = async (_: string, after: bigint) => (after < 1000n ? [[3n, 1000n] as const] : []);
    const { views } = lost;
    const worker = rig.deploy(MODULE, 'a', { views, timelines: { base: 1000n, async refresh() {}, jumps } }).worker;
    const read = () =>
      findDocument(views, STREAM, 'account', 'a', worker.notices).then(
        (found) => JSON.parse(found!.text).fields.body,
        ({ code }) => code,
      );
    const seen = new Set([await read()]);
    worker.sweepNow();
    for (let tick = 0; tick < 20; tick++) seen.add(await worker.tick().then(read));
    expect([...seen]).toEqual(['deadline', '12']);
  });

  test('go on in another store after a move, with their deletions and failures', async () => {
    const { rig } = await folded('a1 b1 b c!');
    const target = new ProjectionRig();
    await target.append(STREAM, ...rig.opLog.streams.get(STREAM)!.ops.map(({ op }) => op));
    await moveViews({ source: rig.views, target: target.views, rules: new ReducedRules(rig.opStore, LOADED.reducers) });
    const event = (account: string) => anEvent(`later-${account}`, 9, { value: JSON.stringify({ account, add: '2' }) });
    await target.append(STREAM, event('a'), event('c'));
    await target.announce(STREAM);
    const { rest, read } = target.deploy(MODULE);
    await rest();
    expect([await read('account', 'a'), await read('account', 'b')]).toEqual(['12', null]);
    expect([await read('account', 'c'), target.epochs]).toEqual([refused('"e4"'), []]);
  });

  test('of pushed ops get the op, which then needs no reducer and cannot overwrite them', async () => {
    const balance: Projection<number, number> = {
      kind: 'balance',
      domain: 'wallet',
      revision: 0,
      key: ({ op }) => (op.opType === 'pay' ? [op.targetId, op.field] : null),
      fold: (state, { op, data }, key) => (state ?? 0) + (key === op.field ? data : -data),
    };
    const rig = new ProjectionRig();
    const { worker, rest, read } = rig.deploy({ projections: [balance] });
    const pay = { domain: 'wallet', targetKind: 'balance', targetId: 'ann', field: 'bo', opType: 'pay', value: '5' };
    const overwrite = { ...pay, opType: 'set', field: 'body' };
    await rig.append('bank', anEvent('1', 1, pay), anEvent('2', 2, pay), anEvent('3', 99, overwrite));
    await rig.announce('bank');
    await rest();
    expect([await read('balance', 'ann', 'bank'), await read('balance', 'bo', 'bank')]).toEqual([-10, 10]);
    expect(worker.status().notFolded).toEqual([]);
  });

  test('are compared with the log, also while they are ahead of the watermark', async () => {
    const { rig, rest } = await folded('a1 b1 c1 d!');
    const before = (await rig.views.mark(STREAM))!;
    await rig.post('a2 b c!');
    await rest();
    const { version, notes } = (await rig.views.mark(STREAM))!;
    await rig.views.saveMark(STREAM, 1, before.watermark, version, before.revisions, notes);
    const options = { ...rig, ...LOADED, clock: rig.time, folded: async () => {} };
    const verify = async () =>
      (await wrongDocuments({ ...options, scratch: new MemoryViews() }, STREAM)).map(({ name }) => name);
    expect(await verify()).toEqual([]);
    const cell = { effect: 'register', kind: 'account', field: 'body', shape: 'register', member: '' } as const;
    const forged = (id: string, seq: bigint) =>
      ({ ...cell, id, value: '"9"', rule: 'higher', version: { rank: 1n, lamport: seq, site: 0n, seq } }) as const;
    await rig.views.apply(STREAM, 1, [forged('a', 5n), forged('x', 2n), forged('y', 99n)]);
    expect(await verify()).toEqual(['["account","a"]', '["account","x"]', '["account","y"]']);
    const edited = { ...options, projections: new Projections(MODULE.projections, ['b']), scratch: new MemoryViews() };
    await expect(wrongDocuments(edited, STREAM)).rejects.toThrow('are not those of FOLD_REDUCERS');
  });
});

describe('reads are refused', () => {
  test('PRJ-2: until the file of the table states "ordered", while the fold goes on', async () => {
    const { rig, read } = await folded('a1');
    rig.setFile(STREAM, { ordered: undefined });
    for (const kind of ['account', 'length'])
      expect(await read(kind, '1')).toEqual(refused('run tidemark table ordered events on'));
    rig.setFile(STREAM, { ordered: false });
    expect(await read('account', 'a')).toBe('1');
  });

  test('PRJ-2: of a split table, and of each partition', async () => {
    const { rig } = await folded('a1');
    const [partition] = await writeLayout(rig.opStore, STREAM, 2);
    const { worker, rest, read } = rig.deploy(MODULE);
    await rig.post('a2', partition);
    await rest();
    expect(worker.status().mismatches).toEqual([expect.stringContaining('"0.events" is split')]);
    const cause = refused('no common order');
    expect([await read('account', 'a'), await read('length', '1', partition)]).toEqual([cause, cause]);
  });

  test('PRJ-2: after a void that cannot be applied, until it is undone', async () => {
    const { rig, worker, rest, read } = await folded('a1');
    await rig.opStore.erase(STREAM);
    const entry = { where: '{"add":"1"}', arrivedFrom: null, arrivedTo: '2027-01-01T00:00:00.000Z' };
    rig.setFile(STREAM, { revision: 2, void: [entry] });
    await rest();
    expect(await read('account', 'a')).toEqual(refused('"void" list: .* undo the change'));
    expect(worker.notices.warnings()).toContainEqual(expect.stringMatching(`^${READS_REFUSED}.* undo the change`));
    rig.setFile(STREAM, { revision: 3 });
    await rest();
    expect([await read('account', 'a'), worker.notices.warnings()]).toEqual(['1', []]);
  });

  test('PRJ-2: if ops were deleted before the projection began', async () => {
    const rig = new ProjectionRig();
    await rig.post('a1 a2');
    await rig.opStore.erase(STREAM);
    const { rest, read } = rig.deploy(MODULE);
    await rig.post('a3');
    await rest();
    expect(await read('account', 'a')).toEqual(refused('deleted before they were folded'));
  });
});

describe('PRJ-3: a key whose fold has failed', () => {
  const FAILURE = { key: 'c', event: 'e4', seq: 4, reason: expect.stringMatching(/^RangeError: no such entry at /) };

  test('is refused with its event, seq and frame, and the others go on', async () => {
    const { rig, worker, rest, read } = await folded('a1 b1 c1 c! d1');
    await rig.post('c2 d2');
    await rest();
    await rig.post('c3');
    await rig.deploy(MODULE).rest();
    const cause = String.raw`key "c" .* event "e4" \(seq 4\): RangeError: no such entry at projections.ts:\d+:\d+`;
    expect([await read('account', 'c'), await read('account', 'd')]).toEqual([refused(cause), '12']);
    await expect(readDocumentPart(rig.views, STREAM, 'account', 'c', null, worker.notices)).rejects.toThrow('"e4"');
    expect(await read('(failed) account', 'c')).toMatchObject({ event: 'e4', state: '1' });
    expect(await read('length', '1')).toEqual(refused('any key .* the key "c" of account has failed'));
    expect(await rig.views.document(STREAM, 'account', 'c')).toBeNull();
    expect(worker.status().failed.map(({ kind }) => kind)).toEqual(['account', 'length']);
    expect(JSON.stringify(rig.logged)).toMatch(/^(?!.*no such entry).*a projection failed/);
    expect(await rig.countedEvents()).toBe(8);
  });

  test('names an erasure and a new import as its cure once ops were deleted', async () => {
    const { rig, read } = await folded('a1 c1 c!');
    await rig.opStore.erase(STREAM);
    expect(await read('account', 'c')).toEqual(refused('no rebuild can end that: .* run tidemark erase, and import'));
    const corrected = rig.deploy(
      { projections: [{ ...ACCOUNT, fold: (state: string | null) => `${state ?? ''}+` }, LENGTH] },
      'b',
    );
    await corrected.operator.erase(STREAM, 3n);
    await rig.post('a1 c1 c!');
    await corrected.rest();
    expect([await corrected.read('account', 'c'), await corrected.read('length', '2')]).toEqual(['++', 1]);
    expect(corrected.worker.status()).toMatchObject({ failed: [], mismatches: [] });
  });

  test('ends a list, unless the reader skips it or has another prefix', async () => {
    const { list } = await folded('a1 b1 c1 c! d1');
    expect(await list('account')).toEqual({ ids: ['a', 'b'], next: 'b' });
    expect(await list('account', { after: 'b' })).toEqual(refused('key "c"'));
    expect(await list('account', { prefix: 'c' })).toEqual(refused('key "c"'));
    expect(await list('account', { prefix: 'd' })).toEqual({ ids: ['d'], next: null });
    expect(await list('account', { skip: true })).toEqual({ ids: ['a', 'b', 'd'], next: null, failed: [FAILURE] });
  });

  test('ends the changes of a subscriber, unless that skips it', async () => {
    const { rig, worker, rest } = await folded('a1');
    const pages = new ChangePages({ ...rig, ...LOADED, sleeper: rig.time, gate: worker.notices.gate });
    const read = async (since: string | null, topic = {}) => {
      const bounds = { documentsMax: 100, bytesMax: 1e6 };
      const { bytes } = await pages.read({ stream: STREAM, kind: 'account', prefix: '', ...topic }, since, bounds);
      const page = JSON.parse(bytes.toString());
      return { ...page, documents: page.documents.map(({ id }: { id: string }) => id) };
    };
    const snapshot = await read(null);
    await rig.post('b1 a c! d1');
    await rest();
    const before = await read(snapshot.next);
    expect(before).toMatchObject({ documents: ['b'], removed: ['a'], folded_through: 3 });
    await expect(read(before.next)).rejects.toThrow('key "c"');
    expect(await read(before.next, { skipsFailed: true })).toMatchObject({ documents: ['d'], failed: [FAILURE] });
    await expect(read((await read(null)).next)).rejects.toThrow('key "c"');
    expect(await read(null, { prefix: 'd' })).toMatchObject({ documents: ['d'], complete: true });
    await expect(read(null, { kind: 'length' })).rejects.toThrow('poll its list');
    await expect(read(null, { kind: '(failed) account' })).rejects.toThrow('poll their list');
  });

  test('may be any key if `key` has failed', async () => {
    const { read, list } = await folded('a1  a2');
    const cause = refused(String.raw`any key .* "e2" \(seq 2\): key returned undefined.* all the same`);
    expect([await read('account', 'a'), await list('account', { prefix: 'z' })]).toEqual([cause, cause]);
    expect(await list('account', { skip: true })).toMatchObject({ ids: ['a'], failed: [{ key: null, seq: 2 }] });
  });
});
