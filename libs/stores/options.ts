import { type Clock, Fault, type Logger, type Runtime } from '@tidemark/kernel';
import type { ServiceContext } from '@tidemark/service-kit';

/** What a store gets from the process that opens it. */
export interface StoreOptions extends Runtime {
  readonly log: Logger & { warn(message: string): void };
  /** Receives the warnings about a connection to Postgres instead of `log`. */
  readonly warn?: (message: string) => void;
  /** Connects to a store that may be down or locked. A service waits there until the store is available. */
  readonly reach: ServiceContext['reach'];
  /** While it returns true, the stores in Postgres read nothing from a standby (OPS-10). */
  readonly needsPrimary?: () => boolean;
  /** See {@link pinServer}. */
  readonly checkServer?: (server: string) => void;
  /** Set by commands, whose calls have no deadline: they wait while DynamoDB throttles them. */
  readonly isBulk?: boolean;
}

/** A `reach` that tries once, and fails if the store is unavailable. */
export const withoutWaiting: StoreOptions['reach'] = (_check, _setting, connect) => connect();

/** Returns options whose stores never read from a Postgres standby. */
export function onPrimary<Options extends StoreOptions>(options: Options): Options {
  return { ...options, needsPrimary: () => true };
}

/** Returns a check that accepts the reads of only one Postgres server, until that has served none for `pinMs`. */
export function pinServer(clock: Clock, pinMs = 30_000): (server: string) => void {
  let pinned = { server: '', untilMs: -Infinity };
  return (server) => {
    if (server !== pinned.server && clock.monotonic() < pinned.untilMs)
      throw new Fault('unavailable', 'Postgres has restarted, or DATABASE_URL leads to several servers: retry');
    pinned = { server, untilMs: clock.monotonic() + pinMs };
  };
}
