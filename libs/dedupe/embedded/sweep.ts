import { type Clock, type Fault, type Sleeper, asFault } from '@tidemark/kernel';
import type { IdWriteBatcher } from '../id-write-batcher.ts';
import { FORMAT_KEY, isFingerprintKey, readEvent, stateOf } from './format.ts';
import type { LevelFolder, Put } from './level-folder.ts';
import type { StoredIds } from './stored-ids.ts';

/** How many keys a sweep deleted: their retention had ended, or their value was not in the format. */
export interface Swept {
  readonly expired: number;
  readonly unreadable: number;
}

export type SweepReport = ({ readonly kind: 'done' } & Swept) | { readonly kind: 'failed'; readonly fault: Fault };

interface SweepOptions {
  readonly level: LevelFolder;
  readonly writes: IdWriteBatcher<Put>;
  readonly stored: StoredIds;
  readonly clock: Clock;
  readonly sleeper: Sleeper;
  readonly onSweep: (report: SweepReport) => void;
}

const FIRST_SWEEP_AFTER_MS = 60_000;
const SWEEP_EVERY_MS = 3_600_000;
const CHUNK_KEYS = 1_024;
const PAUSE_MS = 10;
/** The disk space that a short id takes. */
const BYTES_PER_ID = 32;
/**
 * An event is kept longer than it lasts: duplicates carry its number until the commit, which is younger than the last
 * claim, has expired too.
 */
const EVENT_KEPT_LONGER_MS = 3_600_000;

/**
 * Deletes expired ids to free disk space. Reserves do not depend on it: they check the retention themselves. It reads
 * small chunks with pauses, at most about 100,000 keys a second. Only the deletion of a chunk's dead keys delays
 * commits, and nothing delays a reserve.
 */
export class Sweeper {
  readonly #options: SweepOptions;
  readonly #stopping = new AbortController();
  readonly #stopped: Promise<void>;

  constructor(options: SweepOptions) {
    this.#options = options;
    this.#stopped = this.#sweepForEver();
  }

  /** Resolves when no sweep runs any more. A running one stops after its current chunk. */
  stop(): Promise<void> {
    this.#stopping.abort();
    return this.#stopped;
  }

  async #sweepForEver(): Promise<void> {
    const { signal } = this.#stopping;
    let waitMs = FIRST_SWEEP_AFTER_MS;
    for (;;) {
      await this.#options.sleeper.sleep(waitMs, signal);
      if (signal.aborted) return;
      this.#options.onSweep(await this.#sweep(signal));
      waitMs = SWEEP_EVERY_MS;
    }
  }

  async #sweep(signal: AbortSignal): Promise<SweepReport> {
    try {
      return { kind: 'done', ...(await sweepOnce(this.#options, signal)) };
    } catch (thrown) {
      return { kind: 'failed', fault: asFault(thrown) };
    }
  }
}

/**
 * Visits every key once, in order, deletes the dead ones and tells `stored` about the others. When `signal` aborts, it
 * returns what it has deleted so far.
 */
export async function sweepOnce(options: Omit<SweepOptions, 'onSweep'>, signal?: AbortSignal): Promise<Swept> {
  const { level, writes, stored } = options;
  const idsAbout = (await level.approximateBytes()) / BYTES_PER_ID;
  await writes.alone(async () => stored.begin(idsAbout));
  let isComplete = false;
  try {
    const swept = await sweepChunks(options, signal);
    isComplete = swept.isComplete;
    return { expired: swept.expired, unreadable: swept.unreadable };
  } finally {
    stored.end({ isComplete });
  }
}

async function sweepChunks(
  { level, writes, stored, clock, sleeper }: Omit<SweepOptions, 'onSweep'>,
  signal?: AbortSignal,
): Promise<Swept & { isComplete: boolean }> {
  let expired = 0;
  let unreadable = 0;
  for (let after = FORMAT_KEY; !signal?.aborted;) {
    const chunk = await level.scan(after, CHUNK_KEYS);
    const dead: string[] = [];
    for (const [key, value] of chunk)
      if (stateOfEntry(value, clock.now()) === 'live') stored.found(key);
      else dead.push(key);
    if (dead.length > 0) {
      const deleted = await writes.alone(() => deleteDead({ level, stored, clock }, dead));
      expired += deleted.expired;
      unreadable += deleted.unreadable;
    }
    if (chunk.length < CHUNK_KEYS) return { expired, unreadable, isComplete: true };
    after = chunk.at(-1)![0];
    await sleeper.sleep(PAUSE_MS, signal);
  }
  return { expired, unreadable, isComplete: false };
}

/**
 * Reads the keys again before it deletes them, because an id may have been committed again since the chunk was read. No
 * commit can happen in here. Not fsynced: if a deletion is lost, the next sweep repeats it.
 */
async function deleteDead(
  { level, stored, clock }: Pick<SweepOptions, 'level' | 'stored' | 'clock'>,
  keys: readonly string[],
): Promise<Swept> {
  const values = await level.getMany(keys);
  const nowMs = clock.now();
  const states = values.map((value) => (value === undefined ? 'live' : stateOfEntry(value, nowMs)));
  const dead = keys.filter((_, i) => states[i] !== 'live');
  // Committed again, or alive again because the clock was set back.
  for (const [i, key] of keys.entries()) if (states[i] === 'live') stored.found(key);
  await level.write(
    dead.map((key) => ({ type: 'del', key })),
    { sync: false },
  );
  // A fingerprint is a part of its id, which is counted.
  const expired = keys.filter((key, i) => states[i] === 'expired' && !isFingerprintKey(key)).length;
  return { expired, unreadable: states.filter((state) => state === 'unreadable').length };
}

function stateOfEntry(value: Uint8Array, nowMs: number): ReturnType<typeof stateOf> {
  const event = readEvent(value);
  if (event === null) return stateOf(value, nowMs);
  return nowMs < event.endsMs + EVENT_KEPT_LONGER_MS ? 'live' : 'expired';
}
