import { Fault } from '@tidemark/kernel';
import { Layouts } from '@tidemark/op-store';
import { writeLayout } from '@tidemark/op-store/testing';
import { changeLog } from '../options.ts';
import { HOUR, Rig, rulesOf } from '../testing/rig.ts';
import { sqlitePlace } from '../testing/sqlite-place.ts';
import { writeMarker } from './ownership.ts';
import { Retention, type RetentionOptions } from './retention.ts';

const DELETE = { ops: 1, then: 'delete' };
const AWAY = new Fault('unavailable', 'away');

let rig: Rig;

beforeEach(async () => {
  rig = await new Rig(sqlitePlace()).open();
});
afterEach(() => jest.restoreAllMocks());

const retentionWith = (options: Partial<RetentionOptions>) =>
  new Retention({ ...rig.parts, everyMs: 1000, rules: async () => rulesOf(DELETE), ...options });

/** Runs retention without a rule, and waits until later runs may delete. */
async function passFirstRun(): Promise<void> {
  await rig.retain({ streams: ['none'] });
  rig.time.advance(HOUR);
}

test.each([
  [1000, 60_000],
  [HOUR, HOUR],
])('LIF-4: with a run every %i ms, folds have %i ms to register before an op is deleted', async (everyMs, waitMs) => {
  await rig.push(10);
  const retention = retentionWith({ everyMs });
  const floors = [];
  for (const ms of [HOUR, waitMs - 1, 1]) {
    rig.time.advance(ms);
    await retention.tick();
    floors.push(await rig.floor());
  }
  expect(floors).toEqual([0n, 0n, 6n]);
});

describe('LIF-5, LIF-15: a long run deletes nothing more, in any stream,', () => {
  let abort: AbortController;
  let rules: NonNullable<RetentionOptions['rules']>;

  test.each<[string, () => unknown]>([
    ['the relay stops', () => abort.abort()],
    ['its rule is corrected', () => (rules = async () => rulesOf({ ...DELETE, ops: 99 }))],
    ['its rules cannot be read', () => (rules = () => Promise.reject(AWAY))],
    [
      'another relay has taken the lease',
      () => changeLog(rig.parts.lifetime, () => ({ worker: { name: 'other', untilMs: rig.time.now() + HOUR } })),
    ],
    [
      'a copy has taken the archive',
      async () => writeMarker(rig.archive, { ...(await rig.parts.lifetime.log())!, run: 99 }),
    ],
  ])('after %s', async (_, change) => {
    abort = new AbortController();
    rules = async () => rulesOf(DELETE);
    for (const stream of ['s', 't']) await rig.push(16, 'op', stream);
    await passFirstRun();
    // Each deletion takes five seconds, so the run has passed one check when the change comes.
    const { save } = rig.parts.lifetime;
    rig.parts.lifetime.save = async (stream, state, effect) => {
      if (effect?.cut) rig.time.advance(5000);
      if (effect?.cut && state.floor === 6n) await change();
      return save(stream, state, effect);
    };
    await retentionWith({ rules: () => rules() }).tick(abort.signal);
    expect([await rig.floor('s'), await rig.floor('t')]).toEqual([6n, 0n]);
  });
});

test("LIF-5: a partition never gets another rule because its table's layout cannot be read", async () => {
  await writeLayout(rig.log, '0.calls', 2);
  await rig.push(10, 'op', '0.calls~1of2');
  await passFirstRun();
  jest.spyOn(Layouts.prototype, 'tableOfPartition').mockImplementation(async (stream) => {
    if (stream === '0.calls~1of2') throw AWAY;
    return null;
  });
  const rules = async () => [...rulesOf({ streams: ['0.calls'] }), ...rulesOf(DELETE)];
  const { problems } = await retentionWith({ rules }).tick();
  expect([problems, (await rig.parts.lifetime.stream('0.calls~1of2')).listed]).toEqual([['away'], 0n]);
});

test('LIF-5: a fault in one stream, or in the read of a whole page, holds up no other stream', async () => {
  for (const stream of ['s', 't']) await rig.push(10, 'op', stream);
  await passFirstRun();
  jest.spyOn(rig.parts.lifetime, 'streams').mockRejectedValueOnce(AWAY);
  jest.spyOn(rig.consumers, 'ofStream').mockRejectedValueOnce(AWAY);
  expect(await retentionWith({}).tick()).toMatchObject({ isOwner: true, problems: ['away'] });
  expect([await rig.floor('s'), await rig.floor('t')]).toEqual([0n, 6n]);
});

test('LIF-8: the ids of cut ops are forgotten in a stream that gets no more ops', async () => {
  const rule = { ops: 1, ids: '2h' };
  await rig.push(10);
  await rig.retain(rule);
  expect([await rig.floor(), await rig.push(1)]).toEqual([4n, [1n]]);
  await rig.retain(rule, 2 * HOUR);
  expect(await rig.push(1)).toEqual([11n]);
});

describe('LIF-10: the files that an erasure has left', () => {
  const segmentFiles = () => [...rig.archive.stored.keys()].filter((name) => name.endsWith('.gz'));

  beforeEach(async () => {
    await rig.push(6);
    await rig.retain({});
    await rig.parts.database.erase('s');
  });

  test('are removed by the first run that can reach them', async () => {
    rig.time.advance(HOUR);
    await retentionWith({ archive: null }).tick();
    jest.spyOn(rig.archive, 'remove').mockRejectedValueOnce(AWAY);
    expect([(await rig.retain({})).problems, segmentFiles().length]).toEqual([['away'], 1]);
    expect([(await rig.retain({})).problems, segmentFiles()]).toEqual([[], []]);
  });

  test('are removed if the stream is erased again during the purge', async () => {
    const remove = rig.archive.remove.bind(rig.archive);
    jest.spyOn(rig.archive, 'remove').mockImplementationOnce(async (name) => {
      await remove(name);
      await rig.push(6, 'later');
      await rig.cut('s', {});
      await rig.parts.database.erase('s');
    });
    await rig.retain({});
    expect(segmentFiles()).toHaveLength(1);
    await rig.retain({});
    expect(segmentFiles()).toEqual([]);
  });
});
