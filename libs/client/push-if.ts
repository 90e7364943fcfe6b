import { Fault } from '@tidemark/kernel';
import type { Op } from '@tidemark/wire';
import { Members } from './response-json.ts';
import { encode } from './push.ts';
import { pushRequest, storedIn } from './push-requests.ts';
import { type HttpResponse, type CallOptions, checkOps, type Service, ServiceError } from './service.ts';

/**
 * `pushed`: the stream has all ops, from this call or an earlier one with their ids. `head_differs`: none was stored.
 * Pull, and decide again. The ops up to `floor` are gone for good: if it is above your cursor, forget what you have
 * read and go on from there.
 */
export type PushIfOutcome<Seq = bigint> =
  | { readonly kind: 'pushed'; readonly highestSeq: Seq; readonly repeated: number }
  | { readonly kind: 'head_differs'; readonly head: Seq; readonly floor: Seq };

/**
 * Sends one request, which is safe to repeat because the relay looks at the op ids before the head. It never falls back
 * to a plain push.
 */
export async function pushIf(
  service: Service,
  stream: string,
  head: bigint,
  ops: readonly Op[],
  { signal }: CallOptions,
): Promise<PushIfOutcome> {
  checkOps(ops);
  const push = pushRequest(stream, ops.map(textOf).join(), signal);
  const request = { ...push, path: `/v1${push.path}?head=${head}`, answers: [412] };
  return service.call(request, (response): PushIfOutcome => {
    if (response.status !== 412) return pushedIn(response, ops.length);
    const members = Members.of(response.body);
    return { kind: 'head_differs', head: members.int64('head'), floor: members.int64('floor') };
  });
}

function pushedIn(response: HttpResponse, ops: number): PushIfOutcome {
  const { seq, repeated } = storedIn(response, { ops });
  if (seq === null || repeated === null) throw new Fault('invalid', 'Tidemark-Seq or Tidemark-Repeated is missing');
  return { kind: 'pushed', highestSeq: seq, repeated };
}

function textOf(op: Op, at: number): string {
  const encoded = encode(op);
  if (encoded.kind === 'text') return encoded.text;
  throw new ServiceError(`ops[${at}]: ${encoded.reason}`, { status: null, outcome: 'not-done' });
}
