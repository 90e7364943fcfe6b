import { PostgresConnection } from '@tidemark/driver/postgres';
import { expectPlansToSurviveGrowth } from '@tidemark/driver/postgres/testing';
import { ManualTime } from '@tidemark/kernel/testing';
import { I64_MAX, type Op } from '@tidemark/wire';
import { NO_LIFETIME } from '../lifetime.ts';
import type { OpStore } from '../port.ts';
import { anOp } from '../testing/index.ts';
import { IDS, insertOps, scratchTest } from '../testing/postgres/plans.ts';

const event = (opId: string, fields: Partial<Op> = {}): Op => anOp({ opId, domain: 'event', value: '{}', ...fields });

async function appendEvents(store: OpStore, ...ids: string[]): Promise<string[]> {
  const events = ids.map((id) => event(id));
  return (await store.append('s', events)).map(({ kind, seq }) => `${kind} ${seq}`);
}

afterEach(() => jest.restoreAllMocks());

scratchTest('batches of events are stored unchanged, whatever their texts', async (scratch) => {
  const { opStore } = await scratch.open();
  const texts = ['', 'NULL', ' {"a":"\\"\\\\,"} ', 'Größe 😀\n', 'x'.repeat(20_000), '\u001f', 'a\u001fb', null];
  const batches = texts.map((value, nth) => [
    event(`first-${nth}`, { value, lamport: I64_MAX }),
    event(`last-${nth}`, { value, author: value ?? '' }),
  ]);
  for (const batch of batches) await opStore.append('s', batch);
  const { ops } = await opStore.read('s', 0n, 100);
  expect(ops).toEqual(batches.flat().map((op, at) => ({ seq: BigInt(at + 1), op })));
});

scratchTest('RLY-5: repeated events keep their seqs, and a run of them costs one failed write', async (scratch) => {
  const clock = new ManualTime();
  const { opStore } = await scratch.open({ clock });
  const write = jest.spyOn(PostgresConnection.prototype, 'write');
  const countFailures = async (): Promise<number> => {
    const results = await Promise.allSettled(write.mock.results.map(({ value }) => value));
    return results.filter(({ status }) => status === 'rejected').length;
  };
  expect(await appendEvents(opStore, 'a', 'b')).toEqual(['stored 1', 'stored 2']);
  expect(await appendEvents(opStore, 'c', 'b', 'd')).toEqual(['stored 3', 'existing 2', 'stored 4']);
  for (let round = 0; round < 2; round++) {
    clock.advance(59_000);
    expect(await appendEvents(opStore, 'a', 'd')).toEqual(['existing 1', 'existing 4']);
  }
  expect(await countFailures()).toBe(1);
  clock.advance(60_000);
  expect(await appendEvents(opStore, 'e', 'e')).toEqual(['stored 5', 'existing 5']);
  expect(await countFailures()).toBe(2);
});

scratchTest('LIF-8: a batch of events continues after an erasure, and recognises a cut event', async (scratch) => {
  const { opStore, lifetime } = await scratch.open();
  await appendEvents(opStore, 'a', 'b');
  await opStore.erase('s');
  await lifetime.enable();
  expect(await appendEvents(opStore, 'a', 'b')).toEqual(['stored 3', 'stored 4']);
  await lifetime.save('s', { ...NO_LIFETIME, erasedThrough: 2n, floor: 3n }, { cut: { after: 2n } });
  expect((await (await scratch.client()).query('SELECT op_id FROM stream_ops')).rows).toEqual([{ op_id: 'b' }]);
  expect(await appendEvents(opStore, 'a', 'c')).toEqual(['existing 3', 'stored 5']);
});

scratchTest('the plan for batches of events that was kept for a log of one op suits a grown log', async (scratch) => {
  const { opStore } = await scratch.open({ poolMax: 1 });
  const client = await scratch.client();
  await client.query('ALTER TABLE stream_ops SET (autovacuum_enabled = false)');
  await client.query(insertOps(1, `'other'`, '1', IDS.long));
  await client.query('VACUUM ANALYZE stream_ops');
  const ids = ['a', 'b', 'c', 'd'];
  const pass = () => appendEvents(opStore, ...ids.splice(0, 2));
  await expectPlansToSurviveGrowth(1, pass, () => client.query(insertOps(1000, `'s'`, 'n + 3', IDS.long)));
});
