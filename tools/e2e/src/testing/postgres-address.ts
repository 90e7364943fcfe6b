import pg from 'pg';

/** Runs the statements on a connection of their own, and returns the rows of the last. */
export async function query(connectionString: string, ...statements: string[]): Promise<pg.QueryResult> {
  const client = new pg.Client({ connectionString });
  await client.connect();
  try {
    for (const statement of statements.slice(0, -1)) await client.query(statement);
    return await client.query(statements.at(-1)!);
  } finally {
    await client.end();
  }
}
