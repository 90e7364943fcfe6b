import { Layouts } from '@tidemark/op-store';
import { readAll } from '@tidemark/op-store/testing';
import { idempotencyKey, layoutName, partitionNames, partitionOfKey } from '@tidemark/wire';
import { type ConsumerRun, seedRunner } from '../consumers/run.ts';
import { SeededChoices } from '../scheduler/choices.ts';
import { Scheduler } from '../scheduler/scheduler.ts';
import { Trace } from '../scheduler/trace.ts';
import { keyedViolations, sendKeyed } from './keyed.ts';
import { misreads, type ReadMutant } from './reader.ts';
import { type PartitionedCall, NUMBERS, type PartitionMutant, PartitionWorld, TABLE } from './world.ts';

export interface PartitionCase {
  readonly name: string;
  readonly about: string;
  /** The numbers in the files of the ingests after the change. 0 is a file without one. */
  readonly files: readonly number[] | 'keyed';
}

export const PARTITION_CASES: readonly PartitionCase[] = [
  { name: 'split', files: [0, 0, ...NUMBERS], about: 'a split with differing files, lost ids, and failing relays' },
  { name: 'split-same-files', files: [3], about: 'the same, but all ingests get the new file at once' },
  { name: 'keyed', files: 'keyed', about: 'a partition key with edited files, lost ids, and failing relays' },
];

interface RunOptions {
  readonly mutant?: PartitionMutant & ReadMutant;
  readonly traceLines?: number;
}

const CHANGE_MS = [1000, 12_000] as const;
const STORM_MS = 35_000;
/** After this time every late call has arrived. */
const CALM_MS = 95_000;
const END_MS = 600_000;

/** Senders post new and repeated ids while the table is split. After the storm every event must count once. */
export async function runPartitions(one: PartitionCase, seed: number, options: RunOptions = {}): Promise<ConsumerRun> {
  const scheduler = new Scheduler(new SeededChoices(seed), 'timed', new Trace(options.traceLines));
  const world = new PartitionWorld(scheduler, options.mutant ?? {});
  await world.open();
  for (let relays = 0; relays < 3; relays++) world.startRelay();
  const sending = one.files === 'keyed' ? sendKeyed(world, scheduler) : send(one.files, world, scheduler);
  scheduler.wake(STORM_MS, 'calm', () => (world.network.isStormy = false));
  const isDrained = (): boolean => [...world.broker.shared.byQueue.values()].every(({ messages }) => !messages.size);
  await scheduler.run(() => scheduler.nowMs > END_MS || (scheduler.nowMs > STORM_MS + CALM_MS && isDrained()));
  const sent = await sending;
  const violations = Array.isArray(sent) ? [] : await Array.fromAsync(violationsOf(world, sent));
  if (!isDrained()) violations.push('PAR-3: events are still queued');
  if (violations.length === 0) {
    let isRead = false;
    const found = Array.isArray(sent)
      ? keyedViolations(world, scheduler, sent)
      : misreads(world, scheduler, options.mutant ?? {});
    const reading = Array.fromAsync(found).finally(() => (isRead = true));
    await Promise.all([reading, scheduler.run(() => isRead)]);
    violations.push(...(await reading));
  }
  const { steps: events, trace } = scheduler;
  return { violations, anomalies: world.network.anomalies, events, hash: trace.hash, trace: trace.lines() };
}

export const runPartitionSeeds = seedRunner(runPartitions);

const nameOf = ({ event_id, serial }: PartitionedCall): string => (event_id ? `id ${event_id}` : `event ${serial}`);

/** Returns the names of the acknowledged events. */
async function send(files: readonly number[], world: PartitionWorld, scheduler: Scheduler): Promise<Set<string>> {
  const { choices } = scheduler;
  const changeMs = scheduler.between(CHANGE_MS);
  const acknowledged = new Set<string>();
  for (let serial = 0; world.network.isStormy; serial++) {
    if (scheduler.chance(0.2)) world.loseIds();
    const id = scheduler.chance(0.5) ? serial : Math.max(0, serial - choices.pick(30));
    const call = { serial, customer: choices.pick(5), ...(scheduler.chance(0.9) && { event_id: String(id) }) };
    const partitions = scheduler.nowMs < changeMs ? 0 : files[choices.pick(files.length)]!;
    if (await world.post(call, { partitions })) acknowledged.add(nameOf(call));
    await world.time.sleep(scheduler.between([10, 400]));
  }
  return acknowledged;
}

async function* violationsOf({ log, consumers }: PartitionWorld, acknowledged: Set<string>): AsyncGenerator<string> {
  const layout = await new Layouts(log).of(TABLE);
  if (layout === null) return yield 'the table was not split';
  if ((await log.head(TABLE)) > layout.through) yield 'PAR-1: an event reached the old stream after the split';
  const partitions = partitionNames(TABLE, layout.partitions);
  const copies = new Map([...acknowledged].map((name) => [name, 0]));
  for (const { stream } of await log.streams(null, 100)) {
    if (stream === layoutName(TABLE)) continue;
    for (const { op } of await readAll(log, stream, 1000)) {
      const call = JSON.parse(op.value!) as PartitionedCall;
      copies.set(nameOf(call), (copies.get(nameOf(call)) ?? NaN) + 1);
      const key = call.event_id && idempotencyKey('0', 'calls', call.event_id);
      const homes = key ? [partitionOfKey(TABLE, key, layout.partitions)] : partitions;
      if (stream !== TABLE && !homes.includes(stream)) yield `PAR-2: ${nameOf(call)} is in ${stream}`;
    }
  }
  for (const [name, count] of copies) if (count !== 1) yield `PAR-1: ${name} is stored ${count} times`;
  for (const stream of partitions)
    if ((await consumers.get(stream, 'billing'))?.cursor !== 0n) yield `PAR-7: ${stream} lacks the consumer at 0`;
}
