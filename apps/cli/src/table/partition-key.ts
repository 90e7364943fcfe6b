import type { StreamEnds } from '@tidemark/wire/responses';
import { targetOf } from '../context/contexts.ts';
import { type Api, segment, streamRoute } from '../kit/api.ts';
import type { Call } from '../kit/command.ts';
import { UNWRITTEN } from '../kit/table-files.ts';
import { Problem } from '../kit/terminal.ts';
import { nullIfProblem } from './removal.ts';

/** Tables are often added before the services run, so the relay may be missing. Ingest then makes this check. */
export async function refuseKeyOfUsedTable(call: Call, stream: string): Promise<void> {
  if (!(await hasHadEvents(targetOf(call).api('relay'), stream).catch(nullIfProblem))) return;
  throw new Problem([`${stream} has had events, so it cannot get a partition key: choose another name`, UNWRITTEN]);
}

async function hasHadEvents(relay: Api, stream: string): Promise<boolean> {
  const { head, floor, partitions } = await relay.request<StreamEnds>('GET', `${streamRoute(stream)}/head`);
  if (partitions !== undefined || BigInt(floor) > 0n) return true;
  if (BigInt(head) === 0n) return false;
  // After a restore even a stream without ops has a head.
  const { ops } = await relay.request<{ ops: unknown[] }>('GET', `/streams/${segment(stream)}/ops?since=0&limit=1`);
  return ops.length > 0;
}
