import { PostgresConnection, type Statement, type WriteOptions } from '../../postgres/connection.ts';

/** The pages show the entries that an index scan passes without returning them. */
const COUNTS: Statement = {
  text: `
    SELECT pg_backend_pid(), sum(pg_stat_get_xact_tuples_returned(oid))::integer,
      sum(pg_stat_get_xact_blocks_fetched(oid))::integer
    FROM pg_class WHERE relnamespace = current_schema()::regnamespace`,
  values: [],
};
type Counts = [pid: number, rows: number, pages: number];

interface Reads {
  readonly text: string;
  readonly pid: number;
  readonly rows: number;
  readonly pages: number;
}

/** Far less than a scan of a grown table. */
const READS_MAX = { rows: 50, pages: 100 };

/**
 * Runs `pass`, which makes the plans, then `grow`, and then `pass` again. Fails unless the second pass uses so many
 * kept plans, and each reads only a few rows. The adapter needs a pool of one session, and autovacuum must be off.
 */
export async function expectPlansToSurviveGrowth(
  plans: number,
  pass: () => Promise<unknown>,
  grow: () => Promise<unknown>,
): Promise<void> {
  const small = await countReads(pass);
  await grow();
  const large = await countReads(pass);
  expect(new Set([...small, ...large].map(({ pid }) => pid)).size).toBe(1);
  expect(large.filter(({ text }) => !small.some((planned) => planned.text === text))).toEqual([]);
  expect(large.filter(({ rows, pages }) => rows > READS_MAX.rows || pages > READS_MAX.pages)).toEqual([]);
  expect(new Set(large.filter(({ pages }) => pages > 0).map(({ text }) => text)).size).toBe(plans);
}

/** EXPLAIN would make a new plan, so this reads the session's counters around each transaction's statements. */
async function countReads(work: () => Promise<unknown>): Promise<Reads[]> {
  const { prototype } = PostgresConnection;
  const { read, write } = prototype;
  const reads: Reads[] = [];
  Object.assign(prototype, {
    async read(this: PostgresConnection, statement: Statement): Promise<unknown> {
      return statement.keepsPlan ? (await this.write([statement]))[0] : read.call(this, statement);
    },
    async write(this: PostgresConnection, statements: readonly Statement[], options?: WriteOptions): Promise<unknown> {
      const kept = statements.find(({ keepsPlan }) => keepsPlan);
      if (kept === undefined) return write.call(this, statements, options);
      const results = await write.call(this, [COUNTS, ...statements, COUNTS], options);
      const [, rowsBefore, pagesBefore] = results[0]![0] as Counts;
      const [pid, rows, pages] = results.at(-1)![0] as Counts;
      reads.push({ text: kept.text, pid, rows: rows - rowsBefore, pages: pages - pagesBefore });
      return results.slice(1, -1);
    },
  });
  await work().finally(() => Object.assign(prototype, { read, write }));
  return reads;
}
