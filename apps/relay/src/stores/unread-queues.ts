// Finds events that an ingest has put into a broker that this relay does not read (QRY-8). It looks each time that it
// is asked, because such an ingest can start at any time.
import { type Broker, decodeStranding, identityOf, queuesOf, strandingOf } from '@tidemark/broker';
import { asFault } from '@tidemark/kernel';
import type { TableIntake, UnreadQueue } from '@tidemark/wire/responses';
import { findOtherBrokers, type OtherBroker, type OtherBrokersOptions } from './former-broker.ts';

export interface UnreadQueuesOptions extends OtherBrokersOptions {
  readonly broker: Broker;
  /** The marker of an id store in the relay's database, or 0. */
  readonly readStrandingMarker: () => Promise<bigint>;
}

export type UnreadQueues = Pick<TableIntake, 'unread_queues' | 'stranded_at'>;

/** Counts the tenant's events in the brokers that this relay can open. Of the others it knows what ingest has noted. */
export async function findUnreadQueues(options: UnreadQueuesOptions, tenant: string): Promise<UnreadQueues> {
  // Ingest reports the marker to the broker before it clears it, so this order misses nothing.
  const marked = decodeStranding(await options.readStrandingMarker());
  const reported = await strandingOf(options.broker);
  const counted = [await identityOf(options.broker)];
  const unread: UnreadQueue[] = [];
  for (const other of await findOtherBrokers(options)) {
    try {
      const { identity, events } = await countEvents(other, tenant);
      counted.push(identity);
      if (events > 0n) unread.push({ broker: other.kind, events });
    } catch (thrown) {
      options.log.warn({ broker: other.kind, err: asFault(thrown) }, 'cannot check another broker for events');
      unread.push({ broker: other.kind, events: null });
    }
  }
  const times = [marked, reported].flatMap((found) => (found && !counted.includes(found.broker) ? found.atMs : []));
  return {
    ...(unread.length > 0 && { unread_queues: unread }),
    ...(times.length > 0 && { stranded_at: new Date(Math.max(...times)).toISOString() }),
  };
}

async function countEvents(other: OtherBroker, tenant: string): Promise<{ identity: bigint | null; events: bigint }> {
  const broker = await other.open();
  try {
    const stats = await broker.statsOf(await queuesOf(broker, [tenant]));
    const events = [...stats.values()].reduce((sum, { messages }) => sum + messages, 0n);
    return { identity: await identityOf(broker), events };
  } finally {
    await broker.close();
  }
}
