import type { Handle } from '@tidemark/driver/sqlite';
import {
  PREFIX_CANDIDATES_MAX,
  prefixesExhausted,
  prefixesFor,
  type PrefixRegistry,
  type PresenceBoard,
  type PresentMachine,
  registration,
} from '../port.ts';
import type { Announce, ClaimPrefix } from './commands.ts';
import type { SqliteConnection } from './connection.ts';

const OWNED = 'SELECT prefix FROM prefix_claims WHERE stream_id = ? AND replica_uuid = ?';
const OWNER = 'SELECT 1 FROM prefix_claims WHERE stream_id = ? AND prefix = ?';

/**
 * Replicas ask again before every sync. Claims never change, so the answer to a known one takes no write. A new one
 * claims the first prefix that looks free, and looks again if another replica was faster.
 */
export function sqlitePrefixRegistry(
  connection: SqliteConnection,
  candidatesMax = PREFIX_CANDIDATES_MAX,
): PrefixRegistry {
  const { handle } = connection;
  const owned = handle.prepare<[string, string], string>(OWNED).pluck();
  const owner = handle.prepare<[string, string]>(OWNER);

  const freeFor = (stream: string, requested: string, replicaUuid: string): string => {
    for (const prefix of prefixesFor(requested, replicaUuid, candidatesMax))
      if (owner.get(stream, prefix) === undefined) return prefix;
    throw prefixesExhausted(candidatesMax);
  };

  return {
    async register(stream, requested, replicaUuid) {
      for (;;) {
        const known = await connection.read(() => owned.get(stream, replicaUuid));
        if (known !== undefined) return registration(requested, known);
        const prefix = await connection.read(() => freeFor(stream, requested, replicaUuid));
        const claimed = await connection.write({ kind: 'claim', stream, prefix, replicaUuid });
        if (claimed !== null) return registration(requested, claimed);
      }
    },
  };
}

/** The writer calls this in its transaction. A replica keeps the prefix that it has. */
export function prepareClaim(handle: Handle): (claim: ClaimPrefix) => string | null {
  const owned = handle.prepare<[string, string], string>(OWNED).pluck();
  const owner = handle.prepare<[string, string]>(OWNER);
  const claim = handle.prepare('INSERT INTO prefix_claims (stream_id, prefix, replica_uuid) VALUES (?, ?, ?)');
  return ({ stream, prefix, replicaUuid }) => {
    const already = owned.get(stream, replicaUuid);
    if (already !== undefined) return already;
    if (owner.get(stream, prefix) !== undefined) return null;
    claim.run(stream, prefix, replicaUuid);
    return prefix;
  };
}

type Row = [machineId: string, name: string, lastSeenSecs: bigint, intervalSecs: bigint];

const SEEN = `
  SELECT machine_id, name, last_seen, interval_secs FROM machine_presence
  WHERE stream_id = ? AND last_seen >= ? ORDER BY last_seen DESC, machine_id LIMIT ?`;

const CLEAR = 'DELETE FROM machine_presence WHERE stream_id = ?';

export function sqlitePresenceBoard(connection: SqliteConnection): PresenceBoard {
  const seen = connection.handle.prepare<[string, bigint, number], Row>(SEEN).raw().safeIntegers();
  return {
    announce: async (stream, { machineId, name, intervalSecs }, nowSecs, forgetBeforeSecs) => {
      const times = { nowSecs, forgetBeforeSecs };
      await connection.write({ kind: 'announce', stream, machineId, name, intervalSecs, ...times });
    },
    machines: (stream, seenSinceSecs, limit) =>
      connection.read(() => {
        const machines = Array.from(seen.iterate(stream, seenSinceSecs, limit + 1), toMachine);
        return { machines: machines.slice(0, limit), truncated: machines.length > limit };
      }),
    clear: async (stream) => {
      await connection.write({ kind: 'statements', statements: [{ text: CLEAR, values: [stream] }] });
    },
  };
}

function toMachine([machineId, name, lastSeenSecs, intervalSecs]: Row): PresentMachine {
  return { machineId, name, lastSeenSecs, intervalSecs };
}

const ANNOUNCE = `
  INSERT INTO machine_presence (stream_id, machine_id, name, last_seen, interval_secs) VALUES (?, ?, ?, ?, ?)
  ON CONFLICT (stream_id, machine_id)
  DO UPDATE SET name = excluded.name, last_seen = excluded.last_seen, interval_secs = excluded.interval_secs`;

const FORGET = 'DELETE FROM machine_presence WHERE stream_id = ? AND last_seen < ?';

/** The writer calls this in its transaction. */
export function prepareAnnounce(handle: Handle): (announce: Announce) => null {
  const announce = handle.prepare(ANNOUNCE);
  const forget = handle.prepare(FORGET);
  return ({ stream, machineId, name, nowSecs, intervalSecs, forgetBeforeSecs }) => {
    announce.run(stream, machineId, name, nowSecs, intervalSecs);
    forget.run(stream, forgetBeforeSecs);
    return null;
  };
}
