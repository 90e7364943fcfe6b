import { Fault, highest } from '@tidemark/kernel';
import { randomToken, type StreamLifetime } from '@tidemark/op-store';
import { changeStream, type LifetimeOptions } from '../options.ts';
import { Gone } from '../read/whole-log.ts';

/** The lease is far longer than any write may take. */
const HOLD_MS = 600_000;

/**
 * Runs a write that gives a consumer this cursor, while no op above it is deleted (CON-6).
 *
 *     take a lease as a reader ─▶ write the row ─▶ end the lease
 *
 * A cut reads the lifetime, then the consumers, and saves by compare-and-set. So it fails to save, or it has seen the
 * lease or the row. That also holds if the relay dies after any step. Throws {@link Gone}, and writes nothing, if ops
 * above the cursor are deleted already.
 */
export async function keepingAbove<T>(
  options: LifetimeOptions,
  stream: string,
  cursor: bigint,
  write: () => Promise<T>,
): Promise<T> {
  const { lifetime, clock, random } = options;
  const name = `consumer:${randomToken(random)}`;
  const othersOf = ({ readers }: StreamLifetime) =>
    readers.filter((reader) => reader.name !== name && reader.untilMs > clock.now());
  const isBelowDeleted = (state: StreamLifetime): boolean =>
    highest(cursor, state.erasedThrough) < state.ruleDeletedThrough;

  if (await mayBeCut(options, stream)) {
    await changeStream(lifetime, stream, (state) => {
      if (isBelowDeleted(state)) throw new Gone(state);
      return { readers: [...othersOf(state), { name, through: cursor, untilMs: clock.now() + HOLD_MS }] };
    });
  }
  // If this throws, the row may still be written later, so the lease runs out by itself.
  const result = await write();
  if (!(await mayBeCut(options, stream))) return result;
  const state = await changeStream(lifetime, stream, (state) => ({ readers: othersOf(state) }));
  if (!isBelowDeleted(state)) return result;
  const what = `the cursor was set, but ops up to ${state.ruleDeletedThrough} were deleted meanwhile`;
  throw new Fault('gone', `${what}: to go on without them, move the consumer to that seq in ${stream}`, {
    outcome: 'done',
  });
}

/** A stream without ops must get no lifetime: `verify` would report that it has lost them. */
async function mayBeCut({ database, lifetime }: LifetimeOptions, stream: string): Promise<boolean> {
  const log = await lifetime.log();
  return log !== null && log.firstRunMs !== null && (await database.head(stream)) > 0n;
}
