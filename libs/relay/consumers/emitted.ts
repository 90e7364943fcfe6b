import type { OpStore } from '@tidemark/op-store';
import { causeIn, mayBeEmitted, parseStreamName, withoutPartition } from '@tidemark/wire';
import type { ConsumerStatus } from '@tidemark/wire/responses';

/**
 * Returns where the records of a stream come from, if a projection has emitted its newest op. Only that op tells it
 * from a real table with such a name. Retention never cuts the newest op.
 */
export async function findEmitted(
  log: Pick<OpStore, 'readAhead'>,
  stream: string,
  head: bigint,
): Promise<ConsumerStatus['emitted']> {
  const table = parseStreamName(stream)?.table;
  if (table === undefined || !mayBeEmitted(table) || head === 0n) return undefined;
  const [newest] = await log.readAhead(stream, head - 1n, 1);
  const cause = newest?.op && causeIn(newest.op);
  return cause ? { table, source: withoutPartition(cause.stream) } : undefined;
}
