import type { ConsumerInfo } from 'nats';
import type { QueueContinuity } from '../port.ts';
import { faultOf } from './errors.ts';
import { type Queue, type Queues, baseOf, isOfLeader } from './queues.ts';
import type { Trimmer } from './trim.ts';

/** A queue at one check. Its consumers were read first, so they are never ahead of a healthy stream. */
interface Snapshot {
  readonly durables: readonly ConsumerInfo[];
  readonly queue: Queue;
  readonly setbacks: number;
}

/** Finds lost messages by comparing each queue with its state at the previous check (BRK-10). */
export class Continuity {
  readonly #queues: Queues;
  readonly #trimmer: Trimmer;
  readonly #previous = new Map<string, Snapshot & { readonly losses: number }>();

  constructor(queues: Queues, trimmer: Trimmer) {
    this.#queues = queues;
    this.#trimmer = trimmer;
  }

  /** Leaves out queues that have no leader at the moment. */
  async of(tenants: readonly string[]): Promise<Map<string, QueueContinuity>> {
    const found = new Map<string, QueueContinuity>();
    for (const tenant of tenants) {
      const now = await this.#snapshot(tenant);
      if (now === null) continue;
      const before = this.#previous.get(tenant);
      const losses = (before?.losses ?? 0) + (before?.queue.name === now.queue.name && hasLost(before, now) ? 1 : 0);
      this.#previous.set(tenant, { ...now, losses });
      // An older server may change the creation time of a stream, which is then younger than its consumer.
      const isRedated = now.durables.some(({ created }) => baseOf(created) < now.queue.base);
      found.set(tenant, { identity: isRedated ? null : String(now.queue.base), losses });
    }
    return found;
  }

  async #snapshot(tenant: string): Promise<Snapshot | null> {
    try {
      const durables = await this.#trimmer.durables(tenant);
      const queue = await this.#queues.get(tenant);
      const { setbacks } = this.#queues.progressOf(tenant)!;
      return [queue.info, ...durables].every(isOfLeader) ? { durables, queue, setbacks } : null;
    } catch (thrown) {
      if (faultOf(thrown).code === 'not_found') return null;
      throw thrown;
    }
  }
}

function hasLost(before: Snapshot, now: Snapshot): boolean {
  // A consumer that was ahead has skipped the messages that the stream took to catch up.
  return now.setbacks > before.setbacks || (isAhead(before) && !isAhead(now)) || wasPurged(before, now);
}

function isAhead({ durables, queue }: Snapshot): boolean {
  return durables.some(({ delivered }) => delivered.stream_seq > queue.info.state.last_seq);
}

/** Whether more messages have left the front of the stream than a consumer can have received. */
function wasPurged(before: Snapshot, now: Snapshot): boolean {
  const { first_seq, num_deleted = 0 } = before.queue.info.state;
  const [removedBefore, removed] = [Math.max(0, first_seq - 1), now.queue.info.state.first_seq - 1];
  if (now.durables.length === 0) return before.durables.length === 0 && removed > removedBefore;
  return now.durables.some(({ name, created, delivered }) => {
    const earlier = before.durables.find((one) => one.name === name && one.created === created)?.delivered;
    // A new consumer starts behind what others have received.
    if (earlier === undefined && (before.durables.length > 0 || now.durables.length > 1)) return false;
    // A killed server may forget its last deliveries.
    const from = Math.max(earlier?.stream_seq ?? 0, removedBefore);
    const passed = Math.min(removed, delivered.stream_seq) - from - num_deleted;
    return passed > Math.max(0, delivered.consumer_seq - (earlier?.consumer_seq ?? 0));
  });
}
