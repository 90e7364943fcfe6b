import { Fault } from '@tidemark/kernel';
import { SeededRandom } from '@tidemark/kernel/testing';
import type { Views } from '@tidemark/views';
import { MemoryViews } from '@tidemark/views/testing';
import { ReducedRules } from '../move/cell-rules.ts';
import { moveViews } from '../move/move-views.ts';
import { repairView, wrongDocuments } from '../operator/verify-view.ts';
import { checkedReducers } from '../module/load.ts';
import { withBuiltIn } from '../reducers/undeclared.ts';
import { EMITTED, EmitRig, LETTERS, SILENT, disturbedBy, emitting, voidOf } from '../testing/emit.ts';
import { ACCOUNT, type Entry, STREAM } from '../testing/projections.ts';
import { anEvent } from '../testing/rig.ts';
import { aTotal, replacing } from '../testing/totals.ts';

/** It takes `!` like any other entry. */
const TOLERANT = { fold: (state: string | null, { data }: { data: { add?: string } }) => (state ?? '') + data.add };
const typo = (): never => {
  throw new TypeError('a typo');
};

describe('PRJ-5: while the code stays the same', () => {
  test('a record becomes an event of the table KIND_emitted, with a document', async () => {
    const rig = await EmitRig.running('a1 ax b2 a3 b');
    expect(rig.told()).toBe('a1 b2 a1x3');
    const { op } = rig.opLog.streams.get(EMITTED)!.ops[1]!;
    expect(op).toMatchObject({
      opId: '0f8fb36897e16053d77ae1be0caa8fc7',
      extra: '{"cause":{"stream":"0.events","seq":3,"erased_through":0}}',
    });
    await rig.announce(EMITTED);
    await rig.run();
    expect(await rig.living.get('old')!.read('account_emitted', op.opId, EMITTED)).toEqual({ told: 'b2' });
  });

  test('a file that says "emitted" turns those documents off, and the records go on', async () => {
    const rig = await EmitRig.running('a1');
    await rig.announce(EMITTED);
    await rig.run();
    const rules = { table: 'account_emitted', revision: 1, indexed: [], totals: [] };
    rig.tables.put(EMITTED, { ...rules, documents: false, emitted: true });
    expect(await rig.send('a2')).toBe('a1 a12');
    await rig.announce(EMITTED);
    await rig.run();
    const { documents } = await rig.views.documents(EMITTED, 'account_emitted', null, 10);
    expect([await rig.foldedThrough(EMITTED), documents]).toEqual([2n, []]);
  });

  test('each record is stored once and in the order of its key, through races, faults and rebuilds', async () => {
    for (let seed = 1; seed <= 40; seed++) {
      const random = new SeededRandom(seed);
      const upTo = (n: number): number => Math.floor(random.fraction() * n);
      const rig = new EmitRig();
      let isCalm = false;
      const disturb = async (): Promise<void> => {
        for (let turns = upTo(10) === 0 ? upTo(2000) : upTo(5); turns > 0; turns--) await Promise.resolve();
        if (!isCalm && upTo(25) === 0) throw new Fault('unavailable', 'lost');
      };
      const shaky = disturbedBy(disturb);
      const { opStore, views: store } = rig;
      const log = replacing(opStore, { append: shaky(opStore.append.bind(opStore)) });
      const views = replacing(store, {
        apply: shaky(store.apply.bind(store)),
        registers: shaky(store.registers.bind(store)),
        saveMark: shaky(store.saveMark.bind(store)),
      });
      const options = { views, openEmitLog: async () => log, ...(seed % 3 === 0 && { groupBytesMax: 300 }) };
      const workers = ['x', 'y', 'z'].map((workerId) => rig.start(workerId, emitting(), 'a', options));
      const states = new Map<string, string>();
      const expected: string[] = [];
      const work = async (nth: number): Promise<void> => {
        for (let tick = 0; tick < 25; tick++) await workers[nth]!.worker.tick();
      };
      const post = async (): Promise<void> => {
        for (let sent = 0; sent < 40; sent++) {
          const [key, add] = ['abc'[upTo(3)]!, '12xy'[upTo(4)]!];
          states.set(key, (states.get(key) ?? '') + add);
          if (/\d/.test(add)) expected.push(key + states.get(key));
          await rig.post(key + add);
          if (upTo(15) === 0) rig.setFile(STREAM, { revision: 2 + sent, totals: [aTotal(`t${sent}`)] });
          await disturb().catch(() => {});
        }
      };
      await Promise.all([post(), work(0), work(1), work(2)]);
      isCalm = true;
      await rig.run();
      const byKey = (records: string[]) => records.toSorted((a, b) => a.charCodeAt(0) - b.charCodeAt(0));
      expect({ seed, told: byKey(rig.told().split(' ')) }).toEqual({ seed, told: byKey(expected) });
    }
  }, 60_000);
});

describe('PRJ-5: no rebuild repeats history', () => {
  test('after a change of code and its rollback, and events of the restart are told', async () => {
    const rig = await EmitRig.running('a1 ax bx');
    await rig.restart(emitting('', LETTERS), 'b', 'ay b2');
    expect(rig.told()).toBe('a1 a1xy+ bx2+');
    await rig.restart(emitting(), 'a', 'a3');
    expect([rig.told(), await rig.epochsOf()]).toEqual(['a1 a1xy+ bx2+ a1xy3', [3, undefined]]);
  });

  test('in a rolling update, where the new code emits only what the old workers have left', async () => {
    const rig = await EmitRig.running('a1 ax');
    const { worker } = rig.start('new', emitting('', LETTERS), 'b');
    expect(await rig.send('ay a2')).toBe('a1 a1xy2');
    expect(await worker.succession.findHold()).toBeNull();
    // The old worker stalls, and the build passes it.
    rig.living.delete('old');
    expect(await rig.send('az a3')).toBe('a1 a1xy2');
    await rig.stop('old');
    await rig.run();
    expect([rig.told(), await rig.epochsOf()]).toEqual(['a1 a1xy2 a1xy2z+ a1xy2z3+', [2, undefined]]);
  });

  test('nor does a rollout emit that is cancelled', async () => {
    const rig = await EmitRig.running('a1 b!');
    const old = rig.living.get('old')!;
    rig.living.delete('old');
    rig.start('new', emitting('', { ...LETTERS, ...TOLERANT }), 'b');
    expect(await rig.send('ax a2')).toBe('a1');
    await rig.stop('new');
    rig.living.set('old', old);
    await rig.run();
    expect([rig.told(), await rig.epochsOf()]).toEqual(['a1 a1x2', [1, undefined]]);
  });

  test('after a void that would give old events a record', async () => {
    const module = emitting('', { emit: ({ data }) => (data.after === 'y' ? { told: data.key } : null) });
    const rig = await EmitRig.running('ax ay az bx', module);
    rig.setFile(STREAM, { revision: 2, void: [voidOf('x')] });
    await rig.run();
    expect([await rig.living.get('old')!.read('account', 'a'), await rig.send('by')]).toEqual(['yz', 'b']);
  });

  test('after a move, a verification or a repair', async () => {
    const rig = await EmitRig.running('a1 a2', SILENT);
    await rig.restart(emitting(), 'b', 'a3');
    await rig.stop('b');
    await rig.post('a4');
    const { reducers: own, projections } = checkedReducers(emitting(), 'module.ts', ['b']);
    const reducers = withBuiltIn(own);
    const parts = { opStore: rig.opStore, views: rig.views, reducers, projections, clock: rig.time };
    expect(await wrongDocuments({ ...parts, scratch: new MemoryViews(), async folded() {} }, STREAM)).toEqual([]);
    await repairView(parts, STREAM);
    const views = new MemoryViews();
    await moveViews({ source: rig.views, target: views, rules: new ReducedRules(rig.opStore, reducers) });
    expect(rig.told()).toBe('a123');
    rig.start('moved', emitting(), 'b', { views });
    expect(await rig.send('a5')).toBe('a123 a1234 a12345');
  });

  test.each([
    ['gains emit', SILENT],
    ['is new', { projections: [{ ...ACCOUNT, kind: 'other' }] }],
    ['is the first of its table', { projections: [] }],
  ])('a projection that %s begins at the present, also if its build takes long', async (_, before) => {
    const rig = await EmitRig.running(`${'cx c1 '.repeat(20)}a1 b!`, before);
    await rig.stop('old');
    await rig.start('new', emitting('', TOLERANT), 'b').worker.tick();
    expect(await rig.send('a2 b3')).toBe('a12 b!3');
  });

  test('empty views emit from the cause of the newest record', async () => {
    const rig = await EmitRig.running('a1 b1', SILENT);
    await rig.restart(emitting(), 'b', 'a2');
    await rig.stop('b');
    await rig.post('b2');
    rig.start('second', emitting(), 'b', { views: new MemoryViews() });
    await rig.run();
    expect(rig.told()).toBe('a12 b12');
  });

  test('after a restore, resent events emit again under their op ids, from the right states', async () => {
    const lost = await EmitRig.running('a1 a2 a3');
    const rig = new EmitRig();
    const [events, records] = [STREAM, EMITTED].map((stream) => lost.opLog.streams.get(stream)!.ops);
    await rig.append(STREAM, events![0]!.op);
    await rig.append(EMITTED, records![0]!.op);
    rig.opStore.givenHeads.set(STREAM, 1000n);
    await rig.append(STREAM, events![1]!.op, events![2]!.op);
    await rig.announce(STREAM);
    const jumps = async (_: string, after: bigint) => (after < 1000n ? [[2n, 1000n] as const] : []);
    rig.start('new', emitting(), 'a', { views: lost.views, timelines: { base: 1000n, async refresh() {}, jumps } });
    await rig.run();
    const idsIn = ({ opLog }: EmitRig) => opLog.streams.get(EMITTED)!.ops.map(({ op }) => op.opId);
    expect([rig.told(), idsIn(rig)]).toEqual(['a1 a12 a123', idsIn(lost)]);
  });
});

describe('PRJ-5: views that are kept through a restore emit the records that the log has lost', () => {
  /** Restores the log to so many events and records, and starts a worker with the same code. */
  async function restore(rig: EmitRig, events: number, records: number, module = emitting(), digest = 'a') {
    for (const workerId of rig.living.keys()) await rig.stop(workerId);
    const timelines = rig.restore({ [STREAM]: events, [EMITTED]: records });
    await rig.announce(STREAM);
    const deployed = rig.start('restored', module, digest, { timelines });
    await rig.run();
    return deployed;
  }

  test.each([
    ['with later events', 3, 1, 'a1 b2 a13'],
    ['although it has lost no event', 4, 1, 'a1 b2 a13 a134'],
    ['if it has lost them all', 4, 0, 'a1 b2 a13 a134'],
  ])('%s', async (_, events, records, told) => {
    const rig = await EmitRig.running('a1 b2 a3 a4');
    const { read } = await restore(rig, events, records);
    expect([rig.told(), await read('account', 'b')]).toEqual([told, '2']);
  });

  test('before those of events that the views had not reached', async () => {
    const rig = await EmitRig.running('a1 a2');
    await rig.post('a3');
    await restore(rig, 3, 1);
    expect(rig.told()).toBe('a1 a12 a123');
  });

  test('also after a rebuild for another total', async () => {
    const rig = await EmitRig.running('a1 a2');
    rig.setFile(STREAM, { revision: 2, totals: [aTotal('other')] });
    await rig.run();
    await restore(rig, 2, 0);
    expect(rig.told()).toBe('a1 a12');
  });

  test('also if another total comes with the restore', async () => {
    const rig = await EmitRig.running('a1 a2');
    rig.setFile(STREAM, { revision: 2, totals: [aTotal('other')] });
    await restore(rig, 2, 0);
    expect(rig.told()).toBe('a1 a12');
  });

  test('also if a rebuild had passed their events already', async () => {
    const rig = await EmitRig.running(`a1 a2 ${'bx '.repeat(100).trim()}`);
    rig.setFile(STREAM, { revision: 2, totals: [aTotal('other')] });
    while (!(await rig.views.build(STREAM))?.watermark.foldedThrough) await rig.living.get('old')!.worker.tick();
    await restore(rig, 102, 0);
    expect(rig.told()).toBe('a1 a12');
  });

  test('in their order, also while a large view is searched for lost ops', async () => {
    const rig = await EmitRig.running('a1 a2');
    await rig.stop('old');
    await rig.post('a3');
    const searchRows: typeof rig.views.searchRows = async (_stream, _epoch, _seqs, after) => {
      await rig.time.advance(10_000);
      return after === null ? { kind: 'more', next: 'a' } : { kind: 'none' };
    };
    const options = { timelines: rig.restore({ [EMITTED]: 1 }), views: replacing(rig.views, { searchRows }) };
    rig.start('restored', emitting(), 'a', options);
    await rig.run();
    expect(rig.told()).toBe('a1 a12 a123');
  });

  test('also if the worker appends a record before it has heard of the restore', async () => {
    const rig = await EmitRig.running('a1 a2');
    await rig.stop('old');
    await rig.post('b3');
    const known = rig.restore({ [EMITTED]: 1 });
    rig.opStore.givenHeads.delete(STREAM);
    const timelines = { ...known, base: 0n, refresh: async () => void (timelines.base = known.base) };
    const { worker } = rig.start('restored', emitting(), 'a', { timelines });
    await rig.run();
    rig.opStore.givenHeads.set(STREAM, known.base);
    worker.sweepNow();
    await rig.run();
    expect(rig.told()).toBe('a1 b3 a12');
  });

  test('also if an operator tries to repair the view before any worker has met the restore', async () => {
    const rig = await EmitRig.running('a1 a2');
    await rig.stop('old');
    const timelines = rig.restore({ [EMITTED]: 1 });
    const { reducers, projections } = checkedReducers(emitting(), 'module.ts', ['a']);
    const { opStore, views, time: clock } = rig;
    const parts = { opStore, views, clock, timelines, projections, reducers: withBuiltIn(reducers) };
    await expect(repairView(parts, STREAM)).rejects.toThrow('start a fold-worker');
    rig.start('restored', emitting(), 'a', { timelines });
    expect(await rig.send('a3')).toBe('a1 a12 a123');
  });

  test('but none that were erased', async () => {
    const rig = await EmitRig.running('a! a1 b2');
    await rig.restart(emitting('', TOLERANT), 'b', 'b3');
    await rig.opStore.erase(EMITTED);
    expect(await rig.send('b4')).toBe('b234');
    await restore(rig, 5, 0, emitting('', TOLERANT), 'b');
    expect(rig.told()).toBe('b234');
  });

  test('but none that were erased right after a key had caught up', async () => {
    const rig = await EmitRig.running('a! a1 b2');
    await rig.restart(emitting('', TOLERANT), 'b');
    await rig.opStore.erase(EMITTED);
    expect(await rig.send('b4')).toBe('b24');
    await restore(rig, 4, 0, emitting('', TOLERANT), 'b');
    expect(rig.told()).toBe('b24');
  });

  test('but none if their table is erased again after the restore', async () => {
    const rig = await EmitRig.running('a1 a2 a3');
    await rig.stop('old');
    // The backup has one record. It is older than an erasure, which the operator repeats.
    const timelines = rig.restore({ [EMITTED]: 1 });
    rig.opStore.givenHeads.delete(EMITTED);
    await rig.opStore.erase(EMITTED);
    rig.opStore.givenHeads.set(EMITTED, timelines.base);
    await rig.announce(STREAM);
    rig.start('restored', emitting(), 'a', { timelines });
    await rig.run();
    expect(await rig.send('a4')).toBe('a1234');
  });

  test('and those with which a repaired key has caught up', async () => {
    const rig = await EmitRig.running('a! a1 b2');
    await rig.restart(emitting('', TOLERANT), 'b');
    await restore(rig, 3, 1, emitting('', TOLERANT), 'b');
    expect(rig.told()).toBe('b2 a!1');
  });

  test('also after further rebuilds', async () => {
    const rig = await EmitRig.running('a! a1 b2');
    await rig.restart(emitting('', TOLERANT), 'b');
    rig.setFile(STREAM, { revision: 2, totals: [aTotal('other')] });
    await rig.run();
    rig.setFile(STREAM, { revision: 3, totals: [aTotal('third')] });
    await rig.run();
    await restore(rig, 3, 1, emitting('', TOLERANT), 'b');
    expect(rig.told()).toBe('b2 a!1');
  });

  test('but none for an event that other code has judged', async () => {
    const rig = await EmitRig.running('a1 ax');
    await rig.restart(emitting('', LETTERS), 'b', 'ay');
    await restore(rig, 3, 1, emitting('', LETTERS), 'b');
    expect(rig.told()).toBe('a1 a1xy+');
  });

  test('other code that comes with the restore judges the events from that of the first lost record on', async () => {
    const rig = await EmitRig.running('a1 ax bx a2 by');
    await restore(rig, 5, 1, emitting('', LETTERS), 'b');
    expect(rig.told()).toBe('a1 a1x2+ bxy+');
  });

  test('also if it has other keys', async () => {
    const rig = await EmitRig.running('a1 a2 b3');
    await restore(rig, 3, 1, emitting('', { key: ({ data }: { data: Entry }) => data.account!.toUpperCase() }), 'b');
    expect(rig.told()).toBe('a1 A12 B3');
  });

  test.each([undefined, 'ay'])('also code that came after the backup, with the later events %s', async (later) => {
    const rig = await EmitRig.running('a1 ax a2');
    await rig.restart(emitting('', LETTERS), 'b', later);
    rig.setFile(STREAM, { revision: 2, totals: [aTotal('other')] });
    await rig.run();
    await restore(rig, 3, 1, emitting('', LETTERS), 'b');
    expect(rig.told()).toBe('a1 a1x2+');
  });

  test('also for a key that had caught up under earlier code', async () => {
    const rig = await EmitRig.running('a! a1 b2 bx');
    await rig.restart(emitting('', TOLERANT), 'b');
    await restore(rig, 4, 1, emitting('', { ...TOLERANT, ...LETTERS }), 'c');
    expect(rig.told()).toBe('b2 a!1+');
  });

  test('after a void, from the states without its events', async () => {
    const rig = await EmitRig.running('a1 ax a2 a3');
    rig.setFile(STREAM, { revision: 2, void: [voidOf('x'), voidOf('2')] });
    await rig.run();
    await restore(rig, 4, 1);
    expect(rig.told()).toBe('a1 a13');
  });

  test('also if their trace has several pages, and rows that a rebuild has merged', async () => {
    const rig = new EmitRig();
    const documents: Views['documents'] = (stream, kind, after, limit) =>
      rig.views.documents(stream, kind, after, kind.endsWith(' trace') ? 2 : limit);
    const options = { views: replacing(rig.views, { documents }), pageOpsMax: 500 };
    const entries = Array.from({ length: 450 }, (_, nth) => `${String.fromCodePoint(0x4e00 + nth)}1`);
    rig.start('old', emitting(), 'a', options);
    for (const entry of entries.splice(0, 9)) await rig.send(entry);
    const told = await rig.send(entries.join(' '));
    rig.setFile(STREAM, { revision: 2, totals: [aTotal('other')] });
    await rig.run();
    await rig.stop('old');
    rig.start('restored', emitting(), 'b', { ...options, timelines: rig.restore({ [EMITTED]: 7 }) });
    await rig.run();
    expect([told.split(' ').length, rig.told()]).toEqual([450, told]);
  });

  test('and a projection of a domain passes the restore in a stream that is no table', async () => {
    const notes = { kind: 'notes', domain: 'note', key: () => 'all', fold: (count: number | null) => (count ?? 0) + 1 };
    const rig = new EmitRig();
    rig.start('old', { projections: [notes] }, 'a');
    await rig.append('pad', anEvent('n1', 1, { domain: 'note' }));
    await rig.announce('pad');
    await rig.run();
    await rig.stop('old');
    const { read } = rig.start('restored', { projections: [notes] }, 'a', { timelines: rig.restore({}) });
    await rig.append('pad', anEvent('n2', 2, { domain: 'note' }));
    await rig.announce('pad');
    await rig.run();
    expect(await read('notes', 'all', 'pad')).toBe(2);
  });

  test('while a restore that has lost nothing causes no rebuild', async () => {
    const rig = await EmitRig.running('a1 a2');
    await restore(rig, 2, 2);
    expect([await rig.send('a3'), await rig.epochsOf()]).toEqual(['a1 a12 a123', [1, undefined]]);
  });

  test('where ops were deleted they cannot, so reads and records wait until the loss is accepted', async () => {
    const rig = await EmitRig.running('a1 a2');
    rig.opLog.floors.set(STREAM, 1n);
    const { read, operator, worker } = await restore(rig, 2, 1);
    const cause =
      /a restore or an erasure has lost records .* from seq 2 on.* tidemark fold rebuild 0.events --accept-loss/;
    expect([await rig.send('a3'), await read('account', 'a')]).toEqual(['a1', expect.stringMatching(cause)]);
    expect(worker.status().mismatches).toEqual([expect.stringMatching(cause)]);
    await operator.acceptRebuild(STREAM);
    await rig.run();
    expect([rig.told(), await read('account', 'a')]).toEqual(['a1 a123', '123']);
  });

  test.each([
    ['only those of lost events', 2, ['after seq 2']],
    ['others too', 1, ['after seq 2', 'from seq 2 on']],
  ])('where ops were deleted and %s are lost, each loss is accepted by itself', async (_, records, causes) => {
    const rig = await EmitRig.running('a1 a2 a3');
    rig.opLog.floors.set(STREAM, 1n);
    const { read, operator } = await restore(rig, 2, records);
    for (const cause of causes) {
      expect(await read('account', 'a')).toContain(cause);
      await operator.acceptRebuild(STREAM);
    }
    expect(await read('account', 'a')).toBe('123');
  });
});

describe('PRJ-5: a refused state emits nothing, and its repair emits what was held back', () => {
  test('a key that has failed in fold', async () => {
    const rig = await EmitRig.running('a1 a! a2 b1');
    expect(rig.told()).toBe('a1 b1');
    await rig.restart(emitting('+', TOLERANT), 'b', 'a3');
    expect(rig.told()).toBe('a1 b1 a1!2+ a1!23+');
  });

  test('a key whose event is voided', async () => {
    const rig = await EmitRig.running('a1 a! a2 b1');
    rig.setFile(STREAM, { revision: 2, void: [voidOf('!')] });
    expect(await rig.send('a3')).toBe('a1 b1 a12 a123');
  });

  test('states that still have a voided event, while their rebuild runs', async () => {
    const module = emitting('', {
      emit: ({ data: { after } }) => (['x1', '1', '2'].includes(after!) ? { told: after } : null),
    });
    const rig = await EmitRig.running(`${'cy '.repeat(60)}ax bx`, module);
    rig.setFile(STREAM, { revision: 2, void: [voidOf('x')] });
    expect(await rig.send('b2 a1')).toBe('2 1');
  });

  test('a key that has failed in emit', async () => {
    const rig = await EmitRig.running('a1 a2', emitting('', { emit: typo }));
    expect(await rig.living.get('old')!.read('account', 'a')).toMatch(/lacks the event "e1".*a typo/);
    await rig.restart(emitting(), 'b');
    expect(rig.told()).toBe('a1 a12');
  });

  test('a kind after an event whose keys are unknown', async () => {
    const rig = await EmitRig.running('a1  a2 b1');
    expect(await rig.send('b2')).toBe('a1');
    await rig.restart(emitting('', { key: ({ data }: { data: Entry }) => data.account ?? null }), 'b');
    expect(rig.told()).toBe('a1 a12 b1 b12');
  });

  test.each([
    ['key', { key: typo }],
    ['fold', { fold: typo }],
  ])(
    'a revision whose %s fails on old events holds back no history, and loses no earlier failure',
    async (_, broken) => {
      const rig = await EmitRig.running('ax b1 b! b2');
      await rig.restart(emitting('', broken), 'b', 'ay');
      await rig.restart(emitting('', broken), 'c');
      await rig.restart(emitting('', { ...TOLERANT, ...LETTERS }), 'd');
      expect(rig.told()).toBe('b1 b1!+ b1!2+ axy+');
    },
  );

  test('a table whose file does not state "ordered"', async () => {
    const rig = await EmitRig.running('a1');
    rig.setFile(STREAM, { ordered: undefined });
    expect([await rig.send('a2 b1'), await rig.countedEvents()]).toEqual(['a1', 3]);
    rig.setFile(STREAM);
    await rig.run();
    expect(rig.told()).toBe('a1 a12 b1');
  });
});

describe('PRJ-5: a worker that cannot emit says why, pauses its projections, and loses no record', () => {
  async function expectPause(rig: EmitRig, reason: RegExp, repair: () => unknown): Promise<void> {
    const [{ worker, read }] = rig.living.values() as unknown as [ReturnType<EmitRig['start']>];
    await rig.send('a1 a2 b1');
    expect([await rig.countedEvents(), worker.status().stuck]).toEqual([3, []]);
    expect(worker.status().mismatches).toEqual([expect.stringMatching(reason)]);
    expect(await read('account', 'a')).toMatch(reason);
    await repair();
    await rig.run();
    expect([rig.told(), await read('account', 'a'), worker.status().mismatches]).toEqual(['a1 a12 b1', '12', []]);
  }

  test('without the right to append', async () => {
    const rig = new EmitRig();
    let mayAppend = false;
    const openEmitLog = async () => (mayAppend ? rig.opStore : Promise.reject(new Fault('misconfigured', 'denied')));
    rig.start('worker', emitting(), 'a', { openEmitLog });
    await expectPause(rig, /account can emit to 0.account_emitted: denied/, () => (mayAppend = true));
  });

  test('if the table has a file', async () => {
    const rig = new EmitRig();
    rig.setFile(EMITTED);
    rig.start('worker', emitting(), 'a');
    await expectPause(rig, /that table has a file/, () => rig.tables.put(EMITTED, null));
  });

  test('if the table has other events', async () => {
    const rig = new EmitRig();
    await rig.append(EMITTED, anEvent('own', 1));
    rig.start('worker', emitting(), 'a');
    await expectPause(rig, /events which did not come from 0.events/, () => rig.opStore.erase(EMITTED));
  });

  test('beside a projection that can emit, a lasting fault is reported, and not logged again and again', async () => {
    const rig = new EmitRig();
    const projections = [
      { ...ACCOUNT, kind: 'quiet', emit: () => null },
      { ...ACCOUNT, ...LETTERS },
    ];
    const log = { info() {}, warn: jest.fn() };
    const openEmitLog = () => Promise.reject(new Fault('unavailable', 'down'));
    const { worker } = rig.start('worker', { projections }, 'a', { log, openEmitLog });
    await rig.send('a1');
    log.warn.mockClear();
    await rig.run();
    expect(log.warn).not.toHaveBeenCalled();
    expect(worker.status().mismatches).toEqual([expect.stringMatching(/account can emit .*: down/)]);
  });

  test('while a worker without emit never opens the log for appends', async () => {
    const rig = new EmitRig();
    const openEmitLog = jest.fn();
    const { read } = rig.start('worker', SILENT, 'a', { openEmitLog });
    await rig.send('a1');
    expect([await read('account', 'a'), openEmitLog.mock.calls]).toEqual(['1', []]);
  });
});
