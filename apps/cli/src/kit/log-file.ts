import { existsSync } from 'node:fs';
import { messageOf, Problem } from './terminal.ts';

/** Refuses a SQLite log on which no service would start because of a move. `outcome` begins the error. */
export async function refuseMovedLog(log: string, outcome: string): Promise<void> {
  const isMoved = await hasRow(log, 'log_move', `state IN ('sealed', 'filling', 'returning')`).catch(
    (error: unknown) => {
      throw new Problem(`${outcome}: cannot read ${log}: ${messageOf(error)}; run tidemark doctor`);
    },
  );
  if (isMoved)
    throw new Problem(
      `${outcome}: ${log} is stale or incomplete after tidemark log move; use the services' current settings`,
    );
}

/** Uses plain SQL, because opening the file as a store would migrate it. */
export async function hasRow(log: string, table: string, condition: string): Promise<boolean> {
  if (!existsSync(log)) return false;
  const { default: Sqlite } = await import('better-sqlite3');
  const db = new Sqlite(log);
  try {
    if (db.prepare('SELECT 1 FROM sqlite_schema WHERE name = ?').get(table) === undefined) return false;
    return db.prepare(`SELECT 1 FROM ${table} WHERE ${condition}`).get() !== undefined;
  } finally {
    db.close();
  }
}
