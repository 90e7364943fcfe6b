import { type ConsumerRun, seedRunner } from '../consumers/run.ts';
import { SeededChoices } from '../scheduler/choices.ts';
import { Scheduler } from '../scheduler/scheduler.ts';
import { Trace } from '../scheduler/trace.ts';
import { SLOW_MS } from './link.ts';
import { Relays } from './relays.ts';
import { Users } from './users.ts';
import { type IntakeMutant, IntakeWorld, TENANT } from './world.ts';

export interface IntakeCase {
  readonly name: string;
  readonly about: string;
}

export const INTAKE_CASES: readonly IntakeCase[] = [
  { name: 'takeovers', about: 'two ingests and two relays stall, with erasures, replays and pushes' },
];

interface RunOptions {
  readonly mutant?: IntakeMutant;
  readonly traceLines?: number;
}

const STORM_MS = 30_000;
/** After this time every stall has ended, and every late call has arrived. */
const CALM_MS = 3 * SLOW_MS[1];
const END_MS = 200_000;
const NEVER_MS = 100 * STORM_MS;
const SENDERS = [
  { batchMax: 1, pauseMsMax: 200 },
  { batchMax: 2, pauseMsMax: 1000 },
  { batchMax: 24, pauseMsMax: 2500 },
];

/** Events are posted, replayed and erased while the relays take the queue from each other. */
export async function runIntake(_: IntakeCase, seed: number, options: RunOptions = {}): Promise<ConsumerRun> {
  const scheduler = new Scheduler(new SeededChoices(seed), 'timed', new Trace(options.traceLines));
  const world = new IntakeWorld(scheduler, options.mutant);
  await world.broker.openQueue(TENANT, 1n << 30n);
  const users = beginStorm(world);
  const isQuiet = (): boolean => users.unfinished === 0 && world.queue.messages.size === 0;
  await scheduler.run(() => scheduler.nowMs > END_MS || (scheduler.nowMs > STORM_MS + CALM_MS && isQuiet()));
  const violations = [...world.violations];
  if (!isQuiet()) violations.push('BRK-5: events are still queued, or a post or an erasure never succeeds');
  for (const table of world.tables) {
    table.judge.checkDrained(...world.contentsOf(table));
    for (const violation of table.judge.violations) violations.push(`${violation}, in table ${table.name}`);
  }
  const { steps: events, trace } = scheduler;
  return { violations, anomalies: world.weather.anomalies, events, hash: trace.hash, trace: trace.lines() };
}

export const runIntakeSeeds = seedRunner(runIntake);

function beginStorm(world: IntakeWorld): Users {
  const { scheduler, weather, time } = world;
  const relays = new Relays(world);
  const users = new Users(world, relays);
  const anyTable = () => world.oneOf(world.tables);
  const repeat = async (pauseMs: readonly [number, number], act: () => unknown): Promise<void> => {
    for (;;) {
      await time.sleep(scheduler.between(pauseMs));
      if (!weather.isStormy) return;
      await act();
    }
  };
  const { batchMax, pauseMsMax } = world.oneOf(SENDERS);
  void repeat([1, pauseMsMax], () => users.send(anyTable(), 1 + scheduler.choices.pick(batchMax)));
  void repeat([500, world.oneOf([4000, NEVER_MS])], () => users.push(anyTable()));
  void repeat([500, 6000], () => users.replay());
  void repeat([1000, world.oneOf([6000, 20_000, NEVER_MS])], () => users.erase(anyTable()));
  void repeat([500, 4000], () => relays.disturbHolder());
  void repeat([1000, world.oneOf([8000, NEVER_MS, NEVER_MS])], () => world.cutOffIngest());
  scheduler.wake(STORM_MS, 'calm', () => (weather.isStormy = false));
  return users;
}
