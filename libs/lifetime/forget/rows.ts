import { Fault, mapConcurrent } from '@tidemark/kernel';
import { type OpRewrite, untilSaved } from '@tidemark/op-store';
import type { Op } from '@tidemark/wire';
import { forgottenLike } from '@tidemark/wire/forget';
import type { LifetimeOptions } from '../options.ts';

export type OpsBySeq = ReadonlyMap<bigint, Op>;

const READS_MAX = 8;
/** On SQLite all appends wait for a transaction of this many rewrites, each of which may pack 255 ops again. */
const PART_OPS = 16;

/** Gives the rows the stand-ins of these ops. It ends only when it has read each row with them, or found it gone. */
export async function rewriteRows(options: LifetimeOptions, stream: string, ops: OpsBySeq): Promise<void> {
  const seqs = [...ops.keys()];
  for (let at = 0; at < seqs.length; at += PART_OPS) {
    await untilSaved(async () => {
      const rewrites: OpRewrite[] = [];
      for (const [seq, op] of await readRows(options, stream, seqs.slice(at, at + PART_OPS))) {
        const wanted = ops.get(seq)!;
        const next = op.opId === wanted.opId ? forgottenLike(wanted, op) : op;
        if (next !== op) rewrites.push({ seq, op, value: next.value, targetId: next.targetId });
      }
      if (rewrites.length > 0) await options.database.rewrite(stream, rewrites);
      return rewrites.length === 0;
    });
  }
}

/** Returns the ops that the database has at these seqs. Throws `corrupt` if one cannot be read. */
export async function readRows(
  { database }: LifetimeOptions,
  stream: string,
  seqs: readonly bigint[],
): Promise<OpsBySeq> {
  const pages = await mapConcurrent(seqs, READS_MAX, (seq) => database.readAhead(stream, seq - 1n, 1));
  const rows = new Map<bigint, Op>();
  for (const [nth, [seen]] of pages.entries()) {
    if (seen === undefined || seen.seq !== seqs[nth]) continue;
    if (seen.op === null) throw new Fault('corrupt', seen.problem);
    rows.set(seen.seq, seen.op);
  }
  return rows;
}
