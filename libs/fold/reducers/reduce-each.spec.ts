import type { SequencedOp } from '@tidemark/op-store';
import { OpDigests } from '../changes/op-digests.ts';
import { Writes } from '../changes/writes.ts';
import { Copies } from '../projections/copies.ts';
import { installClock } from '../projections/event-clock.ts';
import { ProjectionRig, STREAM, lastEntry } from '../testing/projections.ts';
import { anEvent } from '../testing/rig.ts';
import { checkedReducers } from '../module/load.ts';
import { type Reduced, Reducers } from './reducer.ts';
import { withBuiltIn } from './undeclared.ts';

const like = expect.stringContaining;

/** A reducer of events that writes the mark which it gets for each entry. */
const markingBy = (markOf: (add: string) => string) => ({
  ...lastEntry(''),
  reduce: (sequenced: SequencedOp): Reduced => lastEntry(markOf(JSON.parse(sequenced.op.value!).add)).reduce(sequenced),
});

/** Returns the options of a worker for a module whose top level is `load`. */
function loadWithCopies(load: () => object) {
  const make = () => ({ projections: [], reducers: [load()] });
  const copies = new Copies({ isAsync: false, first: make(), make });
  const { reducers, projections } = checkedReducers({ reducers: [load()] }, 'module.ts', ['a'], copies);
  return { reducers: withBuiltIn(reducers), projections };
}

test('PRJ-1: an op is parked if its reducer remembers another tenant, and its record stays', async () => {
  const rig = new ProjectionRig();
  const module = loadWithCopies(() => {
    const plans = new Map<string, string>();
    return markingBy((add) => plans.getOrInsert('plan', add));
  });
  const { rest, read } = rig.deploy({ projections: [] }, 'a', module);
  await rig.post('a1');
  await rest();
  await rig.post('a2', '1.events');
  await rest();
  expect([await read('last', 'a'), await read('last', 'a', '1.events')]).toEqual(['11', null]);
  expect(await rig.views.parked('1.events', 1, 0n, 10)).toMatchObject([{ reason: like('depends on earlier calls') }]);
  expect(await read('events', 'e2', '1.events')).toEqual({ account: 'a', add: '2' });
});

test('a reducer passes whose results have a class or members of its own, or a reason that differs', async () => {
  const rig = new ProjectionRig();
  let refusals = 0;
  const module = loadWithCopies(() => {
    class Skipped {
      readonly kind = 'not_folded';
    }
    const reduce = (sequenced: SequencedOp): unknown => {
      if (sequenced.seq === 1n) return new Skipped();
      if (sequenced.seq === 2n) return { kind: 'refused', reason: `refusal ${++refusals}` };
      const { changes } = lastEntry('x').reduce(sequenced) as Reduced & { kind: 'folded' };
      return { kind: 'folded', changes: changes.map((change) => ({ ...change, source: new Skipped() })) };
    };
    return { ...lastEntry(''), reduce };
  });
  const { rest, read } = rig.deploy({ projections: [] }, 'a', module);
  await rig.post('a1 a2 a3');
  await rest();
  expect(await read('last', 'a')).toBe('x3');
  expect(await rig.views.parked(STREAM, 1, 0n, 10)).toMatchObject([{ seq: 2n, reason: 'refusal 1' }]);
});

test("a reducer's clock shows the time of its op", () => {
  const { reducers } = loadWithCopies(() => markingBy(() => new Date().toJSON()));
  const op = anEvent('e', 1, { value: '{"account":"a","add":""}', wallClock: '2026-03-01T01:00:00+01:00' });
  const restoreClock = installClock();
  const reduced = new Reducers(reducers).reduce({ seq: 1n, op });
  restoreClock();
  expect(reduced).toMatchObject({ changes: [{ kind: 'events' }, { value: '"2026-03-01T00:00:00.000Z"' }] });
});

test("PRJ-3: an endless reducer is ended for a subscriber, who gets the record's change", async () => {
  const rig = new ProjectionRig();
  await rig.post('a1 b~');
  let cpuMs = 0;
  const endless = markingBy((add) => {
    if (add !== '~') return '';
    cpuMs += 2000;
    for (;;);
  });
  const clock = { now: () => 0, monotonic: () => 0, threadCpu: () => cpuMs };
  const { reducers, projections } = loadWithCopies(() => endless);
  const writes = new Writes(rig.opStore, new Reducers(reducers), new OpDigests(rig.opStore), projections, { clock });
  const found = await writes.between(STREAM, 0n, 2n, { reducers: new Map(), totals: null });
  expect(found!.map(({ documents }) => documents.map(({ kind, id }) => `${kind}/${id}`))).toEqual([
    ['events/e1', 'last/a'],
    ['events/e2'],
  ]);
}, 60_000);
