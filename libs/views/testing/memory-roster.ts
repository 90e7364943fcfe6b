import type { Clock } from '@tidemark/kernel';
import type { Roster, RosterEntry } from '../port.ts';

/** A model of the roster, which all workers of a test share. */
export class MemoryRoster implements Roster {
  readonly #clock: Clock;
  readonly #listed = new Map<string, { readonly entry: RosterEntry; readonly untilMs: number }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  async renew(entry: RosterEntry, forMs: number): Promise<readonly RosterEntry[]> {
    const nowMs = this.#clock.now();
    this.#listed.set(entry.worker, { entry, untilMs: nowMs + forMs });
    const alive = [...this.#listed.values()].filter(({ untilMs }) => untilMs > nowMs).map((listing) => listing.entry);
    return alive.filter(({ worker }) => worker !== entry.worker);
  }

  async leave(worker: string): Promise<void> {
    this.#listed.delete(worker);
  }
}
