import { rowsScanned } from '@tidemark/driver/postgres/testing';
import { NOTHING_FOLDED } from '../port.ts';
import { serverTests } from '@tidemark/tools-services/testing';
import { STREAM, Scratch, bodyOf, change } from '../testing/postgres/scratch.ts';

const postgresTest = serverTests('postgres');

function scratchTest(title: string, run: (scratch: Scratch) => Promise<void>): void {
  postgresTest(title, async ({ endpoint }) => {
    const scratch = await Scratch.make(endpoint);
    try {
      await run(scratch);
    } finally {
      await scratch.remove();
    }
  });
}

const TABLES = `
  SELECT relname FROM pg_class WHERE relkind = 'r' AND relnamespace = current_schema()::regnamespace ORDER BY relname`;
const INDEXES = `
  SELECT pg_get_expr(indpred, indrelid) FROM pg_index JOIN pg_class ON pg_class.oid = indexrelid
  WHERE relnamespace = current_schema()::regnamespace AND relname LIKE 'view_cells_by_%' ORDER BY 1`;
const INDEXED = `SELECT id, value, indexed FROM view_cells ORDER BY id`;
const only = (field: string) => `((kind = 'task'::text) AND (field = '${field}'::text) AND (indexed IS NOT NULL))`;
const [DUE, OWNER] = [
  { kind: 'task', field: 'due' },
  { kind: 'task', field: "owner's" },
];

describe('opening a database', () => {
  scratchTest('OPS-5: creates its tables once, next to others, and keeps existing data', async (scratch) => {
    await (await scratch.client()).query('CREATE TABLE stream_ops (seq bigint)');
    const views = await scratch.open();
    await views.apply(STREAM, 1, [change('a', 1)]);
    await views.saveMark(STREAM, 1, NOTHING_FOLDED, 0, new Map());
    expect(await bodyOf(await scratch.open(), 'a')).toBe('1');
    expect(await scratch.look(TABLES)).toEqual([
      'stream_ops',
      'view_cells',
      'view_format',
      'view_indexes',
      'view_marks',
      'view_parked',
      'view_seq_backfill',
      'view_seq_bounds',
    ]);
  });

  scratchTest(
    'FLD-5: eight processes that open a new database at the same time all succeed, with their indexes',
    async (scratch) => {
      const all = await Promise.all([1, 2, 3, 4, 5, 6, 7, 8].map(() => scratch.open({ poolMax: 1, indexes: [DUE] })));
      for (const [at, views] of all.entries()) await views.apply(STREAM, 1, [change(String(at), 1)]);
      expect(await scratch.look(INDEXES)).toEqual([only('due')]);
    },
  );

  scratchTest('OPS-5: a newer format is refused in one line, and stays unchanged', async (scratch) => {
    await (await scratch.open()).close();
    await scratch.look('UPDATE view_format SET format = 2');
    await expect(scratch.open()).rejects.toMatchObject({
      code: 'misconfigured',
      message: expect.stringMatching(
        /^Postgres .* has format 2 in view_format, and this build reads up to 1: start a newer build$/,
      ),
    });
    expect(await scratch.look('SELECT format FROM view_format')).toEqual(['2']);
  });

  scratchTest(
    'OPS-2: a role without the right to create tables can only open a database that has them',
    async (scratch) => {
      const role = `${scratch.name}_worker`;
      const admin = await scratch.client();
      const url = new URL(scratch.url);
      url.username = role;
      await admin.query(`CREATE ROLE ${role} LOGIN; GRANT USAGE ON SCHEMA ${scratch.name} TO ${role}`);
      try {
        await expect(scratch.open({ url: url.href })).rejects.toMatchObject({ code: 'misconfigured' });
        await scratch.open({ indexes: [DUE] });
        await admin.query(`
        GRANT SELECT, INSERT, UPDATE, DELETE ON view_cells, view_marks, view_parked TO ${role};
        GRANT SELECT ON view_format, view_indexes TO ${role}`);
        const warn = jest.fn();
        const views = await scratch.open({ url: url.href, indexes: [DUE], warn });
        expect(warn.mock.calls).toEqual([[expect.stringMatching(/grant this role .* view_seq_bounds/)]]);
        await views.apply(STREAM, 1, [change('a', 1, { kind: 'task', field: 'due' })]);
        expect(await scratch.look(INDEXED)).toEqual(['a 1 1']);
        expect(await views.searchRows(STREAM, 1, [{ from: 1n, to: 1n }], null)).toEqual({ kind: 'found' });
        await expect(scratch.open({ url: url.href })).rejects.toMatchObject({ code: 'misconfigured' });
      } finally {
        await admin.query(`DROP OWNED BY ${role}; DROP ROLE ${role}`);
      }
    },
  );

  scratchTest('OPS-2: a URL without a server fails at once', async (scratch) => {
    const url = new URL(scratch.url);
    url.pathname = '/no_such_database';
    await expect(scratch.open({ url: url.href })).rejects.toMatchObject({ code: 'unavailable' });
  });
});

describe('fields that are declared as indexed', () => {
  scratchTest('FLD-8: are also stored as jsonb, and others are not', async (scratch) => {
    const views = await scratch.open({ indexes: [DUE, OWNER] });
    expect(await scratch.look(INDEXES)).toEqual([only('due'), only("owner''s")]);
    const values = [
      ' "2026-12-01" ',
      '17.50',
      'null',
      '"\\u0000"',
      '"\\ud800"',
      '1e999999',
      '[1]',
      ` {"a":1}`,
      `"${'x'.repeat(2000)}"`,
    ];
    await views.apply(
      STREAM,
      1,
      values.map((value, at) => change(`${at}`, 1, { kind: 'task', field: 'due', value })),
    );
    await views.apply(STREAM, 1, [change('other', 1, { kind: 'task', field: 'title', value: '1' })]);
    expect((await scratch.look(INDEXED)).map((row) => row.slice(0, 40))).toEqual([
      '0  "2026-12-01"  2026-12-01',
      '1 17.50 17.5',
      '2 null ',
      '3 "\\u0000" ',
      '4 "\\ud800" ',
      '5 1e999999 ',
      '6 [1] ',
      '7  {"a":1} ',
      `8 "${'x'.repeat(37)}`,
      'other 1 ',
    ]);
    await views.saveMark(STREAM, 1, NOTHING_FOLDED, 0, new Map());
    const document = await views.document(STREAM, 'task', '1');
    expect(document?.fields.get('due')?.members.get('')?.value).toBe('17.50');
    await views.apply(STREAM, 1, [change('1', 2, { kind: 'task', field: 'due', value: '18' })]);
    await views.apply(STREAM, 1, [{ ...change('0', 1, { kind: 'task', field: 'due' }), effect: 'remove', seq: 9n }]);
    expect((await scratch.look(INDEXED)).slice(0, 2)).toEqual(['0  ', '1 18 18']);
  });

  scratchTest('FLD-8: are filled when they are declared later, for existing and new documents', async (scratch) => {
    const older = await scratch.open();
    await older.apply(STREAM, 1, [change('before', 1, { kind: 'task', field: 'due' })]);
    await scratch.open({ indexes: [DUE] });
    await older.apply(STREAM, 1, [change('after', 2, { kind: 'task', field: 'due' })]);
    expect(await scratch.look(INDEXED)).toEqual(['after 2 2', 'before 1 1']);
    await scratch.open({ indexes: [OWNER] });
    expect(await scratch.look(INDEXES)).toEqual([only("owner''s")]);
    await scratch.open();
    expect(await scratch.look(INDEXES)).toEqual([]);
  });
});

describe('the search for rows of lost ops', () => {
  const BASE = 1_800_000_000_000_000n;
  const jumpAfter = (last: bigint) => [{ from: last + 1n, to: BASE }];
  /** Writes without the adapter, as a worker of an earlier release does. */
  const insertCells = (stream: string) => `
    INSERT INTO view_cells SELECT '${stream}', 1, 'events', to_char(n, 'FM0000'), 'body', '', 'register', 0, n, 0, n, '1'
    FROM generate_series(1, 6000) AS n`;

  scratchTest('LIF-14: reads no documents if none was lost, whoever wrote them', async (scratch) => {
    const views = await scratch.open();
    await scratch.look(insertCells(STREAM));
    await views.apply(STREAM, 1, [change('new', Number(BASE) + 1)]);
    const search = () => views.searchRows(STREAM, 1, jumpAfter(6000n), null);
    expect(await search()).toEqual({ kind: 'none' });
    expect(await rowsScanned(search)).toBeLessThan(10);
    await scratch.look(`UPDATE view_cells SET seq = 6001 WHERE id = '0001'`);
    expect(await search()).toEqual({ kind: 'found' });
    await views.apply(STREAM, 1, [change('0002', 7000)]);
    expect(await views.searchRows(STREAM, 1, jumpAfter(6999n), null)).toEqual({ kind: 'found' });
  });

  scratchTest('LIF-14: reads pages of an upgraded store only until its bounds are recorded', async (scratch) => {
    await scratch.open({ keepsIndexes: true });
    for (const stream of ['a', 'b']) await scratch.look(insertCells(stream));
    const views = await scratch.open();
    const search = async (stream: string) => (await views.searchRows(stream, 1, jumpAfter(6000n), null)).kind;
    expect(await rowsScanned(() => search('a'))).toBe(2000);
    const steps: string[] = [];
    while (await views.backfillSeqBounds!()) steps.push(`${await search('a')} ${await search('b')}`);
    expect(steps).toEqual(['more more', 'none more', 'none none']);
    const bounds = await scratch.look('SELECT stream, low, high FROM view_seq_bounds ORDER BY 1');
    expect(bounds).toEqual(['a 1 6000', 'b 1 6000']);
  });
});
