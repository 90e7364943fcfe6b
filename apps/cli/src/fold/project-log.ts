import { eventFor, type Projection, type ReplayedOp } from '@tidemark/fold';
import { Voids } from '@tidemark/fold/voids';
import { homeOf, ownerOf } from '@tidemark/wire/partition-keys';
import type { StreamEnds } from '@tidemark/wire/responses';
import type { Target } from '../context/contexts.ts';
import { streamRoute } from '../kit/api.ts';
import { retrying } from '../kit/retrying-api.ts';
import { complain, Problem, type Progress } from '../kit/terminal.ts';
import { topicOf } from '../reading/pages.ts';
import { readSequencedOps } from '../reading/sequenced-ops.ts';
import { waitApisOf } from '../reading/services.ts';
import { fetchWatermark, rebuildStall } from '../reading/total-request.ts';
import { findUndeployedVoids, listInEffect } from '../reading/undeployed-voids.ts';
import { marksIn, waitForFold, waitForRebuild } from '../reading/wait.ts';

export interface ProjectedLog {
  /** The name of the whole table. */
  readonly stream: string;
  readonly source: Projection;
  /** In a split table, only the partition of this key is read. */
  readonly key: string | undefined;
}

export interface ProjectedPage {
  readonly stream: string;
  readonly ops: readonly ReplayedOp[];
}

/** Yields the ops that are not voided, stream by stream. Throws where no rebuild would give the states of `source`. */
export async function* readProjectedLog(
  target: Target,
  { stream: table, source, key }: ProjectedLog,
  report: Progress,
): AsyncGenerator<ProjectedPage> {
  const { relay } = waitApisOf(target, 'project');
  const voids = await fetchSettledVoids(target, table, report);
  const [, ...partitions] = await relay.streamsOf(table);
  const isSplit = partitions.length > 0;
  if (isSplit && source.table === undefined) throw unplaced(table);
  const wanted = isSplit && key !== undefined ? [homeOf(table, ownerOf(key), partitions.length)] : partitions;
  for (const stream of [table, ...wanted]) {
    const ends = await relay.request<StreamEnds>('GET', `${streamRoute(stream)}/head`);
    const [since, head] = [BigInt(ends.floor), BigInt(ends.head)];
    if (since > BigInt(ends.erased_through))
      throw new Problem([
        `retention has deleted the ops of ${stream} through seq ${since}, so its states cannot be computed`,
        'tidemark documents shows the present states',
      ]);
    for await (const page of readSequencedOps(relay, stream, { since, head })) {
      const ops = page.filter(({ op }) => !voids.includes(op));
      if (isSplit && stream === table && ops.some(({ seq, op }) => eventFor(source, seq, op))) throw unplaced(table);
      yield { stream, ops };
      const seq = page.at(-1)?.seq ?? since;
      report(`folding ${stream}: seq ${seq} of ${head}`, Number(seq - since) / Number(head - since));
    }
  }
}

export const unplaced = (table: string): Problem =>
  new Problem(
    `${table} is split, and has events that no partition key has placed, so their order is unknown: ` +
      'see "A partition key" in docs/partitions.md',
  );

/** A watermark has the voids only once the worker has folded the table, and has ended the rebuild for a new void. */
async function fetchSettledVoids(target: Target, stream: string, report: Progress): Promise<Voids> {
  const api = retrying(target.api('fold'));
  const mark = await fetchWatermark({ api, stream });
  if (marksIn(mark).every((seq) => seq === 0n)) await waitForFold(api, stream, 'head', report);
  if (mark.build && !mark.build.code_only) await waitForRebuild(api, stream, rebuildStall(stream));
  const settled = await fetchWatermark({ api, stream });
  const topic = topicOf(stream);
  const undeployed = topic && findUndeployedVoids(topic, settled);
  if (undeployed) complain(`warning: ${undeployed.what}: ${undeployed.fix}`);
  return new Voids(listInEffect(settled));
}
