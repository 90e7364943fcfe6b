import type { Op } from '@tidemark/wire';
import type { IndexedOpStore, OpStore, PrefixRegistry, PresenceBoard, ReadPage, SequencedOp } from '../../port.ts';

/** An empty op log of its own for one case. */
export interface OpStoreHarness {
  /** Another handle on the same data each time, as another process would open. */
  open(): Promise<OpStore>;
  /** Puts an op at a seq past the port, as an older writer or a damaged disk would have left it. */
  plant(stream: string, seq: bigint, op: Op): Promise<void>;
}

/** An empty op log whose handles know which streams changed. */
export interface IndexedOpStoreHarness extends OpStoreHarness {
  open(): Promise<IndexedOpStore>;
}

/** An empty registry of its own for one case. */
export interface PrefixRegistryHarness {
  /** Another handle on the same claims each time, as another process would open. */
  open(): Promise<PrefixRegistry>;
}

/** An empty board of its own for one case. */
export interface PresenceBoardHarness {
  /** Another handle on the same rows each time, as another process would open. */
  open(): Promise<PresenceBoard>;
}

/** A well-formed op, for tests; every field can be set. */
export function anOp(fields: Partial<Op> = {}): Op {
  return {
    envelopeVersion: 1,
    opId: 'op-1',
    lamport: 7n,
    site: 42n,
    domain: 'task',
    targetKind: 'item',
    targetId: 'ab12.7x3k',
    field: 'title',
    opType: 'set',
    value: 'hello',
    author: 'alice',
    wallClock: '2026-10-12T08:15:00Z',
    extra: '{}',
    ...fields,
  };
}

/** `n` ops with the ids `prefix`-1 to `prefix`-n. */
export function someOps(n: number, prefix = 'op'): Op[] {
  return Array.from({ length: n }, (_, i) => anOp({ opId: `${prefix}-${i + 1}` }));
}

export function seqsOf(ops: readonly { readonly seq: bigint }[]): bigint[] {
  return ops.map(({ seq }) => seq);
}

export function idsOf(page: Pick<ReadPage, 'ops'>): string[] {
  return page.ops.map(({ op }) => op.opId);
}

/** Follows the cursor in pages of `limit` until it no longer moves. */
export async function readAll(store: OpStore, stream: string, limit: number): Promise<SequencedOp[]> {
  const ops: SequencedOp[] = [];
  for (let cursor = 0n; ;) {
    const page = await store.read(stream, cursor, limit);
    if (page.next === cursor) return ops;
    ops.push(...page.ops);
    cursor = page.next;
  }
}
