import { tableOfRejects } from '@tidemark/tables';
import { parseStreamName } from '@tidemark/wire';
import { type Api, type Int64, segment, streamRoute } from './api.ts';
import { EXIT, Problem } from './terminal.ts';

/** A stream with records that a table has refused, although their sender got a success. */
export interface Rejects {
  readonly stream: string;
  /** null: not known, because seqs jump at a restore. */
  readonly count: bigint | null;
  /** Why the last one was refused. null: the caller may not read the stream. */
  readonly error: string | null;
}

/** A restore raises seqs to the microseconds since 1970. No stream gets this far by counting. */
const JUMP_MIN = 10n ** 15n;

/** Those of the streams that hold rejects. */
export async function rejectsIn(relay: Api, streams: readonly { readonly stream: string }[]): Promise<Rejects[]> {
  const found: Rejects[] = [];
  for (const { stream } of streams) {
    if (tableOfRejects(parseStreamName(stream)?.table ?? '') === null) continue;
    const ends = await relay.ask<{ head: Int64; floor?: Int64 }>('GET', `${streamRoute(stream)}/head`);
    const count = BigInt(ends.head) - BigInt(ends.floor ?? 0);
    const error = count > 0n ? await errorAt(relay, stream, BigInt(ends.head)) : undefined;
    if (error !== undefined) found.push({ stream, count: count < JUMP_MIN ? count : null, error });
  }
  return found;
}

/** Undefined if the op is no reject: a table without a sender may have such a name. */
async function errorAt(relay: Api, stream: string, seq: bigint): Promise<string | null | undefined> {
  try {
    const route = `/streams/${segment(stream)}/ops?since=${seq - 1n}&limit=1`;
    const [op] = (await relay.ask<{ ops: { value?: string | null }[] }>('GET', route)).ops;
    if (op === undefined) return null;
    const error = /^\{"id":"[0-9a-f]{64}","error":("(?:[^"\\]|\\.)*"),"text":/.exec(op.value ?? '')?.[1];
    return error === undefined ? undefined : (JSON.parse(error) as string);
  } catch (problem) {
    if (problem instanceof Problem && problem.exitCode === EXIT.denied) return null;
    throw problem;
  }
}
