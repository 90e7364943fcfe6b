import { expectPlansToSurviveGrowth, rowsScanned } from '@tidemark/driver/postgres/testing';
import { until } from '@tidemark/kernel/testing';
import { serverTests } from '@tidemark/tools-services/testing';
import { headsOf } from '../index.ts';
import { NO_LIFETIME } from '../lifetime.ts';
import { someOps } from '../testing/index.ts';
import { Scratch } from '../testing/postgres/scratch.ts';

function scratchTest(title: string, run: (scratch: Scratch) => Promise<void>): void {
  serverTests('postgres')(
    title,
    async ({ endpoint }) => {
      const scratch = await new Scratch(endpoint).make();
      await run(scratch).finally(() => scratch.remove());
    },
    60_000,
  );
}

/** The arguments are SQL expressions of `n`, which counts from 0. */
const insertOps = (count: number, stream: string, seq: string, opId: string) => `
  INSERT INTO stream_ops (
    stream_id, seq, op_id, envelope_version, lamport, site, target_kind, target_id, field, op_type, author, wall_clock)
  SELECT ${stream}, ${seq}, ${opId}, 1, 7, 42, 'item', 'i', 'title', 'set', 'bob', ''
  FROM generate_series(0, ${count - 1}) n`;

const STATISTICS = { missing: 0, 'of one other stream': 1, 'of short streams': 200, 'of single ops': 10_000 };
// Their length decides which of the two indexes looks cheaper.
const IDS = { short: `'o' || n`, long: 'md5(n::text)' };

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

/** The ops and streams of the log when it is analysed. */
const FIRST_STATISTICS = {
  missing: null,
  'of an empty log': [0, 1],
  'of one op': [1, 1],
  'of a short stream': [60, 1],
  'of a few single ops': [60, 60],
  'of single ops': [500, 500],
} as const;

for (const [statistics, analyzed] of Object.entries(FIRST_STATISTICS))
  scratchTest(`kept plans suit a grown log, with statistics ${statistics}`, async (scratch) => {
    const { opStore, lifetime } = await scratch.open({ poolMax: 1 });
    await lifetime.enable();
    const client = await scratch.client();
    const tables = ['stream_ops', 'stream_changes', 'stream_erasures'];
    for (const table of tables) await client.query(`ALTER TABLE ${table} SET (autovacuum_enabled = false)`);
    if (analyzed !== null) {
      const [ops, streams] = analyzed;
      await client.query(insertOps(ops, `'other-' || n % ${streams}`, `n / ${streams} + 1`, IDS.long));
      await client.query(`VACUUM ANALYZE ${tables.join()}`);
    }
    const fresh = someOps(12);
    const pass = async (): Promise<void> => {
      const position = await opStore.position();
      await opStore.append('s', fresh.splice(0, 1));
      await opStore.append('s', fresh.splice(0, 4));
      await opStore.appendIf('s', fresh.splice(0, 1), await opStore.head('s'));
      expect((await opStore.read('s', 0n, 5)).ops).toHaveLength(5);
      expect((await opStore.changes(position, 10)).changed).toMatchObject([{ stream: 's' }]);
    };
    // Long names fill many pages of the indexes with few rows.
    const grow = `
      ${insertOps(1000, `'s'`, 'n + 7', IDS.long)};
      INSERT INTO stream_changes SELECT (SELECT string_agg(md5(n || '-' || part), '') FROM generate_series(1, 30) part), '3'
      FROM generate_series(1, 1000) n;
      INSERT INTO stream_erasures SELECT generate_series(1, 1000), 1, 0`;
    await expectPlansToSurviveGrowth(5, pass, () => client.query(grow));
  });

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
