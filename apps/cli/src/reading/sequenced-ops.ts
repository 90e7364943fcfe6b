import type { Page } from '@tidemark/libs-client';
import { decodePage, type Op } from '@tidemark/wire';
import type { Api, ApiResponse } from '../kit/api.ts';
import { Problem } from '../kit/terminal.ts';
import { seqsOf } from './op-lines.ts';
import { pullToHead, type ReadOptions } from './to-head.ts';

/** Larger pages take more memory, and are no faster. */
const PAGE_OPS = 1000;

/** Like `readToHead`, with all fields of each op, and its seq. */
export async function* readSequencedOps(
  relay: Api,
  stream: string,
  range: Pick<ReadOptions, 'since' | 'head'>,
): AsyncGenerator<{ readonly seq: bigint; readonly op: Op }[]> {
  function decode({ text }: ApiResponse): Page {
    try {
      return decodePage(Buffer.from(text));
    } catch {
      throw relay.unexpectedResponse();
    }
  }
  async function probe(since: bigint, limit: number): Promise<Page | void> {
    for await (const page of pullToHead(relay, stream, { since, head: since + 1n, limit }, decode))
      if (page.next > since) return page;
  }

  let { since } = range;
  for await (const { ops, next } of pullToHead(relay, stream, { ...range, limit: PAGE_OPS }, decode)) {
    const seqs = await seqsOf(ops, since, next, probe);
    if (seqs.includes(null)) throw new Problem(`the log of ${stream} has changed while it was read: run this again`);
    yield ops.map((op, at) => ({ seq: seqs[at]!, op }));
    since = next;
  }
}
