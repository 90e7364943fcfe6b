import type { OpStore } from '@tidemark/op-store';
import type { StoredMark, Views } from '@tidemark/views';
import { Rebuilds } from '../epochs/rebuilds.ts';
import { type FoldTimelines, jumpedAbove } from '../epochs/restores.ts';
import { Code, type CodeOptions } from '../code/code.ts';
import { revisionsOf } from '../reducers/reducer.ts';
import { NO_METRICS, SILENT_LOG } from '../report.ts';
import { findRefusals } from '../refusals/mismatch.ts';
import { StreamRevisions } from '../code/stream-revisions.ts';
import { emptyWatermark } from '../watermark/watermark.ts';

interface ForecastOptions extends CodeOptions {
  readonly opStore: OpStore;
  readonly timelines: FoldTimelines;
  readonly views: Views;
}

export type Forecast =
  | { readonly kind: 'rebuild'; readonly ops: bigint }
  /** Without a cause, the stream goes on as it is. */
  | { readonly kind: 'keep'; readonly refusals: readonly string[] };

/**
 * Returns a function that says what a worker with this code would do with a shown epoch, once no other worker lives. It
 * changes nothing, and disregards the files of tables.
 */
export function forecaster(options: ForecastOptions): (stream: string, shown: StoredMark) => Promise<Forecast> {
  const { opStore, timelines, reducers, projections } = options;
  const wanted = new StreamRevisions(revisionsOf(reducers), undefined, projections, new Code(options));
  const rebuilds = new Rebuilds({ ...options, wanted, log: SILENT_LOG, metrics: NO_METRICS });
  return async (stream, shown) => {
    if (wanted.codeOrder(stream, shown) === 'same') return { kind: 'keep', refusals: [] };
    const step = await rebuilds.plan(stream, shown);
    if (step.kind !== 'start') {
      const refusals = step.kind === 'relabel' ? [] : findRefusals(stream, shown, wanted, true);
      return { kind: 'keep', refusals: refusals.map(({ why }) => why) };
    }
    const begun = { ...shown, watermark: { ...emptyWatermark(), foldedThrough: step.after } };
    const seqs = (await opStore.head(stream)) - step.after;
    return { kind: 'rebuild', ops: seqs - (await jumpedAbove(timelines, stream, begun)) };
  };
}
