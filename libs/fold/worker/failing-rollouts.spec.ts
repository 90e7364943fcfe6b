import type { Projection } from '../projections/projection.ts';
import { KeyedRig } from '../testing/keyed.ts';
import {
  ACCOUNT,
  type Deployed,
  type Entry,
  LENGTH,
  ProjectionRig,
  STREAM,
  lastEntry,
} from '../testing/projections.ts';
import { anEvent } from '../testing/rig.ts';
import { aTotal } from '../testing/totals.ts';

const like = expect.stringMatching;

/** A module that writes its letter before each entry, and throws at the entry `bad`. */
function moduleOf(letter: string, bad?: string, followers: readonly object[] = []): object {
  const fold: Projection<string, Entry>['fold'] = (state: string | null, { data }: { data: Entry }) => {
    if (data.add === bad) throw new RangeError(`no entry ${bad}`);
    return (state ?? '') + letter + data.add;
  };
  return { projections: [{ ...ACCOUNT, fold }, ...followers] };
}

const holdOf = ({ worker }: Deployed): Promise<string | null> => worker.succession.findHold();

const voidOf = (add: string) => ({
  revision: 2,
  void: [{ where: JSON.stringify({ add }), arrivedFrom: null, arrivedTo: '2100-01-01T00:00:00.000Z' }],
});

/** The worker `old` has folded three events. */
async function running(module = moduleOf('x')) {
  const rig = new ProjectionRig();
  const old = rig.start('old', module, 'x');
  const events = ['1', '2', '3'].map((add, nth) =>
    anEvent(`e${add}`, nth, { value: JSON.stringify({ account: 'a', add }), wallClock: '2026-01-01T00:00:00Z' }),
  );
  await rig.append(STREAM, ...events);
  await rig.announce(STREAM);
  await rig.run();
  return { rig, old };
}

/** The worker `new` has also tried them, with a module that throws at the second. */
async function stalled() {
  const { rig, old } = await running();
  const next = rig.start('new', moduleOf('y', '2'), 'y', { mayQuoteEvents: true });
  await rig.run();
  return { rig, old, next };
}

describe('FLD-12: a worker whose edit newly fails a projection', () => {
  test('stays unready, and names the projection, the event, the error and the ways on', async () => {
    const { rig, old, next } = await stalled();
    const failure = 'projection "account" fails in 0.events at the event "e2" \\(seq 2\\): RangeError: no entry 2';
    const hold = like(`${failure} at .* Correct the module, void the event, or stop the old workers`);
    expect(await holdOf(next)).toEqual(hold);
    await rig.post('a4');
    await rig.run();
    expect([await old.read('account', 'a'), await holdOf(old)]).toEqual(['x1x2x3x4', null]);
    const second = rig.start('second', moduleOf('y', '2'), 'y', { mayQuoteEvents: true });
    expect(await holdOf(second)).toEqual(hold);
  });

  test('SEC-2: quotes nothing of the event where reads need a token', async () => {
    const { rig } = await running();
    const next = rig.start('new', moduleOf('y', '2'), 'y');
    await rig.run();
    const hold = await holdOf(next);
    expect(hold).toMatch(/at the event with seq 2: RangeError at failing-rollouts.spec.ts:\d+:\d+ \(/);
    expect(hold).not.toMatch(/no entry|e2/);
  });

  test('names the source, and not the follower that fails with it', async () => {
    const { rig } = await running(moduleOf('x', undefined, [{ ...LENGTH, kind: 'abacus' }]));
    const next = rig.start('new', moduleOf('y', '2', [{ ...LENGTH, kind: 'abacus' }]), 'y');
    await rig.run();
    expect(await holdOf(next)).toMatch(/projection "account" fails/);
  });

  test('is followed by a corrected one, even while it lives', async () => {
    const { rig } = await stalled();
    const corrected = rig.start('corrected', moduleOf('z'), 'z');
    expect(await holdOf(corrected)).toMatch(/has not rebuilt/);
    await rig.run();
    expect(await holdOf(corrected)).toBeNull();
    await rig.stop('old');
    await rig.run();
    expect(await corrected.read('account', 'a')).toBe('z1z2z3');
  });

  test('becomes ready once the event is voided', async () => {
    const { rig, next } = await stalled();
    rig.setFile(STREAM, voidOf('2'));
    await rig.run();
    expect(await holdOf(next)).toBeNull();
    await rig.stop('old');
    await rig.run();
    expect(await next.read('account', 'a')).toBe('y1y3');
  });

  test('becomes ready once the old workers have stopped', async () => {
    const { rig, next } = await stalled();
    await rig.stop('old');
    await rig.run();
    expect([await holdOf(next), await next.read('account', 'a')]).toEqual([null, like(/^conflict: .*no entry 2/)]);
  });

  test.each([
    ['a new total', { revision: 2, totals: [aTotal('all'), aTotal('added')] }, 'x1x2x3', 'added', 3],
    ['a void', voidOf('3'), 'x1x2', 'all', 2],
  ])('leaves %s of the same release to the old workers', async (_, file, state, total, count) => {
    const { rig, old } = await running();
    const next = rig.start('new', moduleOf('y', '2'), 'y');
    rig.setFile(STREAM, file);
    for (let tick = 0; tick < 10; tick++) await next.worker.tick();
    expect([await rig.epochsOf(), await holdOf(next)]).toEqual([[1, 2], like(/fails in 0.events/)]);
    await rig.run();
    expect([await old.read('account', 'a'), await old.read(total, 'all')]).toEqual([state, { count }]);
    expect(await holdOf(next)).toMatch(/fails in 0.events/);
  });

  test.each([
    ['a new total', { revision: 2, totals: [aTotal('all'), aTotal('added')] }, 'x1x3'],
    ['a void', voidOf('3'), 'x1'],
  ])('leaves %s to the old workers in all partitions of a table', async (_, file, state) => {
    const rig = await KeyedRig.create();
    const old = rig.start('old', { ...moduleOf('x'), reducers: [lastEntry('x')] }, 'x');
    await rig.send('a1 a3 b1 c1 d1 e2');
    const next = rig.start('new', { ...moduleOf('y', '2'), reducers: [lastEntry('y')] }, 'y');
    rig.setFile(STREAM, file);
    for (let tick = 0; tick < 40; tick++) await next.worker.tick();
    await rig.run();
    expect(await holdOf(next)).toMatch(/has not rebuilt/);
    await rig.run();
    expect(await holdOf(next)).toMatch(/fails in 0.events~/);
    expect([await old.read('account', 'a'), await old.read('account', 'e')]).toEqual([state, 'x2']);
    expect(await old.list('account')).toMatchObject({ ids: ['a', 'b', 'c', 'd', 'e'] });
    await rig.stop('old');
    await rig.run();
    expect([await holdOf(next), await next.read('account', 'b')]).toEqual([null, 'y1']);
  });

  test('holds back no erasure', async () => {
    const { rig, next } = await stalled();
    await rig.opStore.erase(STREAM);
    await rig.post('b2');
    await next.operator.erase(STREAM, 3n);
    await rig.run();
    expect((await rig.views.mark(STREAM))?.notes?.erasedThrough).toBe(3n);
    expect(await next.read('account', 'a')).toBeNull();
  });
});

test('FLD-12: a module passes if it corrects only one of two failures of a projection', async () => {
  const { rig } = await running(moduleOf('x', '1'));
  const next = rig.start('new', moduleOf('y', '3'), 'y');
  await rig.run();
  expect(await holdOf(next)).toBeNull();
});
