import { type PostgresConnection, changeIfPossible } from '@tidemark/driver/postgres';
import type { Roster, RosterEntry } from '../port.ts';
import { SCHEMA } from './schema.ts';

/**
 * This table needs no new format, since earlier releases ignore it. It is unlogged, because a row is worth nothing
 * after a crash or a failover.
 */
const TABLE = `
  CREATE UNLOGGED TABLE IF NOT EXISTS view_workers (
    worker       text COLLATE "C" PRIMARY KEY,
    team         text NOT NULL,
    busy_streams bigint NOT NULL,
    busy_ops     bigint NOT NULL,
    listed_until timestamptz NOT NULL)`;

const EXISTS = `SELECT FROM pg_class WHERE oid = to_regclass('view_workers')`;

/** The select does not see the insert. Rows are skipped while they are locked, so that no worker waits for another. */
const RENEW = `
  WITH renewed AS (
    INSERT INTO view_workers VALUES ($1, $2, $3, $4, now() + $5 * interval '1 millisecond')
    ON CONFLICT (worker) DO UPDATE SET team = excluded.team, busy_streams = excluded.busy_streams,
      busy_ops = excluded.busy_ops, listed_until = excluded.listed_until
  ), forgotten AS (
    DELETE FROM view_workers WHERE worker IN (
      SELECT worker FROM view_workers WHERE worker <> $1 AND listed_until < now() - interval '1 minute'
      FOR UPDATE SKIP LOCKED)
  )
  SELECT worker, team, busy_streams, busy_ops FROM view_workers WHERE worker <> $1 AND listed_until > now()`;

/** Null, after a warning: the table cannot be created. */
export async function openRoster(
  connection: PostgresConnection,
  warn: (message: string) => void,
): Promise<Roster | null> {
  const fix = await changeIfPossible(connection, SCHEMA.lockClass, EXISTS, TABLE, 'the fold-worker');
  if (fix !== null) {
    warn(`view_workers cannot be created next to view_marks, so this worker folds every stream: ${fix}`);
    return null;
  }
  return {
    async renew({ worker, team, busy }, forMs) {
      const values = [worker, team, busy.streams, busy.ops, forMs];
      const [rows] = await connection.write<[string, string, bigint, bigint]>([{ text: RENEW, values }], {
        sync: 'never',
      });
      return rows!.map(([other, otherTeam, streams, ops]): RosterEntry => ({
        worker: other,
        team: otherTeam,
        busy: { streams: Number(streams), ops },
      }));
    },
    async leave(worker) {
      await connection.write([{ text: 'DELETE FROM view_workers WHERE worker = $1', values: [worker] }]);
    },
  };
}
