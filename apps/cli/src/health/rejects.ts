import { parseReject, tableOfRejects } from '@tidemark/tables';
import { parseStreamName } from '@tidemark/wire';
import type { RejectsFacts } from '@tidemark/wire/checks';
import type { PulledOps, StreamBounds } from '@tidemark/wire/responses';
import { type Api, segment, streamRoute, type Read } from '../kit/api.ts';
import { EXIT, Problem } from '../kit/terminal.ts';

/** A restore raises seqs to the microseconds since 1970. No stream gets this far by counting. */
const JUMP_MIN = 10n ** 15n;

/**
 * Returns the streams that hold rejects. The relay tells only a caller who may read them whether they were erased. For
 * other callers `observed` is called once. It returns what the fold-worker lists as rejects, or null if the fold-worker
 * cannot be asked.
 */
export async function rejectsIn(
  relay: Api,
  streams: readonly { readonly stream: string }[],
  observed: () => Promise<readonly Read<StreamBounds>[] | null>,
): Promise<RejectsFacts[]> {
  const found: RejectsFacts[] = [];
  const unread: string[] = [];
  for (const { stream } of streams) {
    if (tableOfRejects(parseStreamName(stream)?.table ?? '') === null) continue;
    try {
      found.push(...(await read(relay, stream)));
    } catch (problem) {
      if (!(problem instanceof Problem) || problem.exitCode !== EXIT.denied) throw problem;
      unread.push(stream);
    }
  }
  const listed = unread.length === 0 ? [] : await observed();
  for (const stream of unread) {
    const ends = listed?.find((entry) => entry.stream === stream);
    if (listed === null || ends !== undefined) found.push({ stream, count: ends ? countOf(ends) : null, error: null });
  }
  return found;
}

/**
 * Returns nothing if the stream is empty or its last op is not a reject, since a table without a sender may have such a
 * name.
 */
async function read(relay: Api, stream: string): Promise<RejectsFacts[]> {
  const ends = await relay.request<StreamBounds>('GET', `${streamRoute(stream)}/head`);
  const count = countOf(ends);
  if (count === 0n) return [];
  const route = `/streams/${segment(stream)}/ops?since=${BigInt(ends.head) - 1n}&limit=1`;
  const [op] = (await relay.request<PulledOps>('GET', route)).ops;
  if (op === undefined) return [{ stream, count, error: null }];
  const reject = parseReject(op.value ?? '');
  return reject === null ? [] : [{ stream, count, error: reject.error }];
}

function countOf({ head, floor }: Read<StreamBounds>): bigint | null {
  const count = BigInt(head) - BigInt(floor);
  return count < JUMP_MIN ? count : null;
}
