/** RELAY_AUTO_RECOVER: a relay runs `recover` itself after a failover (LIF-26). */
import { asFault } from '@tidemark/kernel';
import { changeLog, enabledLog, leaseWork, type LifetimeOptions } from '../options.ts';
import { isOlder, readMarker } from '../retention/ownership.ts';
import { recover } from './recover.ts';

/** `waiting` means that another relay is recovering the log, and `refused` that an operator has to decide. */
export type AutoRecovery = 'needless' | 'recovered' | 'waiting' | 'refused';

const POLL_MS = 5000;
const RETRY_MS = 60_000;
/** The lease is far longer than one step of the recovery takes. */
const LEASE_MS = 60_000;

/** Marks a copy that runs beside its original, so that it does not recover by itself even with production settings. */
export async function leaveArchive({ lifetime }: LifetimeOptions): Promise<void> {
  await changeLog(lifetime, () => ({ mayHaveForked: true }));
}

export class AutoRecover {
  readonly #options: LifetimeOptions;
  readonly #name: string;

  constructor(options: LifetimeOptions) {
    this.#options = options;
    this.#name = `recover-${Buffer.from(options.random.bytes(8)).toString('hex')}`;
  }

  /** Calls `onRecovered` when the log owns its archive again, whichever relay or operator recovered it. */
  async run(signal: AbortSignal, onRecovered: () => Promise<unknown>): Promise<void> {
    let isAwaited = false;
    while (!signal.aborted) {
      const outcome = await this.attempt(signal);
      if (outcome === 'recovered' || (outcome === 'needless' && isAwaited)) await onRecovered();
      isAwaited = outcome === 'waiting' || outcome === 'refused';
      await this.#options.sleeper.sleep(outcome === 'refused' ? RETRY_MS : POLL_MS, signal);
    }
  }

  /** Faults are logged, not thrown. */
  async attempt(signal?: AbortSignal): Promise<AutoRecovery> {
    const { lifetime, log } = this.#options;
    // The readiness check already reports a log that is unreachable, as during a failover.
    const state = await lifetime.log().catch(() => null);
    if (state === null || state.unrecovered === null) return 'needless';
    try {
      return await this.#recover(signal);
    } catch (thrown) {
      const reason = asFault(thrown).message;
      log.warn({ reason }, 'automatic recovery failed: if the original is gone, run `tidemark log recover`');
      return 'refused';
    }
  }

  async #recover(signal: AbortSignal | undefined): Promise<AutoRecovery> {
    const { lifetime, log } = this.#options;
    let after: string | undefined;
    let appended = 0;
    do {
      if (signal?.aborted || !(await this.#lease())) return 'waiting';
      await this.#assertSuccessor();
      const step = await recover(this.#options, { after });
      for (const warning of step.warnings) log.warn({ warning }, 'the recovery needs review');
      appended += step.appended;
      after = step.next ?? undefined;
    } while (after !== undefined);
    await changeLog(lifetime, ({ worker }) => (worker?.name === this.#name ? { worker: null } : null));
    log.warn({ appended }, 'the log has taken its archive over, as RELAY_AUTO_RECOVER allows');
    return 'recovered';
  }

  /**
   * Takes the lease of retention, which pauses meanwhile. Two relays that recover at once would overtake each other's
   * claims.
   */
  async #lease(): Promise<boolean> {
    const lease = await leaseWork(this.#options, this.#name, LEASE_MS, ({ unrecovered }, worker) =>
      worker === null || unrecovered === null ? null : { worker },
    );
    return lease !== null;
  }

  /**
   * Only a log that has everything the archive has seen may take it over. Otherwise two live logs would take it in
   * turns.
   */
  async #assertSuccessor(): Promise<void> {
    const { lifetime, archive } = this.#options;
    const before = await enabledLog(lifetime);
    const marker = archive && (await readMarker(archive));
    const log = await enabledLog(lifetime);
    if (marker?.id !== log.id) throw new Error('the archive is missing, or belongs to another log');
    if (marker.run > log.run || log.mayHaveForked)
      throw new Error('another log may have used the archive since this one was copied');
    if (isOlder(before, marker)) throw new Error('the archive is an older copy');
  }
}
