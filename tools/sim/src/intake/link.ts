import { Fault } from '@tidemark/kernel';
import type { Network } from '../consumers/network.ts';
import type { Scheduler } from '../scheduler/scheduler.ts';
import type { SimProcess } from '../scheduler/sim-process.ts';

const WAY_MS = [1, 10] as const;
/** From below the ack wait to beyond the lease of a queue. */
export const SLOW_MS = [1000, 9000] as const;
const TIMEOUT_MS = 1000;
/** Of the troubled calls, the share of those that end with a fault in each of three ways. The others are slow. */
const FAULT_SHARE = 0.1;

/**
 * The way from one process to one store. Unlike on a {@link Network}, a caller often waits for a late call, and late
 * calls arrive around a takeover, which is when they do harm.
 */
export class Link {
  readonly process: SimProcess;
  readonly #scheduler: Scheduler;
  readonly #weather: Pick<Network, 'isStormy' | 'anomalies'>;
  /** While this is set, every call is lost. */
  isCut = false;
  /** Is told the label of each call, before that is sent. */
  onCall: (label: string) => void = () => {};
  /** What waits for the end of a stall, or null if there is none. */
  #stall: { readonly holdsResponses: boolean; readonly messages: (() => void)[] } | null = null;

  constructor(process: SimProcess, scheduler: Scheduler, weather: Pick<Network, 'isStormy' | 'anomalies'>) {
    this.process = process;
    this.#scheduler = scheduler;
    this.#weather = weather;
  }

  /** Holds all requests until `resume`. */
  stall(holdsResponses: boolean): void {
    this.#stall ??= { holdsResponses, messages: [] };
  }

  resume(): void {
    for (const message of this.#stall?.messages ?? []) this.#scheduler.wake(this.#wayMs(false), 'resumed', message);
    this.#stall = null;
  }

  /** Returns the function as the process reaches it. `odds`: that a call is troubled in a storm. */
  remote<Args extends unknown[], Result>(
    label: string,
    odds: number,
    work: (...args: Args) => Promise<Result>,
  ): (...args: Args) => Promise<Result> {
    return (...args) => {
      this.onCall(label);
      return this.#call(`${this.process.name} ${label}`, odds, () => work(...args));
    };
  }

  #call<Result>(label: string, odds: number, work: () => Promise<Result>): Promise<Result> {
    const { process } = this;
    const scheduler = this.#scheduler;
    const trouble = this.#trouble(odds);
    const { promise, resolve, reject } = Promise.withResolvers<Result>();
    if (!process.alive) return promise;
    const fails = trouble === 'lostCall' || trouble === 'lostAnswer' || trouble === 'late';
    if (fails) {
      this.#weather.anomalies[trouble]++;
      process.wake(TIMEOUT_MS, `${label}: gives up`, () => reject(new Fault('unknown_outcome', trouble)));
    }
    const execute = (): void => {
      const result = work();
      const hear = () => process.wake(this.#wayMs(trouble === 'slowAnswer'), `${label}: hears`, () => resolve(result));
      const respond = () => (this.#stall?.holdsResponses ? this.#stall.messages.push(hear) : hear());
      void result.catch(() => {}).then(() => fails || respond());
    };
    const isSlow = trouble === 'late' || trouble === 'slowCall';
    const arrive = () => (this.#stall === null ? execute() : this.#stall.messages.push(execute));
    if (trouble !== 'lostCall') scheduler.wake(this.#wayMs(isSlow), label, arrive);
    return promise;
  }

  #trouble(odds: number) {
    const scheduler = this.#scheduler;
    if (this.isCut) return 'lostCall';
    if (!this.#weather.isStormy || !scheduler.chance(odds)) return null;
    const fault = (['lostCall', 'lostAnswer', 'late'] as const).find(() => scheduler.chance(FAULT_SHARE));
    return fault ?? (scheduler.chance(0.75) ? 'slowCall' : 'slowAnswer');
  }

  #wayMs(isSlow: boolean): number {
    return this.#scheduler.between(isSlow ? SLOW_MS : WAY_MS);
  }
}
