import type { Broker } from '@tidemark/broker';
import { Fault, type Random, type Sleeper } from '@tidemark/kernel';
import type { OpStore } from '@tidemark/op-store';
import { QUEUE_LEASE_MS, queueLease } from '@tidemark/relay';
import { parseStreamName } from '@tidemark/wire';

/** How a relay of 0.1.0 names itself in leases. */
const OLDER_OWNER = /^[0-9a-f]{16}$/;
/** After this time the lease of a relay that has ended is free. */
const TAKEOVER_SECS = 7;
const OLDER_DRAINS =
  'not erased: a relay of version 0.1.0 drains the queue of this table, and could store its events twice; upgrade all relays first';

export const newOwner = (random: Random): string => `relay-${Buffer.from(random.bytes(8)).toString('hex')}`;

/**
 * Refuses to erase the stream of a table while a relay of 0.1.0 drains its queue. After an erasure events have other
 * keys in the queue, which that relay would take for their op ids, so it could store them twice.
 */
export function guardingErasures(
  log: OpStore,
  broker: Pick<Broker, 'acquireLease' | 'leaseOwner' | 'queues'>,
  sleeper: Sleeper,
): OpStore {
  const isDrainedByOlder = async (tenant: string): Promise<boolean> => {
    const name = queueLease(tenant);
    if (!OLDER_OWNER.test((await broker.leaseOwner(name)) ?? '') || !(await broker.queues()).includes(tenant))
      return false;
    // Nobody takes an idle queue over, so only an attempt shows whether its last owner is still there.
    const lease = await broker.acquireLease(name, 'erasure', QUEUE_LEASE_MS);
    await lease?.release();
    return lease === null;
  };
  return {
    ...log,
    async erase(stream) {
      const topic = parseStreamName(stream);
      // An unreachable broker does not prevent ops from being erased.
      for (let secs = 0; topic !== null && (await isDrainedByOlder(topic.tenant).catch(() => false)); secs++) {
        if (secs === TAKEOVER_SECS) throw new Fault('conflict', OLDER_DRAINS);
        await sleeper.sleep(1000);
      }
      return log.erase(stream);
    },
  };
}
