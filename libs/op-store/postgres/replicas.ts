import type { PostgresConnection } from '@tidemark/driver/postgres';
import {
  PREFIX_CANDIDATES_MAX,
  prefixesExhausted,
  prefixesFor,
  type PrefixRegistry,
  type PresenceBoard,
  registration,
} from '../port.ts';
import { assertStorable, isStorable } from './storable.ts';
import { streamLock } from './streams.ts';

const OWNED = 'SELECT prefix FROM prefix_claims WHERE stream_id = $1 AND replica_uuid = $2';

/** Claims the first of the given prefixes that is free, unless the replica owns one. */
const CLAIM = `
  INSERT INTO prefix_claims (stream_id, prefix, replica_uuid)
  SELECT $1, given.prefix, $2 FROM unnest($3::text[]) WITH ORDINALITY AS given (prefix, nth)
  WHERE NOT EXISTS (SELECT FROM prefix_claims taken WHERE taken.stream_id = $1 AND taken.prefix = given.prefix)
    AND NOT EXISTS (SELECT FROM prefix_claims owned WHERE owned.stream_id = $1 AND owned.replica_uuid = $2)
  ORDER BY nth LIMIT 1`;

/** Replicas ask again before every sync. Claims never change, so the answer to a known one takes no lock. */
export function postgresPrefixRegistry(
  connection: PostgresConnection,
  candidatesMax = PREFIX_CANDIDATES_MAX,
): PrefixRegistry {
  return {
    async register(stream, prefix, replicaUuid) {
      assertStorable(stream, { prefix, replica_uuid: replicaUuid });
      const owned = { text: OWNED, values: [stream, replicaUuid] };
      const [known] = await connection.read<[string]>(owned);
      if (known !== undefined) return registration(prefix, known[0]);
      for (const prefixes of groupsOf(prefixesFor(prefix, replicaUuid, candidatesMax))) {
        const claim = { text: CLAIM, values: [stream, replicaUuid, prefixes] };
        // Claims are never released, so what was taken stays taken, and each try may be a transaction of its own.
        const results = await connection.write<[string]>([streamLock(2, stream), claim, owned]);
        const claimed = results[2]?.[0];
        if (claimed !== undefined) return registration(prefix, claimed[0]);
      }
      throw prefixesExhausted(candidatesMax);
    },
  };
}

/** One of the first is nearly always free, so few are sent at first, then more. */
const GROUP_FIRST = 8;
const GROUP_MAX = 4096;

function* groupsOf(prefixes: Iterable<string>): Generator<string[]> {
  let group: string[] = [];
  let size = GROUP_FIRST;
  for (const prefix of prefixes) {
    group.push(prefix);
    if (group.length < size) continue;
    yield group;
    group = [];
    size = Math.min(size * 8, GROUP_MAX);
  }
  if (group.length > 0) yield group;
}

const ANNOUNCE = `
  INSERT INTO machine_presence (stream_id, machine_id, name, last_seen, interval_secs) VALUES ($1, $2, $3, $4, $5)
  ON CONFLICT (stream_id, machine_id)
  DO UPDATE SET name = excluded.name, last_seen = excluded.last_seen, interval_secs = excluded.interval_secs`;

/** Skips rows that another announcement has locked: two that wait for each other would deadlock. */
const FORGET = `
  DELETE FROM machine_presence WHERE (stream_id, machine_id) IN (
    SELECT stream_id, machine_id FROM machine_presence WHERE stream_id = $1 AND last_seen < $2 FOR UPDATE SKIP LOCKED)`;

const SEEN = `
  SELECT machine_id, name, last_seen, interval_secs FROM machine_presence
  WHERE stream_id = $1 AND last_seen >= $2 ORDER BY last_seen DESC, machine_id COLLATE "C" LIMIT $3`;

const CLEAR = 'DELETE FROM machine_presence WHERE stream_id = $1';

export function postgresPresenceBoard(connection: PostgresConnection): PresenceBoard {
  return {
    async announce(stream, { machineId, name, intervalSecs }, nowSecs, forgetBeforeSecs) {
      assertStorable(stream, { machine_id: machineId, name });
      await connection.write([
        { text: ANNOUNCE, values: [stream, machineId, name, nowSecs, intervalSecs] },
        { text: FORGET, values: [stream, forgetBeforeSecs] },
      ]);
    },
    async machines(stream, seenSinceSecs, limit) {
      if (!isStorable(stream)) return { machines: [], truncated: false };
      const values = [stream, seenSinceSecs, limit + 1];
      const rows = await connection.read<[string, string, bigint, bigint]>({ text: SEEN, values });
      const machines = rows
        .slice(0, limit)
        .map(([machineId, name, lastSeenSecs, intervalSecs]) => ({ machineId, name, lastSeenSecs, intervalSecs }));
      return { machines, truncated: rows.length > limit };
    },
    async clear(stream) {
      if (isStorable(stream)) await connection.write([{ text: CLEAR, values: [stream] }]);
    },
  };
}
