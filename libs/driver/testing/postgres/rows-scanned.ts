import { PostgresConnection, type RunStatement, type Statement } from '../../postgres/connection.ts';

interface Plan {
  readonly 'Actual Rows': number;
  readonly 'Actual Loops': number;
  readonly 'Rows Removed by Filter'?: number;
  readonly Plans?: readonly Plan[];
}

function mostRows(plan: Plan): number {
  const rows = (plan['Actual Rows'] + (plan['Rows Removed by Filter'] ?? 0)) * plan['Actual Loops'];
  return Math.max(rows, ...(plan.Plans ?? []).map(mostRows));
}

/** The most rows that one plan node scans in the reads of `work`, with the planner settings of their transactions. */
export async function rowsScanned(work: () => Promise<unknown>): Promise<number> {
  const { prototype } = PostgresConnection;
  const { read, snapshot } = prototype;
  const counts: number[] = [];
  const explaining =
    (run: RunStatement): RunStatement =>
    async (statement) => {
      const text = `EXPLAIN (ANALYZE, FORMAT JSON) ${statement.text}`;
      for (const [plans] of await run<[string | [{ Plan: Plan }]]>({ text, values: statement.values }))
        counts.push(mostRows((typeof plans === 'string' ? JSON.parse(plans) : plans)[0].Plan));
      return run(statement);
    };
  Object.assign(prototype, {
    read(this: PostgresConnection, statement: Statement): Promise<unknown> {
      return explaining(read.bind(this))(statement);
    },
    snapshot(this: PostgresConnection, reads: (run: RunStatement) => Promise<unknown>): Promise<unknown> {
      return snapshot.call(this, (run) => reads(explaining(run)));
    },
  });
  await work().finally(() => Object.assign(prototype, { read, snapshot }));
  if (counts.length === 0) throw new Error('the work read nothing from Postgres');
  return Math.max(...counts);
}
