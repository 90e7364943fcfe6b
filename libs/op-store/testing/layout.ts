import { layoutName, layoutOp, partitionNames } from '@tidemark/wire';
import type { OpStore } from '../port.ts';

/** Splits the table at its head, without copying its consumers, and returns the names of its partitions. */
export async function writeLayout(
  log: Pick<OpStore, 'append' | 'head'>,
  table: string,
  partitions: number,
): Promise<string[]> {
  await log.append(layoutName(table), [layoutOp({ partitions, through: await log.head(table) })]);
  return partitionNames(table, partitions);
}
