/** A cut in two phases, as on DynamoDB. tools/e2e/src/lifetime tests it with the real adapter. */
import { Fault } from '@tidemark/kernel';
import type { DueList, LifetimeStore, Segment, TwoPhaseLifetimeStore } from '@tidemark/op-store';
import { changeLog } from '../options.ts';
import { forget } from '../testing/forget-cases.ts';
import { HOUR, idsOf, Rig, rulesOf } from '../testing/rig.ts';
import { sqlitePlace } from '../testing/sqlite-place.ts';
import { Retention } from './retention.ts';

const AWAY = new Fault('unavailable', 'away');

let rig: Rig;
/** The segments of the stream `s`. Like those of DynamoDB, they outlast the save that deletes their ops. */
let segments: Segment[];

beforeEach(async () => {
  rig = await new Rig(sqlitePlace()).open();
  segments = [];
  rig.parts = { ...rig.parts, lifetime: inTwoPhases(rig.parts.lifetime) };
  await rig.push(10);
});

/** Makes a save raise the floor without removing ops. */
function inTwoPhases(lifetime: LifetimeStore): LifetimeStore {
  return {
    ...lifetime,
    kind: 'two_phase',
    due: dueList(),
    async save(stream, state, { list, replace } = {}) {
      const isSaved = await lifetime.save(stream, state, list && { list });
      if (isSaved) segments = [...segments.filter(({ last }) => last <= state.listed), ...(list ? [list] : [])];
      if (isSaved) segments = segments.map((segment) => (segment.last === replace?.last ? replace : segment));
      return isSaved;
    },
    segmentAbove: async (_, seq) => segments.find(({ last }) => last > seq) ?? null,
    async remove(_stream, _state, ops) {
      await rig.place.sql(`DELETE FROM stream_ops WHERE seq IN (${ops.map(({ seq }) => seq)})`);
    },
    release: (stream, { seq }) => rig.damage.set(stream, seq, 'op_id', `released-${seq}`),
    holes: async () => [],
    readArchiveWith() {},
  };
}

function dueList(): DueList {
  let dueAtMs = Infinity;
  return {
    written: () => new Set(),
    put: async (_, atMs) => void (dueAtMs = atMs),
    async *take(nowMs) {
      if (dueAtMs > nowMs) return;
      dueAtMs = Infinity;
      yield 's';
    },
    async *all(after) {
      if (!after) yield 's';
    },
  };
}

const idsInDatabase = async () => (await rig.parts.database.readAhead('s', 0n, 99)).map(({ op }) => op?.opId);

/** Takes an op out of the database. The result puts it back, as a relay does that writes late. */
async function delay(seq: bigint): Promise<() => Promise<void>> {
  await rig.place.sql(`UPDATE stream_ops SET stream_id = 'late' WHERE seq = ${seq}`);
  return () => rig.place.sql(`UPDATE stream_ops SET stream_id = 's' WHERE seq = ${seq}`);
}

describe.each([
  ['archive', 5],
  ['delete', 4],
])('with a rule to %s', (then, floor) => {
  const rule = { ops: 1, then };

  test('LIF-9: an op that is stored below the floor moves to the end, once, also after a failed append', async () => {
    const store = await delay(2n);
    await rig.cut('s', rule);
    expect([await idsInDatabase(), segments[0]?.burned]).toEqual([idsOf(10).slice(floor), [[2n, 2n]]]);
    await store();
    jest.spyOn(rig.parts.lifetime as TwoPhaseLifetimeStore, 'release').mockRejectedValueOnce(AWAY);
    await expect(rig.cut('s', rule)).rejects.toThrow('away');
    await rig.cut('s', { ops: 99, then });
    expect(await idsInDatabase()).toEqual([...idsOf(10).slice(floor), 'op-2']);
  });

  /** Rewrites the second op, and raises the floor over it. */
  async function cutRewritten(): Promise<void> {
    await rig.cut('s', { ops: 99, then });
    await forget(rig, 's', [2]);
    jest.spyOn(rig.parts.lifetime as TwoPhaseLifetimeStore, 'remove').mockRejectedValueOnce(AWAY);
    await expect(rig.cut('s', rule)).rejects.toThrow('away');
  }

  test.each([
    ['as it is', null],
    ['as a restore has brought it back', 'hello'],
  ])('ERA-5: the row of a rewritten op is swept %s, and not appended again', async (_, value) => {
    await cutRewritten();
    if (value !== null) await rig.damage.set('s', 2n, 'value', value);
    await rig.cut('s', rule);
    expect(await idsInDatabase()).toEqual(idsOf(10).slice(then === 'delete' ? 6 : 4));
  });

  test('LIF-9: another op at the seq of a rewritten one moves to the end, although it has a stand-in', async () => {
    await cutRewritten();
    await rig.damage.set('s', 2n, 'op_id', 'late');
    await rig.cut('s', rule);
    expect((await idsInDatabase()).at(-1)).toBe('late');
  });
});

test('LIF-3: a sweep over several segments takes none of their ops for a late one', async () => {
  await rig.push(14);
  await rig.cut('s', {});
  const state = await rig.parts.lifetime.stream('s');
  await rig.parts.lifetime.save('s', { ...state, floor: 8n });
  await rig.cut('s', {});
  expect(await idsInDatabase()).toEqual(idsOf(14).slice(8));
});

test('LIF-4: a cut ends at a hole that may still be filled', async () => {
  await delay(3n);
  jest.spyOn(rig.parts.database, 'burnedThrough').mockImplementation(async (_, after) => after);
  await rig.cut('s', { ops: 1, then: 'delete' });
  expect(await rig.floor()).toBe(0n);
});

test('LIF-3: segments that a torn backup lacks are written again, with the same hash chain', async () => {
  await rig.cut('s', { ops: 1 });
  const whole = segments;
  segments = whole.slice(0, 1);
  const { save } = rig.parts.lifetime;
  rig.parts.lifetime.save = (stream, state, effect) =>
    state.listed === 4n ? Promise.reject(AWAY) : save(stream, state, effect);
  await expect(rig.cut('s', { ops: 1 })).rejects.toThrow('away');
  rig.parts.lifetime.save = save;
  await rig.cut('s', { ops: 1 });
  expect(segments).toEqual(whole);
});

test('LIF-8: a segment is listed again before its deletion if a restored table lacks one of its ops', async () => {
  await rig.cut('s', { ops: 99, then: 'delete' });
  await delay(2n);
  await changeLog(rig.parts.lifetime, () => ({ bases: [1000n] }));
  await rig.cut('s', { ops: 1, then: 'delete' });
  expect(segments[0]?.burned).toEqual([[2n, 2n]]);
});

test('LIF-5: a stream is visited again when its ops have aged, without a scan', async () => {
  const retention = new Retention({ ...rig.parts, everyMs: 1000, rules: async () => rulesOf({ age: '1h' }) });
  await retention.tick();
  rig.time.advance(HOUR);
  await retention.tick();
  expect(await idsInDatabase()).toEqual(['op-10']);
});

test.each([[[]], [['s']]])(
  'LIF-5: a run reports that it cannot list a stream as due, after writes to %j',
  async (written) => {
    const { due } = rig.parts.lifetime as TwoPhaseLifetimeStore;
    jest.spyOn(due, 'written').mockReturnValue(new Set(written));
    jest.spyOn(due, 'put').mockRejectedValueOnce(AWAY);
    expect((await rig.retain({ age: '1h' })).problems).toEqual(['away']);
  },
);

test('LIF-5: a scan that outlasts its run stores where the next run continues', async () => {
  const metrics = { cut: () => rig.time.advance(1000) };
  await new Retention({ ...rig.parts, metrics, everyMs: 1000, rules: async () => rulesOf({ ops: 1 }) }).tick();
  expect((await rig.parts.lifetime.log())?.scan).toMatchObject({ after: 's', streams: 1, endedAtMs: null });
});

test('LIF-10: the files that an erasure has left are removed by a relay that has the archive', async () => {
  await rig.retain({});
  await rig.parts.database.erase('s');
  rig.time.advance(HOUR);
  await new Retention({ ...rig.parts, archive: null, everyMs: 1000, rules: async () => [] }).tick();
  jest.spyOn(rig.archive, 'remove').mockRejectedValueOnce(AWAY);
  expect((await rig.retain({})).problems).toEqual(['away']);
  await rig.retain({});
  expect([...rig.archive.stored.keys()].filter((name) => name.endsWith('.gz'))).toEqual([]);
});
