import type { Logger, Runtime } from '@tidemark/kernel';
import type { ServiceContext } from '@tidemark/service-kit';

/** What a store gets from the process that opens it. */
export interface StoreParts extends Runtime {
  readonly log: Logger & { warn(message: string): void };
  /** Receives the warnings about a connection to Postgres instead of `log`. */
  readonly warn?: (message: string) => void;
  /** Connects to a store that may be down or locked. A service waits there until the store is available. */
  readonly reach: ServiceContext['reach'];
  /** While it returns true, the stores in Postgres read nothing from a standby (OPS-10). */
  readonly needsPrimary?: () => boolean;
  /** Set by commands, whose calls have no deadline: they wait while DynamoDB throttles them. */
  readonly isBulk?: boolean;
}

/** A `reach` that tries once, and fails if the store is unavailable. */
export const withoutWaiting: StoreParts['reach'] = (_check, _setting, connect) => connect();

/** Returns parts whose stores never read from a Postgres standby. */
export function onPrimary<Parts extends StoreParts>(parts: Parts): Parts {
  return { ...parts, needsPrimary: () => true };
}
