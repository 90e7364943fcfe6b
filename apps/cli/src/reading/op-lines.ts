import type { Page } from '@tidemark/libs-client';
import type { Op } from '@tidemark/wire';
import { shortened } from '../kit/terminal.ts';

/** Formats an op for a pipe. Programs may parse this line. */
export const lineOf = (op: Op): string => `${op.opId}  ${effectOf(op)}`;

const effectOf = ({ opType, targetKind, targetId, field, value }: Op): string =>
  `${opType}  ${targetKind}/${targetId}  ${field}  ${shortened(value ?? '')}`.trimEnd();

/** Reads at most `limit` ops after `since` again. */
type Probe = (since: bigint, limit: number) => Promise<Page | void>;

/**
 * Formats ops for people, with the seq and the time first. The time is the writer's, or for an event the time of
 * arrival.
 */
export async function linesWithSeqs({ ops, next }: Page, since: bigint, probe: Probe): Promise<string[]> {
  const seqs = await seqsOf(ops, since, next, probe);
  const times = ops.map(({ wallClock }) => shortened(wallClock, 40) || '-');
  const timeChars = times.reduce((most, { length }) => Math.max(most, length), 0);
  return ops.map((op, at) => {
    const seq = String(seqs[at] ?? '?').padStart(String(next).length);
    return `${seq}  ${times[at]!.padEnd(timeChars)}  ${effectOf(op)}`;
  });
}

/**
 * A page only gives the seq where it ends, and only a full page surely ends at an op. If it spans a gap, as after a
 * restore, its first half is read again until no part has a gap. A seq is null if the log has changed in the meantime.
 */
export async function seqsOf(
  ops: readonly Op[],
  since: bigint,
  last: bigint,
  probe: Probe,
): Promise<(bigint | null)[]> {
  const count = BigInt(ops.length);
  if (count === 0n || last - since === count) return ops.map((_, at) => last - count + BigInt(at + 1));
  const half = await probe(since, Math.ceil(ops.length / 2));
  if (!half?.ops.length || half.ops.at(-1)?.opId !== ops[half.ops.length - 1]?.opId) return ops.map(() => null);
  if (count === 1n) return [half.next];
  return [
    ...(await seqsOf(ops.slice(0, half.ops.length), since, half.next, probe)),
    ...(await seqsOf(ops.slice(half.ops.length), half.next, last, probe)),
  ];
}
