import type { OpRewrite } from './port.ts';
import { type Sql, sql, type SqlDatabase } from './sql-lifetime.ts';

/** See OpStore.rewrite. It is one transaction, under the lock that cuts and erasures take too. */
export async function rewriteOps(database: SqlDatabase, stream: string, rewrites: readonly OpRewrite[]): Promise<void> {
  if (rewrites.length === 0 || !database.isStorable(stream)) return;
  const inPacks = rewrites.flatMap((rewrite) => database.packs?.rewrite(stream, rewrite) ?? []);
  await database.write(stream, [...inPacks, ...rewrites.map((rewrite) => updateOf(stream, rewrite))]);
}

function updateOf(stream: string, { seq, op, value, targetId }: OpRewrite): Sql {
  return sql`
    UPDATE stream_ops SET value = ${value}, target_id = ${targetId}
    WHERE stream_id = ${stream} AND seq = ${seq}
      AND op_id = ${op.opId} AND target_id = ${op.targetId} AND value IS NOT DISTINCT FROM ${op.value}
    RETURNING 1`;
}
