import { ManualTime } from '@tidemark/kernel/testing';
import type { BrokerHarness } from './conformance/harness.ts';
import { MemoryBroker, MemoryQueues, soundParts } from './memory.ts';

export interface MemoryParts extends Partial<typeof soundParts> {
  readonly Broker?: typeof MemoryBroker;
}

/** Runs conformance cases on the model, or on a mutant of it. */
export function memoryHarness({ Broker = MemoryBroker, ...changed }: MemoryParts = {}): BrokerHarness {
  const time = new ManualTime();
  const shared = new MemoryQueues(time, { ...soundParts, ...changed });
  return {
    isRealTime: false,
    open: async () => new Broker({ clock: time, sleeper: time, duplicateWindowMs: 5000 }, shared),
    pass: (ms) => passManualTime(time, ms),
  };
}

const STEP_MS = 10;
/** How many promises that depend on one another can settle in a step. */
const TURNS = 50;

/** Advances the time in small steps, so that a loop that sleeps and polls runs as often as in real time. */
export async function passManualTime(time: ManualTime, ms: number): Promise<void> {
  const endsAtMs = time.monotonic() + ms;
  do {
    for (let turn = 0; turn < TURNS; turn++) await undefined;
    time.advance(Math.min(STEP_MS, endsAtMs - time.monotonic()));
  } while (time.monotonic() < endsAtMs);
  for (let turn = 0; turn < TURNS; turn++) await undefined;
}
