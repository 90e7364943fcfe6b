import type { Broker } from '@tidemark/broker';
import type { Feed } from '@tidemark/feed';
import type { DynamodbStreamsOptions } from '@tidemark/feed/dynamodb-streams';
import type { WatchAppends } from '@tidemark/feed/op-store';
import { Fault } from '@tidemark/kernel';
import { dynamodbConfig } from '@tidemark/service-kit/settings';
import { APPENDED_TOPIC } from '@tidemark/wire';
import type { OpLog } from './op-log.ts';
import type { StoreOptions } from './options.ts';
import { feedOf, type FoldStoreSettings } from './settings/fold-worker.ts';

export interface FeedUse {
  readonly opLog: Pick<OpLog, 'changes' | 'notifies'>;
  /** The name of the fold. */
  readonly name: string;
  /** Shown as the owner of leases. */
  readonly workerId: string;
  /** Called if relays announce their appends through the broker. The caller closes it after the feed. */
  readonly openBroker: () => Promise<Broker>;
  /** It is not called before the feed is read. */
  readonly pingViews: () => Promise<void>;
  /** This is a function, so that these metrics are only registered if their adapter is selected. */
  readonly streamsMetrics: () => NonNullable<DynamodbStreamsOptions['metrics']>;
}

/** Opens the feed that FOLD_FEED selects, or else the one that fits the log. */
export async function openFeed(settings: FoldStoreSettings, use: FeedUse, dependencies: StoreOptions): Promise<Feed> {
  const { clock, sleeper, random, log, reach } = dependencies;
  switch (feedOf(settings)) {
    case 'op-store': {
      const { changes, notifies } = use.opLog;
      if (changes === null)
        throw new Fault('misconfigured', `FOLD_FEED: a log in ${settings.FOLD_OP_STORE} cannot list its changes`);
      const { connectOpStoreFeed } = await import('@tidemark/feed/op-store');
      const bells: WatchAppends[] = [async (ring) => changes.watch(ring)];
      if (!notifies) {
        const broker = await use.openBroker();
        bells.push((ring) => broker.onNotify(APPENDED_TOPIC, ring));
      }
      return connectOpStoreFeed({ opStore: changes, clock, sleeper, bells });
    }
    case 'dynamodb-streams': {
      const { connectDynamodbStreams } = await import('@tidemark/feed/dynamodb-streams');
      const options = {
        ...dynamodbConfig(settings),
        opsTable: settings.FOLD_OPS_TABLE,
        leasesTable: settings.FOLD_LEASES_TABLE,
        name: use.name,
        workerId: use.workerId,
        leaseMs: 1000 * settings.FOLD_LEASE_SECS,
        censusMs: 1000 * settings.FOLD_CENSUS_SECS,
        ...(settings.FOLD_VIEWS === 'postgres' && { pingViews: use.pingViews }),
        metrics: use.streamsMetrics(),
        clock,
        sleeper,
        random,
        log,
      };
      return reach('feed', 'FOLD_LEASES_TABLE', () => connectDynamodbStreams(options));
    }
  }
}
