import { rowsScanned } from '@tidemark/driver/postgres/testing';
import { until } from '@tidemark/kernel/testing';
import { headsOf } from '../index.ts';
import { NO_LIFETIME } from '../lifetime.ts';
import { someOps } from '../testing/index.ts';
import { expectKeptPlansToSuit, IDS, insertOps, scratchTest } from '../testing/postgres/plans.ts';

const STATISTICS = { missing: 0, 'of one other stream': 1, 'of short streams': 200, 'of single ops': 10_000 };

for (const [statistics, streams] of Object.entries(STATISTICS))
  for (const [ids, opId] of Object.entries(IDS))
    scratchTest(`nothing scans a whole stream with ${ids} ids and statistics ${statistics}`, async (scratch) => {
      const { opStore, lifetime, transfer } = await scratch.open();
      await lifetime.enable();
      const client = await scratch.client();
      await client.query('ALTER TABLE stream_ops SET (autovacuum_enabled = false)');
      const others = insertOps(10_000, `'other-' || n % ${streams}`, `n / ${streams} + 1`, opId);
      if (streams > 0) await client.query(`${others}; ANALYZE stream_ops`);
      await client.query(insertOps(20_000, `'s'`, 'n + 1', opId));
      const id = (await client.query(`SELECT ${opId} AS id FROM (SELECT 5000 AS n) given`)).rows[0].id;
      const range = { stream: 's', after: 100n, through: 200n };
      const reads = {
        first: await rowsScanned(() => opStore.read('s', 0n, 500)),
        later: await rowsScanned(() => opStore.read('s', 10_000n, 500)),
        head: await rowsScanned(() => opStore.head('s')),
        burned: await rowsScanned(() => opStore.burnedThrough('s', 10_000n)),
        id: await rowsScanned(() => opStore.seqOf('s', id)),
        ids: await rowsScanned(() => lifetime.seqsOf('s', [id])),
        each: await rowsScanned(() => lifetime.seqsOfEach([{ stream: 's', opId: id }])),
        ops: await rowsScanned(() => lifetime.opsIn([range])),
        bytes: await rowsScanned(() => lifetime.bytesIn([range], 250)),
      };

      const scannedAndLeft = async (work: () => Promise<unknown>) => [
        await rowsScanned(work),
        (await client.query(`SELECT FROM stream_ops WHERE stream_id = 's'`)).rowCount,
      ];
      const append = await scannedAndLeft(() => opStore.append('s', someOps(50)));
      const life = { ...NO_LIFETIME, floor: 500n };
      const cut = await scannedAndLeft(() => lifetime.save('s', life, { cut: { after: 0n } }));
      const erase = await scannedAndLeft(() => lifetime.eraseThrough('s', 3000n));
      await transfer.saveMark({ version: 0n, id: 'move', state: 'filling', other: 'the source', base: 0n });
      const filler = transfer.filler((await transfer.mark())!);
      const remove = await scannedAndLeft(() => filler.removeOps('s', 5500n));

      expect({ reads, append, cut, erase, remove }).toEqual({
        reads: { first: 500, later: 500, head: 1, burned: 1, id: 1, ids: 1, each: 1, ops: 100, bytes: 100 },
        append: [50, 20_050],
        cut: [500, 19_550],
        erase: [1000, 17_050],
        remove: [1000, 14_550],
      });
    });

scratchTest('the plans that were kept for a log of one op suit a grown log', (scratch) =>
  expectKeptPlansToSuit(scratch, [1, 1], IDS.long),
);

scratchTest('the search for vanished streams looks each one up by its key', async (scratch) => {
  const { lifetime } = await scratch.open();
  await lifetime.enable();
  const client = await scratch.client();
  const erased = (first: number, last: number) => `
    INSERT INTO stream_lifetimes (stream_id) SELECT generate_series(${first}, ${last});
    INSERT INTO stream_erasures SELECT generate_series(${first}, ${last}), 1, 0`;
  await client.query(`${erased(1, 1)}; ANALYZE stream_lifetimes, stream_erasures; ${erased(2, 1000)}`);
  await client.query(`INSERT INTO stream_lifetimes (stream_id) VALUES ('lost'), ('s')`);
  await client.query(insertOps(5000, `'s'`, 'n + 1', 'n'));
  expect(await lifetime.vanished()).toEqual(['lost']);
  expect(await rowsScanned(() => lifetime.vanished())).toBe(1002);
});

scratchTest('beside an open snapshot, removals and heads do not reread the ops that are removed', async (scratch) => {
  const { opStore, lifetime, transfer } = await scratch.open();
  await lifetime.enable();
  const dump = await scratch.client();
  for (const stream of [`'erased'`, `'moved'`]) await dump.query(insertOps(10_000, stream, 'n + 1', 'n'));
  await dump.query('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
  await lifetime.eraseThrough('erased', 10_000n);
  for (let poll = 0; poll < 3; poll++) {
    expect(await opStore.head('erased')).toBe(10_000n);
    expect(await headsOf(opStore, ['erased'])).toEqual([10_000n]);
  }
  await transfer.saveMark({ version: 0n, id: 'move', state: 'filling', other: 'the source', base: 0n });
  await transfer.filler((await transfer.mark())!).removeOps('moved', 10_000n);
  await scratch.closeAll();

  const client = await scratch.client();
  const ofOps = `WHERE relid = 'stream_ops'::regclass`;
  const isCounted = `SELECT FROM pg_stat_user_tables ${ofOps} AND n_tup_del = 20000`;
  await until(async () => (await client.query(isCounted)).rowCount === 1);
  const { rows } = await client.query(`SELECT sum(idx_tup_read)::integer FROM pg_stat_user_indexes ${ofOps}`);
  // Each op is read once to find its part, and once to delete it.
  expect(rows[0].sum).toBeLessThan(45_000);
});
