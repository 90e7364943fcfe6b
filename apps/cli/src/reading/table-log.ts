import { setTimeout as sleep } from 'node:timers/promises';
import { connectRelay, type Page, ServiceError } from '@tidemark/libs-client';
import type { Op } from '@tidemark/wire';
import type { StreamEnds } from '@tidemark/wire/responses';
import { type Api, streamRoute } from '../kit/api.ts';
import { Stall } from '../kit/queue.ts';
import type { Progress } from '../kit/terminal.ts';

const PAGE_OPS = 10_000;
const POLL_MS = 200;

/** Yields the ops of a table's stream and of its partitions, through the heads that they have when they are reached. */
export async function* readTableLog(
  relay: Api,
  table: string,
  report: Progress,
  onDeleted: (stream: string, floor: bigint) => void = () => {},
): AsyncGenerator<readonly Op[]> {
  for (const stream of await relay.streamsOf(table)) {
    const { floor, head } = await relay.request<StreamEnds>('GET', `${streamRoute(stream)}/head`);
    if (BigInt(floor) > 0n) onDeleted(stream, BigInt(floor));
    const stall = new Stall(`${stream} cannot be read through seq ${head}: see tidemark doctor`);
    for (let cursor = BigInt(floor); cursor < BigInt(head); stall.check()) {
      report(`reading ${stream}: seq ${cursor} of ${head}`);
      const page = await pull(relay, stream, cursor);
      if (page === null) break;
      yield page.ops;
      // On DynamoDB a pull can end below the head for a moment.
      if (page.next === cursor) await sleep(POLL_MS);
      else stall.moved();
      cursor = page.next;
    }
  }
}

/** Returns null at the end of a split table's old stream. */
async function pull(relay: Api, stream: string, since: bigint): Promise<Page | null> {
  try {
    return await connectRelay(relay.connection).pull(stream, since, { limit: PAGE_OPS });
  } catch (error) {
    if (!(error instanceof ServiceError)) throw error;
    if (error.status === 409 && error.partitions !== undefined) return null;
    throw relay.failure(error);
  }
}
