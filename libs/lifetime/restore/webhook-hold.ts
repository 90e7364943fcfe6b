/** A copy of a log has the webhooks of its original, and must not call their receivers by accident (CON-8). */
import type { LogLifetime, OpStore } from '@tidemark/op-store';
import { changeLog, enabledLog, type LifetimeOptions } from '../options.ts';

type Options = Pick<LifetimeOptions, 'lifetime' | 'log'> & { readonly database: Pick<OpStore, 'streams'> };

export const WEBHOOKS_HELD =
  'webhooks send nothing, because this log was restored or copied, or has failed over: in production, run `tidemark log resume-webhooks`; if this is a restore drill, no action is needed';

/** Whether the log has begun a timeline that nobody has declared to be production. */
export const holdsWebhooks = ({ bases, webhooksBase = 0n }: LogLifetime): boolean =>
  (bases.at(-1) ?? 0n) > webhooksBase;

/** Declares the log to be production, until its next timeline. Returns whether webhooks were held. */
export async function resumeWebhooks({ lifetime }: Pick<Options, 'lifetime'>): Promise<boolean> {
  const log = await lifetime.log();
  if (log === null || !holdsWebhooks(log)) return false;
  await changeLog(lifetime, ({ bases }) => ({ webhooksBase: bases.at(-1)! }));
  return true;
}

/**
 * Decides whether a relay may call receivers. No setting can tell, since a drill may have all settings of production.
 * But a drill starts its own relays: one that was allowed to send before a timeline began has lived through a failover
 * of production, and resumes the webhooks for all. An empty log does not count: a drill may restore into it later.
 */
export class WebhookHold {
  readonly #options: Options;
  #reason: string | null = 'the relay has not yet determined whether its log is a copy';
  #hasServedOriginal = false;

  constructor(options: Options) {
    this.#options = options;
  }

  /** Why the relay may not call receivers, or null if it may. */
  get reason(): string | null {
    return this.#reason;
  }

  /** Throws the faults of the store, and then leaves the reason unchanged. */
  async refresh(): Promise<void> {
    const { lifetime } = this.#options;
    const log = await lifetime.log();
    if (log !== null && !this.#hasServedOriginal) {
      const isEmpty = await this.#isEmpty();
      const maySend = !holdsWebhooks(log) && (isEmpty || (await this.#isOriginal()));
      this.#hasServedOriginal = maySend && !isEmpty;
      this.#reason = maySend ? null : WEBHOOKS_HELD;
      return;
    }
    this.#reason = null;
    if (log !== null && holdsWebhooks(log) && (await resumeWebhooks(this.#options)))
      this.#options.log.warn({}, 'the log began a timeline while this relay ran, as in a failover: webhooks continue');
  }

  /** DynamoDB restores only into new tables, and lists streams by a scan, which a relay need not be allowed. */
  async #isEmpty(): Promise<boolean> {
    const { database, lifetime } = this.#options;
    return lifetime.kind === 'transactional' && (await database.streams(null, 1)).length === 0;
  }

  /** A standby looks like its original, but refuses the write. Once it accepts writes, it is recognised as a copy. */
  async #isOriginal(): Promise<boolean> {
    const { lifetime } = this.#options;
    await changeLog(lifetime, () => ({}));
    await lifetime.beginTimeline();
    return !holdsWebhooks(await enabledLog(lifetime));
  }
}
