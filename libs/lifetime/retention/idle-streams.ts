/**
 * Finds the streams for which retention has work.
 *
 * A log may have very many streams, and in most of them nothing is due. `cut.ts` would need several requests for each
 * stream to find that out. This file asks the same `nextStep` for a whole page of streams, and batches the reads that
 * it needs. It saves only notes: the current head, and when to check the stream again. A stream that has work, or that
 * the batched reads cannot decide, goes on to `cut.ts`.
 */
import type { Segment, StreamHead, StreamLifetime } from '@tidemark/op-store';
import { changeEach, readLifetimes, shortRanges } from '../pages.ts';
import { lineOf, SegmentDraft } from '../read/segment.ts';
import { type CutOptions, segmentOpsOf } from './cut.ts';
import { type CutStep, nextStep, type Readings } from './cut-step.ts';
import { agedThrough, hasIdsWork, headNote } from './due.ts';
import type { RetentionRule } from './rules.ts';

export interface RuledStream extends StreamHead {
  readonly rule: RetentionRule;
}

/** Notes the heads, and returns the streams that need a StreamCut. It changes no op and no segment. */
export async function withoutIdle(options: CutOptions, page: readonly RuledStream[]): Promise<RuledStream[]> {
  const nowMs = options.clock.now();
  const ruled = new Map(page.map((entry) => [entry.stream, entry]));
  const states = await readLifetimes(options, [...ruled.keys()]);
  await changeEach(options, states, (state, stream) => headNote(state, ruled.get(stream)!, nowMs));

  const readings = new Map<string, Readings>();
  const stepOf = (stream: string) =>
    firstStep(options, ruled.get(stream)!, states.get(stream)!, readings.get(stream), nowMs);
  const needing = (...wanted: (keyof Readings)[]) =>
    page.filter(({ stream }) => {
      const step = stepOf(stream);
      return step.kind === 'read' && wanted.includes(step.what);
    });

  const listing = needing('oldest').map(({ stream }) => ({ stream, after: states.get(stream)!.floor }));
  const oldest: (Segment | null)[] = await options.lifetime.segmentsAbove(listing);
  for (const [nth, { stream }] of listing.entries()) readings.set(stream, { oldest: oldest[nth] ?? null });

  const ends = needing('agedDraft', 'longestDraft');
  const ranges = ends.map(({ stream, head }) => ({ stream, after: states.get(stream)!.listed, through: head - 1n }));
  const steps = new Map<string, CutStep>();
  for await (const { stream, after, ops } of shortRanges(options, ranges)) {
    if (!ops.every((seenOp) => seenOp.op !== null)) continue;
    const draft = new SegmentDraft(after, states.get(stream)!.chain);
    for (const op of ops) draft.add(op.seq, lineOf(op));
    const before = readings.get(stream);
    // If the range has no ops, the draft of its old ops is empty too.
    readings.set(stream, { ...before, longestDraft: draft, ...(ops.length === 0 && { agedDraft: draft }) });
    steps.set(stream, stepOf(stream));
    readings.delete(stream);
  }

  const busy = page.filter(({ stream, rule }) => {
    const { kind } = steps.get(stream) ?? stepOf(stream);
    const state = states.get(stream)!;
    return (kind !== 'done' && kind !== 'look_later') || state.heldSinceMs !== null || hasIdsWork(state, rule, nowMs);
  });
  const decidedAt = new Map([...states].map(([stream, { version }]) => [stream, version]));
  await changeEach(options, states, ({ version }, stream) => {
    const step = steps.get(stream);
    return step?.kind === 'look_later' && version === decidedAt.get(stream) ? { lookAt: step.lookAt } : null;
  });
  return busy;
}

function firstStep(
  options: CutOptions,
  { head, rule }: RuledStream,
  state: StreamLifetime,
  readings: Readings | undefined,
  nowMs: number,
): CutStep {
  return nextStep({
    ...readings,
    life: state,
    rule,
    store: options.lifetime.kind,
    hasArchive: options.archive !== null,
    segmentOps: segmentOpsOf(options, rule),
    head,
    aged: agedThrough(state, rule, head, nowMs),
    compared: null,
    isHeld: false,
    hasUnreadable: false,
  });
}
