/** Shared by the specs of reads. */
import type { ReadPage } from '../../index.ts';
import { anOp } from '../index.ts';
import { SpecStore } from './store.ts';

/** The request that judges a hole. */
export const JUDGE = 'TransactGetItems';

/** A stream `s` with ops at those seqs alone, and that counter. */
export async function withOps(endpoint: string, seqs: readonly number[], counter: bigint): Promise<SpecStore> {
  const spec = await SpecStore.make(endpoint);
  for (const seq of seqs) await spec.plant('s', BigInt(seq), anOp({ opId: `op-${seq}` }));
  await spec.plantCounter('s', counter);
  return spec;
}

export function seqsOf({ ops }: Pick<ReadPage, 'ops'>): bigint[] {
  return ops.map(({ seq }) => seq);
}

export function range(from: number, to: number): bigint[] {
  return Array.from({ length: to - from + 1 }, (_, i) => BigInt(from + i));
}
