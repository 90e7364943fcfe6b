// Finds the streams that hold data of a table, and are therefore erased with it.
import { Fault, asFault } from '@tidemark/kernel';
import { type Layouts, type OpStore, type StreamHead, readEnd } from '@tidemark/op-store';
import { holdsOnlyRejects, rejectsTable } from '@tidemark/tables';
import { parseStreamName, streamName } from '@tidemark/wire';

interface DependentsOptions {
  readonly opStore: OpStore;
  readonly layouts: Layouts;
}

/**
 * Returns each dependent stream with the head up to which it was examined. One that is already empty is included,
 * because its last erasure may have been interrupted. It changes nothing.
 */
export async function findDependents(options: DependentsOptions, stream: string): Promise<StreamHead[]> {
  const topic = parseStreamName(stream);
  if (topic === null) return [];
  const rejects = streamName(topic.tenant, rejectsTable(topic.table));
  return findRejects(options, rejects).catch((cause: unknown) => {
    const { code, message } = asFault(cause);
    throw new Fault(code, `not erased: cannot tell whether ${rejects} holds its rejects; ${message}`, { cause });
  });
}

async function findRejects({ opStore, layouts }: DependentsOptions, stream: string): Promise<StreamHead[]> {
  const head = await opStore.head(stream);
  // Only a real table can be split.
  if (head === 0n || (await layouts.of(stream)) !== null) return [];
  const { erasedThrough, endsViews } = await readEnd(opStore, stream);
  // A release before 0.14.0 has emptied it. It may be a real table, whose documents are then its last copy.
  if (erasedThrough >= head && !endsViews) return [];
  const floor = await opStore.floor(stream);
  const readAfter = async (seq: bigint) => (await opStore.read(stream, seq, 1)).ops[0]?.op;
  return (await holdsOnlyRejects({ floor, head }, readAfter)) ? [{ stream, head }] : [];
}
