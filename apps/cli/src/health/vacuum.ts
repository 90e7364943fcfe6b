import type { DatabaseFacts } from '@tidemark/stores/maintenance';

type Holder = DatabaseFacts['vacuumHolders'][number];

const SECONDS_MAX = 600;
/**
 * The limit where Postgres tells no time: for slots, for standbys, and without `pg_read_all_stats` for the sessions of
 * other roles. A busy server passes a lower one within a standby's normal delay.
 */
const TRANSACTIONS_MAX = 100_000;

/** Describes the oldest of what has held back vacuum for long, or returns null if nothing has. */
export function describeHeldVacuum(holders: readonly Holder[]): { what: string; fix: string } | null {
  const [oldest] = holders.filter(isOld).toSorted(oldestFirst);
  if (oldest === undefined) return null;
  const { name, fix } = describeHolder(oldest);
  const age =
    oldest.seconds === null ? `${oldest.transactions} transactions` : `${Math.floor(oldest.seconds / 60)} minutes`;
  return { what: `${name} has held back vacuum in Postgres for ${age}, so each event costs more than the last`, fix };
}

function isOld({ seconds, transactions }: Holder): boolean {
  return seconds === null ? transactions >= TRANSACTIONS_MAX : seconds >= SECONDS_MAX;
}

function oldestFirst(a: Holder, b: Holder): number {
  return b.transactions - a.transactions || Number(b.isOrigin) - Number(a.isOrigin);
}

function describeHolder({ kind, id, program }: Holder): { name: string; fix: string } {
  const pid = program === '' ? `pid ${id}` : `pid ${id} (${program})`;
  switch (kind) {
    case 'session':
      return {
        name: `the transaction of ${pid}`,
        fix: `let it finish, or end it with SELECT pg_terminate_backend(${id}); if it is a dump, prefer physical backups`,
      };
    case 'standby':
      return {
        name: `the standby of ${pid}`,
        fix: 'end the long query on that standby, or turn its hot_standby_feedback off',
      };
    case 'slot':
      return {
        name: `the replication slot ${id}`,
        fix: `start its standby, or end the long query there; if it is gone for good, run SELECT pg_drop_replication_slot(${id})`,
      };
    case 'prepared':
      return {
        name: `the prepared transaction ${id}`,
        fix: `in its database, run COMMIT PREPARED ${id} or ROLLBACK PREPARED ${id}`,
      };
  }
}
