// Waits until a read counts every acknowledged event, or can name those that it lacks (QRY-8).
import { Concerns } from '@tidemark/fold/concerns';
import { parseStreamName, type QueryParameters, withoutPartition } from '@tidemark/wire';
import { BillingError, FailedWait } from './error.ts';
import { findForeignQueue, findForeignViews } from './foreign-stores.ts';
import { hasSameScope, type UsageResult } from './result.ts';
import { ARRIVAL_LAG_MS, type Search } from './search.ts';
import type { Progress, Services, TotalName } from './services.ts';
import { findUnstored, NONE_UNSTORED, type Unstored } from './unstored.ts';

const CUTOFF_WAIT_MS_MAX = 3_600_000;

export interface WaitPlan extends Pick<Search, 'concerns' | 'reviewed'> {
  readonly cutoff?: string | undefined;
}

export interface TableWaitResult extends Unstored {
  /** The seq that a read must ask for, or null if the table has partitions. */
  readonly head: bigint | null;
}

interface WaitOptions {
  readonly isStrict: boolean;
  /** The caller reads the rows later, so the result may lack them. */
  readonly skipsRows?: boolean;
  /** Gets the response to a trial query, which reads no rows. */
  readonly planWait: (trial: UsageResult['body']) => WaitPlan;
}

/** Waits for queued events and for a rebuild, and then queries. */
export async function waitAndQuery(
  services: Services,
  name: TotalName,
  parameters: QueryParameters,
  { isStrict, skipsRows = false, planWait }: WaitOptions,
): Promise<{ result: UsageResult; unstored: TableWaitResult }> {
  const { fold } = services;
  // This first request finds mistakes before the wait, and resolves the bounds in the zones of the total.
  let result = await fold.query(name, parameters, null, { skipsRows: true });
  for (;;) {
    const trial = result;
    const unstored = await waitForEvents(services, name.stream, planWait(trial.body));
    const waitForRebuild = fold.watchRebuild(name.stream);
    // An operator's rebuild may be the repair of a wrong total.
    if (isStrict) await waitForRebuild();
    result = await fold.query(name, parameters, unstored.head, { skipsRows });
    while (result.body.rebuilding) {
      await waitForRebuild();
      result = await fold.query(name, parameters, unstored.head, { skipsRows });
    }
    if (!hasSameScope(trial, result)) continue;
    const topic = parseStreamName(withoutPartition(name.stream));
    const ofQueue = topic === null ? [] : await findForeignQueue(services, topic.tenant, topic.table);
    const ofViews = await findForeignViews(services, name.stream, result.body);
    return { result, unstored: { ...unstored, warnings: [...unstored.warnings, ...ofQueue, ...ofViews] } };
  }
}

/**
 * Waits until every event that was acknowledged before the call, or that arrived before `cutoff`, is folded or known
 * to be outside the log. Throws `FailedWait` if it cannot tell.
 */
export async function waitForEvents(
  services: Services,
  stream: string,
  { cutoff, ...search }: WaitPlan = { concerns: new Concerns() },
): Promise<TableWaitResult> {
  const { relay, fold, withProgress } = services;
  const topic = parseStreamName(withoutPartition(stream));
  return withProgress(async (report) => {
    if (topic !== null) await waitForArrivals(services, topic.tenant, cutoff, report);
    const unstored = topic && (await findUnstored({ ...topic, ...search, relay, report }));
    const { head, partitions } = await relay.fetchEnds(stream);
    await fold.waitForFold(stream, partitions ? 'head' : BigInt(head), report);
    return { head: partitions ? null : BigInt(head), ...(unstored ?? NONE_UNSTORED) };
  }).catch((cause: unknown) => {
    throw new FailedWait('the wait for events has failed', { cause });
  });
}

/** Waits until the events that were acknowledged before the call, or arrived before `cutoff`, have left the queue. */
export async function waitForArrivals(
  services: Services,
  tenant: string,
  cutoff: string | undefined,
  report: Progress,
): Promise<void> {
  if (cutoff !== undefined) await waitForCutoff(services, tenant, cutoff, report);
  await services.relay.waitForQueue(tenant, report);
}

/** Returns the earlier of the relay's time and this machine's, because either clock may be ahead. */
export async function fetchEarlierTime({ relay, clock }: Services, tenant: string): Promise<number> {
  return Math.min(await relay.fetchTime(tenant), clock.now());
}

async function waitForCutoff(services: Services, tenant: string, cutoff: string, report: Progress): Promise<void> {
  for (;;) {
    const aheadMs = Date.parse(cutoff) - (await fetchEarlierTime(services, tenant));
    if (aheadMs <= -ARRIVAL_LAG_MS) return;
    if (aheadMs > CUTOFF_WAIT_MS_MAX) {
      const fix = 'run this after it, or without --wait for a draft';
      throw new BillingError('usage', `the cutoff ${cutoff} is more than an hour away: ${fix}`);
    }
    report(`waiting ${Math.ceil((aheadMs + ARRIVAL_LAG_MS) / 1000)} s until the cutoff is a minute old`);
    await services.sleeper.sleep(1000);
  }
}
