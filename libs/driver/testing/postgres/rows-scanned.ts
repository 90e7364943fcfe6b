import { PostgresConnection, type RunStatement, type Statement, type WriteOptions } from '../../postgres/connection.ts';

interface Plan {
  readonly 'Actual Rows': number;
  readonly 'Actual Loops': number;
  readonly 'Rows Removed by Filter'?: number;
  readonly 'Rows Removed by Join Filter'?: number;
  readonly Plans?: readonly Plan[];
}

function mostRows(plan: Plan): number {
  const removed = (plan['Rows Removed by Filter'] ?? 0) + (plan['Rows Removed by Join Filter'] ?? 0);
  const rows = (plan['Actual Rows'] + removed) * plan['Actual Loops'];
  return Math.max(rows, ...(plan.Plans ?? []).map(mostRows));
}

type PlanRow = [string | [{ Plan: Plan }]];

const explain = ({ text, values }: Statement): Statement => ({
  text: `EXPLAIN (ANALYZE, FORMAT JSON) ${text}`,
  values,
});

/** The most rows that one plan node scans in the reads, inserts and deletes of `work`, with their settings. */
export async function rowsScanned(work: () => Promise<unknown>): Promise<number> {
  const { prototype } = PostgresConnection;
  const { read, snapshot, write } = prototype;
  const counts: number[] = [];
  const count = (rows: readonly PlanRow[]): void => {
    for (const [plans] of rows) counts.push(mostRows((typeof plans === 'string' ? JSON.parse(plans) : plans)[0].Plan));
  };
  const explaining =
    (run: RunStatement): RunStatement =>
    async (statement) => {
      count(await run<PlanRow>(explain(statement)));
      return run(statement);
    };
  Object.assign(prototype, {
    read(this: PostgresConnection, statement: Statement): Promise<unknown> {
      return explaining(read.bind(this))(statement);
    },
    snapshot(this: PostgresConnection, reads: (run: RunStatement) => Promise<unknown>): Promise<unknown> {
      return snapshot.call(this, (run) => reads(explaining(run)));
    },
    async write(this: PostgresConnection, statements: readonly Statement[], options?: WriteOptions): Promise<unknown> {
      const dryRun = [
        { text: 'SAVEPOINT dry_run', values: [] },
        ...statements.map((statement) =>
          /DELETE FROM|INSERT INTO/.test(statement.text) ? explain(statement) : statement,
        ),
        { text: 'ROLLBACK TO dry_run', values: [] },
      ];
      const results = await write.call(this, dryRun, options);
      count(results.filter((_, at) => dryRun[at]!.text.startsWith('EXPLAIN')).flat() as PlanRow[]);
      return write.call(this, statements, options);
    },
  });
  await work().finally(() => Object.assign(prototype, { read, snapshot, write }));
  if (counts.length === 0) throw new Error('the work read nothing from Postgres');
  return Math.max(...counts);
}
