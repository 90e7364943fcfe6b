import type { PostgresConnection } from '@tidemark/driver/postgres';
import type { Member } from '../port.ts';
import { type RegisterRow, toRegisters } from '../rows.ts';
import { isStorable } from './schema.ts';

/** A look-up for each id: with old statistics the planner would rather read the whole kind. */
const SEVERAL = `
  SELECT wanted.id, rank, lamport, site, seq, value FROM unnest($5::text[]) AS wanted (id), LATERAL (
    SELECT * FROM view_cells
    WHERE stream = $1 AND epoch = $2 AND kind = $3 AND id = wanted.id AND field = $4 AND member = $6 LIMIT 1) AS cell
  WHERE value IS NOT NULL`;

export async function readRegisters(
  connection: PostgresConnection,
  stream: string,
  epoch: number,
  kind: string,
  field: string,
  ids: readonly string[],
  member = '',
): Promise<ReadonlyMap<string, Member>> {
  const values = [stream, epoch, kind, field, ids.filter((id) => isStorable(id)), member];
  return toRegisters(await connection.read<RegisterRow>({ text: SEVERAL, values, keepsPlan: true }));
}
