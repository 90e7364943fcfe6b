import { changeConsumer, type ConsumerStore } from '@tidemark/op-store';
import { changeStream } from '../options.ts';
import { Rig } from '../testing/rig.ts';
import { sqlitePlace } from '../testing/sqlite-place.ts';

const COMMITS = 5;

/** How many writes of a cut fail if a consumer commits before each. */
async function failuresBesideCommits(storeOf: (rig: Rig) => ConsumerStore): Promise<number> {
  const rig = await new Rig(sqlitePlace()).open();
  const { lifetime, random } = rig.parts;
  const row = { stream: 's', name: 'c', version: '1', owner: null, cursor: 10n, movedAtMs: 0, lease: null };
  const consumers = storeOf(rig);
  await rig.push(10);
  await rig.retain({});
  await consumers.save({ ...row, webhook: null }, null);
  let [commits, failed] = [0, 0];
  const save: typeof lifetime.save = async (stream, life, effect) => {
    if (effect?.cut && commits < COMMITS)
      await changeConsumer({ consumers, random }, row, () => ({ movedAtMs: ++commits }));
    const isSaved = await lifetime.save(stream, life, effect);
    if (!isSaved) failed++;
    return isSaved;
  };
  rig.parts = { ...rig.parts, lifetime: { ...lifetime, save } };
  await rig.retain({ ops: 1, then: 'delete' });
  expect([commits > 0, (await rig.floor()) > 0n]).toEqual([true, true]);
  return failed;
}

function inLifetime({ consumers, parts }: Rig): ConsumerStore {
  const save: ConsumerStore['save'] = async (row, replaces) => {
    await changeStream(parts.lifetime, row.stream, () => ({}));
    return consumers.save(row, replaces);
  };
  return { get: (stream, name) => consumers.get(stream, name), save } as ConsumerStore;
}

test('commits make no cut fail, as they would if cursors were kept in the lifetime of their stream', async () => {
  expect(await failuresBesideCommits(({ consumers }) => consumers)).toBe(0);
  expect(await failuresBesideCommits(inLifetime)).toBe(COMMITS);
});
