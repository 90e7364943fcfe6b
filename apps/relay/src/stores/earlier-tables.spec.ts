import { placementOf, recordPlacement } from '@tidemark/broker';
import { MemoryBroker } from '@tidemark/broker/testing';
import { ManualTime } from '@tidemark/kernel/testing';
import { anOp, MemoryOpStore, writeLayout } from '@tidemark/op-store/testing';
import { recordEarlierTables } from './earlier-tables.ts';

const KEYED = { partitions: 4, partition_key: 'order' };
const TABLES = ['used', 'erased', 'empty', 'split', 'known'];

test('PAR-9: the first start records that unsplit tables with ops have no partition key', async () => {
  const time = new ManualTime();
  const broker = new MemoryBroker({ clock: time, sleeper: time });
  const database = new MemoryOpStore();
  for (const table of TABLES) if (table !== 'empty') await database.append(`0.${table}`, [anOp()]);
  await database.erase('0.erased');
  await writeLayout(database, '0.split', 4);
  await recordPlacement(broker, { tenant: '0', table: 'known' }, KEYED);
  await time.advance(3_600_000);
  const streams = jest.fn(async function* () {
    yield ['no-table', ...TABLES.map((table) => `0.${table}`)];
  });
  const quiet = { log: { info() {}, warn() {} }, sleeper: { sleep: async () => {} } };
  const start = () =>
    recordEarlierTables({ ...quiet, broker, database, transfer: { streams } }, new AbortController().signal);
  await start();
  await start();
  const placements = await Promise.all(TABLES.map((table) => placementOf(broker, { tenant: '0', table })));
  expect(placements).toEqual([{}, {}, null, null, KEYED]);
  expect(streams).toHaveBeenCalledTimes(1);
});
