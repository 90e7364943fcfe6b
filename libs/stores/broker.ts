import type { Broker } from '@tidemark/broker';
import type { PostgresQueues } from '@tidemark/broker/postgres';
import { type BrokerSettings, natsSettings } from '@tidemark/service-kit/settings';
import { queueFolder } from './files.ts';
import type { StoreOptions } from './options.ts';
import { type Pool, type PostgresConfig, postgresOptions } from './postgres.ts';

/** What differs between the services that use the broker. */
export interface BrokerUse {
  /** The name of the service, which a server shows for the connection. */
  readonly service: string;
  /** The health check that fails while the service waits for the broker. */
  readonly check: string;
  readonly postgres: PostgresConfig;
  /** The connections of another store, to be used instead of new ones. */
  readonly pool?: Pool;
  /** The service only listens for notifications. */
  readonly readsOnly?: boolean;
  /** The queues that must exist at the start if an operator manages them. */
  readonly expected?: { readonly tenants: readonly string[] };
  /** A NATS server to use instead of the one in the settings. */
  readonly nats?: ReturnType<typeof natsSettings>;
}

/**
 * Opens the broker that TIDEMARK_BROKER selects. A broker in Postgres has a `pool` that other stores may share, and
 * `jointlyWith`.
 */
export async function openBroker(
  settings: BrokerSettings & { readonly TIDEMARK_DATA: string },
  use: BrokerUse,
  dependencies: StoreOptions,
): Promise<Broker & Partial<PostgresQueues>> {
  const { clock, sleeper, random, log, reach } = dependencies;
  const { service, check, pool, readsOnly = false, expected } = use;
  switch (settings.TIDEMARK_BROKER) {
    case 'embedded': {
      const { connectEmbeddedBroker } = await import('@tidemark/broker/embedded');
      const options = { folder: queueFolder(settings), readsOnly, clock, sleeper, random };
      return reach(check, 'TIDEMARK_DATA', () => connectEmbeddedBroker(options));
    }
    case 'postgres': {
      const { connectPostgresBroker } = await import('@tidemark/broker/postgres');
      const options = { ...postgresOptions(use.postgres, dependencies), pool };
      return reach(check, 'DATABASE_URL', () => connectPostgresBroker(options));
    }
    case 'nats': {
      const { connectJetStreamBroker } = await import('@tidemark/broker/jetstream');
      const place = use.nats ?? natsSettings(settings);
      const options = {
        ...place,
        ...(expected && { expected }),
        name: `tidemark ${service}`,
        clock,
        sleeper,
        random,
        log,
      };
      return reach(check, 'NATS_URL', () => connectJetStreamBroker(options));
    }
  }
}
