import { setTimeout as sleep } from 'node:timers/promises';
import { Concerns } from '@tidemark/fold/concerns';
import { lowest } from '@tidemark/kernel';
import type { FoldedThrough, NotFolded, StreamEnds, Watermark } from '@tidemark/wire/responses';
import type { Target } from '../context/contexts.ts';
import { sum } from '../health/survey.ts';
import { type Api, type Read, segment, streamRoute } from '../kit/api.ts';
import { Stall, waitForQueue } from '../kit/queue.ts';
import { retrying } from '../kit/retrying-api.ts';
import { Problem, type Progress, usage, withProgress } from '../kit/terminal.ts';
import { topicOf } from './pages.ts';
import { ARRIVAL_LAG_MS, NONE_UNSTORED, type Search, type Unstored, findUnstored } from './unstored.ts';

const CUTOFF_WAIT_MS_MAX = 3_600_000;
const REBUILD_POLL_MS = 200;

/** The services that `--wait` asks. */
export interface WaitApis {
  readonly relay: Api;
  readonly fold: Api;
}

export interface WaitPlan extends Pick<Search, 'concerns' | 'reviewed'> {
  readonly cutoff?: string | undefined;
}

export interface Waited extends Unstored {
  /** The seq that a read must ask for, or null if the table has partitions. */
  readonly head: bigint | null;
}

export function waitApisOf({ api, named }: Target, what = '--wait'): WaitApis {
  // The relay of another deployment would have nothing to wait for.
  if (named.includes('fold') !== named.includes('relay')) throw usage(`${what}: give both --fold and --relay`);
  return { relay: retrying(api('relay')), fold: retrying(api('fold')) };
}

/**
 * Waits until every event that was acknowledged before the call, or that arrived before `cutoff`, is folded or known
 * to be outside the log. Rejects if it cannot tell.
 */
export async function waitForEvents(
  { relay, fold }: WaitApis,
  stream: string,
  { cutoff, ...search }: WaitPlan = { concerns: new Concerns() },
): Promise<Waited> {
  const topic = topicOf(stream);
  return withProgress(async (report) => {
    if (topic !== null) await waitForArrivals(relay, topic.tenant, cutoff, report);
    const unstored = topic && (await findUnstored({ ...topic, ...search, relay, report }));
    const { head, partitions } = await relay.request<StreamEnds>('GET', `${streamRoute(stream)}/head`);
    await waitForFold(fold, stream, partitions ? 'head' : BigInt(head), report);
    return { head: partitions ? null : BigInt(head), ...(unstored ?? NONE_UNSTORED) };
  }).catch((error: unknown) => {
    if (!(error instanceof Problem)) throw error;
    throw new Problem([...error.lines, 'events may be missing, so nothing was printed'], error.exitCode);
  });
}

/** Pauses briefly, and then while a rebuild of the stream runs and is not held back. Returns whether one did. */
export function waitForRebuild(fold: Api, stream: string, stall: Stall): Promise<boolean> {
  return withProgress(async (report) => {
    for (let highest = -1n; ;) {
      stall.check();
      await sleep(REBUILD_POLL_MS);
      const { build } = await fold.request<Watermark>('GET', `${streamRoute(stream)}/watermark`);
      if (!build || build.lacking_ops) return highest >= 0n;
      report(`waiting for the rebuild: ${stream} is counted through ${build.folded_through}`);
      if (BigInt(build.folded_through) > highest) stall.moved();
      highest = BigInt(build.folded_through);
    }
  });
}

/** Waits until the events that were acknowledged before the call, or arrived before `cutoff`, have left the queue. */
export async function waitForArrivals(
  relay: Api,
  tenant: string,
  cutoff: string | undefined,
  report: Progress,
): Promise<void> {
  if (cutoff !== undefined) await waitForCutoff(relay, tenant, cutoff, report);
  if (!(await waitForQueue(relay, tenant, report)))
    throw new Problem(`${relay.url} does not show its queue: give a relay with RELAY_INTAKE=on as --relay`);
}

/** Returns the relay's time in milliseconds, rounded down to a second. */
export async function fetchRelayTime(relay: Api, tenant: string): Promise<number> {
  const response = await relay.send('GET', `/v1/intake/${segment(tenant)}`);
  if (response.status !== 200 && response.status !== 404) throw relay.refusal(response);
  const ms = Date.parse(response.headers.get('date') ?? '');
  if (Number.isNaN(ms)) throw new Problem(`${relay.url} sends no Date header: let your gateway pass it on`);
  return ms;
}

/** Uses the earlier of the relay's clock and this machine's, because either may be ahead. */
async function waitForCutoff(relay: Api, tenant: string, cutoff: string, report: Progress): Promise<void> {
  for (; ; await sleep(1000)) {
    const aheadMs = Date.parse(cutoff) - Math.min(await fetchRelayTime(relay, tenant), Date.now());
    if (aheadMs <= -ARRIVAL_LAG_MS) return;
    if (aheadMs > CUTOFF_WAIT_MS_MAX)
      throw usage(`the cutoff ${cutoff} is more than an hour away: run this after it, or without --wait for a draft`);
    report(`waiting ${Math.ceil((aheadMs + ARRIVAL_LAG_MS) / 1000)} s until the cutoff is a minute old`);
  }
}

/** Returns the sum of the watermarks. Under load the heads keep moving, so `head` means those at the first request. */
export async function waitForFold(api: Api, stream: string, head: bigint | 'head', report: Progress): Promise<bigint> {
  const fold = retrying(api);
  const goal = head === 'head' ? 'its heads' : `seq ${head}`;
  const stall = new Stall(`the fold of ${stream} does not advance to ${goal}: see tidemark fold status`);
  let heads = head === 'head' ? undefined : [head];
  for (let highest = 0n; ; stall.check()) {
    const response = await fold.send('GET', `${streamRoute(stream)}/watermark?min_seq=${head}&wait=2`);
    if (response.status !== 200 && response.status !== 504) throw fold.refusal(response);
    const body = fold.jsonOf<NotFolded>(response);
    const marks = marksIn(body);
    if (response.status === 200) return sum(marks);
    heads ??= body.heads?.map(BigInt);
    if (heads === undefined) throw fold.refusal(response);
    // A partition that is past its head must not hide one that is stuck.
    const through = sum(heads.map((seq, at) => lowest(seq, marks[at] ?? 0n)));
    if (through === sum(heads)) return sum(marks);
    report(`waiting for the fold: ${stream} is folded through ${through} of ${sum(heads)}`);
    if (through > highest) stall.moved();
    highest = through;
  }
}

/** The watermark of a stream, and then those of its partitions. */
export const marksIn = ({ folded_through = 0, partitions = [] }: Read<FoldedThrough>): bigint[] =>
  [folded_through, ...partitions].map(BigInt);
