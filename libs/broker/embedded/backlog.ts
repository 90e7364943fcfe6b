import type { BacklogWatch } from '../port.ts';
import type { EmbeddedConsumerOptions } from './consume.ts';

/** A wait ends by a change of the file long before this. */
const WAIT_MS_MAX = 60_000;

/** Asks all queues with one statement after each change of the file. */
export function watchBacklog(
  consumer: string,
  onMessage: (queueName: string) => void,
  { file, deliveries, changes }: Pick<EmbeddedConsumerOptions, 'file' | 'deliveries' | 'changes'>,
): BacklogWatch {
  const closed = new AbortController();
  const waiting = (): string[] => file.read(() => deliveries.waiting(consumer));
  let isFollowing = false;

  async function follow(): Promise<void> {
    if (isFollowing) return;
    isFollowing = true;
    try {
      while (!closed.signal.aborted) {
        const seen = changes.state();
        for (const queueName of waiting()) onMessage(queueName);
        await changes.next(seen, WAIT_MS_MAX, closed.signal);
      }
    } catch {
      // The next call of `waiting` reports the fault, or follows the file again.
    }
    isFollowing = false;
  }

  queueMicrotask(follow);
  return {
    async waiting() {
      const queueNames = waiting();
      queueMicrotask(follow);
      return queueNames;
    },
    close: () => closed.abort(),
  };
}
