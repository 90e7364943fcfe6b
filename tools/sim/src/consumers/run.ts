import type { Failure } from '../run-set.ts';
import { SeededChoices } from '../scheduler/choices.ts';
import { Scheduler } from '../scheduler/scheduler.ts';
import { Trace } from '../scheduler/trace.ts';
import { someOps } from '../some-op.ts';
import { OPERATOR } from './judge.ts';
import type { ConsumerMutant } from './mutants.ts';
import { type ConsumerAnomalies, noAnomalies } from './network.ts';
import { ConsumerWorld, KEY } from './world.ts';

export interface ConsumerCase {
  readonly name: string;
  readonly about: string;
  readonly kind: 'webhook' | 'consumer';
  /** What the operator does besides retrying parked batches. */
  readonly operator?: 'moves' | 'erases';
  readonly isUnordered?: true;
}

export const CONSUMER_CASES: readonly ConsumerCase[] = [
  { name: 'webhooks', kind: 'webhook', about: 'two relays send a webhook, and are killed and paused' },
  { name: 'webhooks-moved', kind: 'webhook', operator: 'moves', about: 'the same, while its cursor is moved back' },
  { name: 'webhooks-erased', kind: 'webhook', operator: 'erases', about: 'the same, while its stream is erased' },
  { name: 'webhooks-passed', kind: 'webhook', isUnordered: true, about: 'the same, while later ops pass failed ones' },
  { name: 'consumers', kind: 'consumer', operator: 'moves', about: 'two workers share a consumer that is moved back' },
];

export interface ConsumerRun {
  readonly violations: readonly string[];
  readonly anomalies: ConsumerAnomalies;
  readonly events: number;
  readonly hash: string;
  readonly trace: readonly string[];
}

interface RunOptions {
  readonly mutant?: ConsumerMutant;
  readonly traceLines?: number;
}

const STORM_MS = 300_000;
/** The longest wait after a failure, a pause and a lease, twice. */
const CALM_MS = 900_000;

/** A storm with appends, and then a calm in which every op must arrive. */
export async function runConsumers(one: ConsumerCase, seed: number, options: RunOptions = {}): Promise<ConsumerRun> {
  const scheduler = new Scheduler(new SeededChoices(seed), 'timed', new Trace(options.traceLines));
  const world = new ConsumerWorld(scheduler, options.mutant ?? {}, one.isUnordered);
  const { judge, network, log } = world;
  const erased = new Set<string>();
  let head = 0n;
  const inStorm = (label: string, gapMs: readonly [number, number], act: () => unknown): void =>
    void scheduler.wake(scheduler.between(gapMs), label, () => {
      if (!network.isStormy) return;
      void act();
      inStorm(label, gapMs, act);
    });

  inStorm('append', [500, 8000], async () => {
    head = (await log.append(KEY.stream, someOps(`${head}-`, 1 + scheduler.choices.pick(3)))).at(-1)!.seq;
    world.notify();
  });
  inStorm('outage', [5000, 30_000], () => (world.isReceiverDown = scheduler.chance(0.2)));
  for (const name of ['a', 'b']) inStorm('mishap', [20_000, 80_000], startReplica(one, name, world, scheduler));
  if (one.operator === 'erases') {
    scheduler.wake(STORM_MS * 0.7, 'erasure', async () => {
      for (const { op } of (await log.read(KEY.stream, 0n, 1000)).ops) erased.add(op.opId);
      judge.erasedThrough = Number(head);
      await log.erase(KEY.stream);
    });
  }
  void operate(one, world, scheduler);
  scheduler.wake(STORM_MS, 'calm', () => (network.isStormy = world.isReceiverDown = false));

  const isDone = () => !network.isStormy && world.row?.cursor === head && !world.row.webhook?.parked.length;
  await scheduler.run(() => isDone() || scheduler.nowMs > STORM_MS + CALM_MS);
  if (!isDone()) judge.violations.add('the cursor has not reached the head, or a batch is still parked');
  if (one.kind === 'webhook') judge.ended(head);
  for (const { stream } of await log.streams(null, 10))
    if ((await log.read(stream, 0n, 1000)).ops.some(({ op }) => erased.has(op.opId)))
      judge.violations.add('ERA-1: the log still has an erased op');
  const { steps: events, trace } = scheduler;
  return { violations: [...judge.violations], anomalies: network.anomalies, events, ...ofTrace(trace) };
}

const ofTrace = (trace: Trace) => ({ hash: trace.hash, trace: trace.lines() });

/**
 * Returns what befalls it now and then: a pause beyond its lease, a kill or a shutdown. Then another process begins.
 */
function startReplica(one: ConsumerCase, name: string, world: ConsumerWorld, scheduler: Scheduler): () => void {
  const { anomalies } = world.network;
  let starts = 0;
  const start = () => {
    const [process, stop] = [world.newProcess(`${name}${++starts}`), new AbortController()];
    void (one.kind === 'webhook' ? world.runRelay(process, stop.signal) : world.runWorker(process, stop.signal));
    return { process, stop };
  };
  let running = start();
  return () => {
    if (scheduler.chance(0.5)) {
      anomalies.pause++;
      return running.process.pause(scheduler.between([35_000, 70_000]));
    }
    if (scheduler.chance(0.7)) {
      anomalies.crash++;
      running.process.crashAfter(1 + scheduler.choices.pick(20), () => {});
    } else running.stop.abort();
    running = start();
  };
}

async function operate({ kind, operator }: ConsumerCase, world: ConsumerWorld, scheduler: Scheduler): Promise<void> {
  const process = world.newProcess(OPERATOR);
  const rules = world.rulesFor(process);
  const act = async (): Promise<unknown> => {
    const { row, network, judge } = world;
    if (row === undefined) return rules.create(KEY, { from: 0n, owner: null }, kind);
    if (operator === 'moves' && network.isStormy && scheduler.chance(0.2)) {
      judge.wasMoved = true;
      return rules.move(KEY, BigInt(scheduler.choices.pick(Number(row.cursor) + 1)));
    }
    if (operator === 'erases') await rules.dropErased(KEY.stream);
    for (const { last } of row.webhook?.parked ?? [])
      if (!network.isStormy || scheduler.chance(0.3)) await rules.retryParked(KEY, last);
  };
  for (; ; await process.sleep(scheduler.between([5000, 25_000]))) await act().catch(() => {});
}

export const runConsumerSeeds = seedRunner(runConsumers);

/** Returns a function that runs a case with many seeds. */
export function seedRunner<Case extends { readonly name: string }>(
  runOne: (one: Case, seed: number) => Promise<ConsumerRun>,
) {
  return async (one: Case, seeds: readonly number[]) => {
    const anomalies = noAnomalies();
    const failures: Failure[] = [];
    let events = 0;
    for (const seed of seeds) {
      const run = await runOne(one, seed);
      events += run.events;
      for (const name of Object.keys(anomalies) as (keyof ConsumerAnomalies)[]) anomalies[name] += run.anomalies[name];
      const replay = `npm run sim -- --case ${one.name} --seed ${seed} --trace 200`;
      for (const what of run.violations) failures.push({ what: `${one.name}, seed ${seed}: ${what}`, replay });
    }
    return { runs: seeds.length, events, anomalies, failures };
  };
}
