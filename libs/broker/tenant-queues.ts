/**
 * A tenant has a queue of its own, and one for each partition of its tables. Brokers know only the names of
 * queues, so this file groups them by tenant.
 */
import { tenantOfQueue } from '@tidemark/wire';
import type { Broker, QueueStats } from './port.ts';

/** The queues of these tenants, in UTF-8 order. */
export async function queuesOf(broker: Pick<Broker, 'queues'>, tenants: readonly string[]): Promise<string[]> {
  const wanted = new Set(tenants);
  return (await broker.queues()).filter((queue) => wanted.has(tenantOfQueue(queue)));
}

/** Adds up each tenant's queues. Size and budget are those of its fullest queue, which will refuse events first. */
export function statsByTenant(ofQueues: ReadonlyMap<string, QueueStats>): Map<string, QueueStats> {
  const tenants = new Map<string, QueueStats>();
  for (const [queue, stats] of ofQueues) {
    const others = tenants.get(tenantOfQueue(queue));
    tenants.set(tenantOfQueue(queue), others === undefined ? stats : added(others, stats));
  }
  return tenants;
}

function added(a: QueueStats, b: QueueStats): QueueStats {
  return {
    ...(b.bytes * a.bytesMax > a.bytes * b.bytesMax ? b : a),
    messages: a.messages + b.messages,
    deadLetters: a.deadLetters + b.deadLetters,
    oldestAgeMs: Math.max(a.oldestAgeMs, b.oldestAgeMs),
  };
}
