import { type Link, SLOW_MS } from './link.ts';
import { SimRelay } from './relay.ts';
import type { IntakeWorld } from './world.ts';

/** Most stalls end just after the takeover, which is when late messages do harm. */
const AFTER_TAKEOVER_MS = [
  [0, 60],
  [0, 400],
  [0, 400],
  [0, 4000],
] as const;
/** A disturbance begins with one of these calls, if the holder makes it soon. */
const WORST_CALLS = ['acks', 'acks', 'appends', 'appends', 'parks'];
const WORST_CALL_WAIT_MS = 1500;
const PAUSE_MS = [4000, 12_000] as const;

/** Two relays, of which the holder of the queue is disturbed. One that is killed is replaced. */
export class Relays {
  readonly #world: IntakeWorld;
  #running: SimRelay[];
  #started = 0;
  #holder: SimRelay | null = null;
  #takeover = new AbortController();

  constructor(world: IntakeWorld) {
    this.#world = world;
    this.#running = [this.#start(), this.#start()];
  }

  any(): SimRelay {
    return this.#world.oneOf(this.#running);
  }

  async disturbHolder(): Promise<void> {
    const { scheduler, weather } = this.#world;
    const holder = this.#holder;
    if (holder === null || !holder.process.alive) return;
    await this.#untilCall(holder, this.#world.oneOf(WORST_CALLS));
    if (scheduler.chance(0.05)) {
      weather.anomalies.crash++;
      holder.process.crash();
      this.#running = this.#running.map((relay) => (relay === holder ? this.#start() : relay));
    } else if (scheduler.chance(0.2)) {
      weather.anomalies.pause++;
      holder.process.pause(scheduler.between(PAUSE_MS));
    } else await this.#stall(scheduler.chance(0.3) ? [holder.toBroker] : [holder.toBroker, holder.toLog]);
  }

  async #untilCall({ toBroker, toLog }: SimRelay, wanted: string): Promise<void> {
    const called = new AbortController();
    for (const link of [toBroker, toLog]) link.onCall = (label) => label === wanted && called.abort();
    await this.#world.time.sleep(WORST_CALL_WAIT_MS, called.signal);
  }

  async #stall(links: readonly Link[]): Promise<void> {
    const world = this.#world;
    const { scheduler, time } = world;
    const holdsResponses = scheduler.chance(0.3);
    for (const link of links) link.stall(holdsResponses);
    this.#takeover = new AbortController();
    await time.sleep(SLOW_MS[1], this.#takeover.signal);
    await time.sleep(scheduler.between(world.oneOf(AFTER_TAKEOVER_MS)));
    for (const link of links) link.resume();
  }

  #start(): SimRelay {
    return new SimRelay(this.#world, ++this.#started, (relay) => {
      if (relay !== this.#holder) this.#takeover.abort();
      this.#holder = relay;
    });
  }
}
