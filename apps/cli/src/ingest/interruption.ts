import { once } from 'node:events';
import { setTimeout } from 'node:timers/promises';
import type { Input } from '../input/input.ts';
import { flush } from '../kit/terminal.ts';
import { STORES_REPEATS, type Upload } from './upload.ts';

/** Tells how to continue after an interruption. `left` holds the inputs that are not completely posted. */
export function howToGoOn({ table, reached, sending, isWholeRow }: Upload, left: readonly Input[]): string[] {
  const [input] = left;
  if (input === undefined) return ['interrupted while waiting: all records are posted, and will reach the documents'];
  const files = left.map(({ name }) => (name === 'stdin' ? '-' : name)).join(' ');
  if (reached?.file !== input.name)
    return [`interrupted before ${input.name}: to continue, run the command with ${files}`];
  const unsure = sending === null ? '' : ', and some from there on may be stored';
  const repeats = table.dedupe === false ? STORES_REPEATS : 'records with ids are not stored twice';
  // Only a whole file can be checked for restated rows.
  const rest = isWholeRow ? '' : ` --from-line ${reached.line}`;
  return [
    `interrupted at ${input.name}:${reached.line}: the records before that line are counted${unsure}`,
    `to continue, run the command with ${files}${rest}; ${repeats}`,
  ];
}

const SIGNALS = ['SIGINT', 'SIGTERM'] as const;
const RESPONSE_MS_MAX = 3000;
/** How long to wait for a file's next record. A pipe may never deliver one. */
const READ_MS_MAX = 300;

/**
 * Waits for the work. Ctrl-C or SIGTERM abort `stop`, with the signal as the reason. Then it waits only a moment for
 * the request that is on its way, and leaves the work behind.
 */
export async function untilInterrupted(work: Promise<void>, upload: Upload, stop: AbortController): Promise<void> {
  const interrupt = (signal: NodeJS.Signals): void => stop.abort(signal);
  for (const signal of SIGNALS) process.on(signal, interrupt);
  try {
    await Promise.race([work, once(stop.signal, 'abort')]);
    if (!stop.signal.aborted) return;
    const ended = work.catch(() => {});
    await Promise.race([upload.sending?.catch(() => {}), setTimeout(RESPONSE_MS_MAX)]);
    await Promise.race([ended, setTimeout(READ_MS_MAX)]);
  } finally {
    for (const signal of SIGNALS) process.off(signal, interrupt);
  }
}

/** Ends the process by the signal that interrupted it, so that a shell script ends too. */
export async function endBy(signal: NodeJS.Signals): Promise<void> {
  await flush();
  process.kill(process.pid, signal);
}
