/** Consumers and webhooks move with their log, and continue there with their cursors, leases and batches. */
import { asFault, Fault, isInputFault } from '@tidemark/kernel';
import {
  assertUnmoved,
  type Consumer,
  CONSUMER_PAGE_MAX,
  type ConsumerPage,
  type ConsumerStore,
  type LogTransfer,
  type MoveMark,
  overtaken,
  pageToken,
} from '@tidemark/op-store';
import type { MoveEnds } from './ends.ts';

/**
 * Makes the target's consumers equal to the source's. `mark` is the target's mark. Throws the same faults as `pass`.
 */
export async function copyConsumers({ source, target }: MoveEnds, mark: MoveMark): Promise<void> {
  const [rows, before] = [await rowsOf(source.consumers), await rowsOf(target.consumers)];
  // An unchanged mark proves that `before` was read while no relay could write to the target. The writes below fail if
  // a relay has written since.
  if ((await target.transfer.mark())?.version !== mark.version) throw overtaken();
  for (const [key, row] of before) if (!rows.has(key)) await target.consumers.remove(row);
  for (const [key, row] of rows) {
    const replaces = before.get(key)?.version ?? null;
    if (replaces === row.version) continue;
    await target.consumers.save(row, replaces).catch((thrown: unknown) => {
      if (!isInputFault(asFault(thrown))) throw thrown;
      const what = `${target.name} cannot hold the consumer "${row.name}": ${asFault(thrown).message}`;
      throw new Fault('invalid', `${what}; choose another target, or remove that consumer if nobody needs its cursor`, {
        cause: thrown,
      });
    });
  }
  const after = await rowsOf(target.consumers);
  if (after.size !== rows.size || [...rows].some(([key, { version }]) => after.get(key)?.version !== version))
    throw new Fault('unavailable', `the consumers in ${target.name} changed during the move: run it again`);
}

async function rowsOf(consumers: ConsumerStore): Promise<Map<string, Consumer>> {
  const rows = new Map<string, Consumer>();
  for (let page: ConsumerPage | undefined; page?.next !== null;) {
    page = await consumers.list(page?.next ?? null, CONSUMER_PAGE_MAX);
    for (const row of page.consumers) rows.set(pageToken(row), row);
  }
  return rows;
}

/**
 * Wraps the consumer store for use by a relay. A write succeeds only if the log is still unsealed after it, so the move
 * copies every write that has succeeded. After a write has failed, reads check the seal too: nobody may act on a row
 * that was not copied.
 */
export function untilSealed(consumers: ConsumerStore, transfer: Pick<LogTransfer, 'mark'>): ConsumerStore {
  let [failed, checked] = [0, 0];
  const check = async (): Promise<void> => {
    const known = failed;
    assertUnmoved(await transfer.mark());
    checked = known;
  };
  const read = async <T>(reading: Promise<T>): Promise<T> => {
    const result = await reading;
    if (checked < failed) await check();
    return result;
  };
  const write = async (writing: () => Promise<boolean>): Promise<boolean> => {
    if (checked < failed) await check();
    try {
      const isDone = await writing();
      await check().catch((cause: unknown) => {
        const { code, message } = asFault(cause);
        throw new Fault(code, message, { outcome: 'unknown', cause });
      });
      return isDone;
    } catch (thrown) {
      failed++;
      throw thrown;
    }
  };
  return {
    get: (stream, name) => read(consumers.get(stream, name)),
    ofStream: (stream) => read(consumers.ofStream(stream)),
    list: (after, limit) => read(consumers.list(after, limit)),
    save: (consumer, replaces) => write(() => consumers.save(consumer, replaces)),
    remove: (consumer) => write(() => consumers.remove(consumer)),
    renewRelay: (...args) => consumers.renewRelay(...args),
    relays: () => consumers.relays(),
  };
}
