import type { Op } from '@tidemark/wire';
import { OpDigests } from '../changes/op-digests.ts';
import { Writes } from '../changes/writes.ts';
import { findDocuments } from '../read/documents.ts';
import { Rig, anEvent, settle } from '../testing/rig.ts';
import { compileDeclaration } from './compile.ts';
import { type DomainDeclaration, digestOf } from './declaration.ts';
import { checkedReducers } from '../module/load.ts';
import { type Reducer, Reducers } from './reducer.ts';
import { withBuiltIn } from './undeclared.ts';

const S = '0.rides';
const READ = { value: { json: { customer: 'text', minutes: 'integer' } } };
const LAST_RIDE = { kind: 'customer', id: '{value.customer}', set: { ride: '{target_id}' } };
const RECORD = { kind: '{target_kind}', id: '{target_id}', set: { body: '{value}' } };
const OF_RIDES = {
  revision: 1,
  documents: { customer: { ride: 'last' } },
  ops: [{ when: { target_kind: 'rides' }, read: READ, writes: [LAST_RIDE] }],
};

const compiled = (event: object, others = {}) =>
  compileDeclaration({ version: 1, domains: { event: { ...OF_RIDES, ...event }, ...others } }, 'r.json');
const ride = (id: string, value = '{"customer":"Bo","minutes":5}') => anEvent(id, 1, { targetKind: 'rides', value });

/** The result, and the cells that are written. */
function resultOf(reducers: readonly Reducer[], op: Op): string[] {
  const reduced = new Reducers(withBuiltIn(reducers)).reduce({ seq: 1n, op });
  const changes = reduced.kind === 'not_folded' ? [] : (reduced.changes ?? []);
  return [reduced.kind, ...changes.map(({ kind, id, field }) => `${kind}/${id}/${field}`)];
}

async function fold(rig: Rig, reducers: readonly Reducer[], ...ops: Op[]) {
  await rig.append(S, ...ops);
  await rig.announce(S);
  const worker = rig.worker({ reducers });
  await settle(worker);
  return worker;
}

async function idsOf(rig: Rig, kind: string): Promise<string[]> {
  return (await rig.views.documents(S, kind, null, 10)).documents.map(({ id }) => id);
}

describe('a reducer of the domain event', () => {
  it('FLD-1: adds its documents to those of the records, of its table and of every other', () => {
    const { reducers } = compiled({});
    expect(resultOf(reducers, ride('r'))).toEqual(['folded', 'rides/r/body', 'customer/Bo/ride']);
    expect(resultOf(reducers, anEvent('e', 1))).toEqual(['folded', 'events/e/body']);
    expect(resultOf(reducers, anEvent('c', 1, { targetKind: 'customer' }))).toEqual(['folded', 'customer/c/body']);
    expect(resultOf(reducers, anEvent('e', 1, { opType: 'other' }))).toEqual(['not_folded']);
  });

  it('FLD-6: parks a record that it cannot read, which is a document and a change all the same', async () => {
    const rig = new Rig();
    const reducers = withBuiltIn(compiled({}).reducers);
    await fold(rig, reducers, ride('bad', '{}'), ride('good'));
    expect(await idsOf(rig, 'rides')).toEqual(['bad', 'good']);
    expect(await rig.views.parked(S, 1, 0n, 10)).toMatchObject([{ seq: 1n }]);
    expect(rig.counted).toMatchObject({ folded: 1, parked: 1 });
    const writes = await new Writes(rig.opStore, new Reducers(reducers), new OpDigests(rig.opStore)).of(S, 1n);
    expect(writes.documents).toEqual([{ kind: 'rides', id: 'bad' }]);
  });

  it('FLD-6: in code takes no record away by throwing', () => {
    const reduce = () => JSON.parse('');
    const { reducers } = checkedReducers({ reducers: [{ domain: 'event', revision: 1, reduce }] }, 'r.mjs');
    expect(resultOf(reducers, ride('r'))).toEqual(['refused', 'rides/r/body']);
  });

  it('keeps the documents of a table as it makes them itself', () => {
    const writes = [{ ...LAST_RIDE, kind: 'rides' }];
    const ops = [{ ...OF_RIDES.ops[0], writes }];
    const { reducers } = compiled({ documents: { rides: { ride: 'last' } }, ops });
    expect(resultOf(reducers, ride('r'))).toEqual(['folded', 'rides/Bo/ride']);
    expect(resultOf(reducers, ride('r', '{}'))).toEqual(['refused']);
    expect(resultOf(reducers, anEvent('e', 1))).toEqual(['folded', 'events/e/body']);
  });

  it('does not mix the last record into a body that keeps the first', () => {
    const ops = [{ when: {}, read: READ, writes: [RECORD] }];
    const { reducers } = compiled({ documents: { '*': { body: 'first' } }, ops });
    expect(resultOf(reducers, ride('r', '{}'))).toEqual(['refused']);
  });

  it('may declare "*" beside its own kinds and those of other domains, and writes each record once', () => {
    const documents = { '*': { body: 'last' }, ...OF_RIDES.documents };
    const task = { revision: 0, documents: { item: {} }, ops: [] };
    const { reducers } = compiled(
      { documents, ops: [{ when: {}, read: READ, writes: [RECORD, LAST_RIDE] }] },
      { task },
    );
    expect(resultOf(reducers, ride('r'))).toEqual(['folded', 'rides/r/body', 'customer/Bo/ride']);
    expect(resultOf(reducers, anEvent('e', 1))).toEqual(['refused', 'events/e/body']);
    expect(resultOf(reducers, anEvent('t', 1, { domain: 'todo' }))).toEqual(['folded', 'events/t/body']);
  });

  it('FLD-7: notices a view that an earlier version folded without the records, and a rebuild brings them back', async () => {
    const rig = new Rig();
    const { reducers } = compiled({});
    const earlier = { ...reducers[0]!, digest: digestOf(OF_RIDES as unknown as DomainDeclaration) };
    await fold(rig, [earlier, withBuiltIn([])[1]!], ride('old'));
    const worker = await fold(rig, withBuiltIn(reducers), ride('new'));
    expect([await idsOf(rig, 'rides'), worker.status().lacksRecords]).toEqual([['new'], true]);
    expect(worker.status().mismatches).toEqual([]);

    await rig.views.startBuild(S, (await rig.views.mark(S))!.revisions);
    const restarted = await fold(rig, withBuiltIn(reducers), ride('newer'));
    while ((await rig.views.mark(S))?.epoch === 1) await restarted.tick();
    expect([await idsOf(rig, 'rides'), restarted.status().lacksRecords]).toEqual([['new', 'newer', 'old'], false]);
    expect((await findDocuments(rig.views, S, 'customer', null, 10, [])).text).toContain('"id":"Bo"');
  });
});

describe('a counter in the domain event', () => {
  const counting = (id: string, when = {}) => ({
    documents: { customer: { minutes: 'counter' } },
    ops: [{ when, read: READ, writes: [{ kind: 'customer', id, count: { minutes: '{value.minutes}' } }] }],
  });

  it('is refused where it would show the last event instead of the sum', () => {
    expect(() => compiled(counting('{value.customer}', { op_type: ['set', 'other'] }))).toThrow(
      /^r.json: \/domains\/event\/ops\/0\/writes\/0\/count\/minutes: this would show the last event.*"totals".*"last"/,
    );
  });

  it.each([
    ['each op has its own', counting('{op_id}')],
    ['it counts another type of op', counting('all', { op_type: 'count' })],
    ['it counts another field', counting('all', { field: ['sold'] })],
  ])('stays where %s', (_, event) => {
    expect(compiled(event).warnings).toEqual([]);
  });

  it('gets a warning where it is right only while no records share a document', () => {
    expect(compiled(counting('{target_id}')).warnings).toEqual([expect.stringMatching(/^r.json: .*entity.*"totals"/)]);
  });
});
