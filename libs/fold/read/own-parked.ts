import { PUSH_OPS_MAX, highest } from '@tidemark/kernel';
import type { OpStore } from '@tidemark/op-store';
import type { ParkedOp, Views } from '@tidemark/views';

interface Stores {
  readonly opStore: Pick<OpStore, 'readAhead'>;
  readonly views: Pick<Views, 'parked'>;
}

/**
 * Returns a parked op that may belong to the push which ends at `through`: one of the same site, at most a push
 * earlier. A damaged op has no known site, so it counts for every writer.
 */
export async function findOwnParked(
  { opStore, views }: Stores,
  stream: string,
  epoch: number,
  through: bigint,
): Promise<ParkedOp | undefined> {
  const listed = await views.parked(stream, epoch, highest(0n, through - BigInt(PUSH_OPS_MAX)), PUSH_OPS_MAX);
  let unread = listed.filter(({ seq }) => seq <= through);
  if (unread.length === 0) return undefined;
  const [last] = await opStore.readAhead(stream, through - 1n, 1);
  const site = last?.seq === through ? last.op?.site : undefined;
  while (unread.length > 0) {
    const after = unread[0]!.seq - 1n;
    const page = await opStore.readAhead(stream, after, Number(unread.at(-1)!.seq - after));
    const own = new Set(page.filter(({ op }) => op === null || op.site === site).map(({ seq }) => seq));
    const found = unread.find(({ seq }) => seq === through || own.has(seq));
    if (found !== undefined) return found;
    // A page of large ops ends early.
    unread = unread.filter(({ seq }) => seq > (page.at(-1)?.seq ?? through));
  }
  return undefined;
}
