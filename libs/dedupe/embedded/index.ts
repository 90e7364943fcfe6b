import { type Clock, type Random, Semaphore, type Sleeper } from '@tidemark/kernel';
import {
  type Claim,
  type DedupeKey,
  type IdTransfer,
  type MarkerChange,
  type MovableDeduplicator,
  RunningCalls,
  resolveRepeats,
  claimedOf,
  leaseOrDefault,
  storedKeyOf,
} from '../index.ts';
import { checkFormat, expiresAtNs } from './format.ts';
import { joinedPuts, LevelFolder } from './level-folder.ts';
import { saveMarkers } from './markers.ts';
import { eventPut, putsOf } from './puts.ts';
import { PendingClaims, type ReserveOptions, reserveDistinct } from './reserve.ts';
import { StoredIds } from './stored-ids.ts';
import { type SweepReport, Sweeper } from './sweep.ts';
import { embeddedTransfer } from './transfer.ts';

export type { SweepReport } from './sweep.ts';

export interface EmbeddedDedupeOptions {
  /**
   * A LevelDB folder for this store alone, created if it does not exist. A second process that opens it gets the fault
   * `misconfigured`.
   */
  readonly folder: string;
  readonly clock: Clock;
  readonly random: Random;
  readonly sleeper: Sleeper;
  /** Receives the result of each sweep. After a failed sweep the next one still runs. */
  readonly onSweep?: (report: SweepReport) => void;
}

/**
 * Opens the store of a single process: committed ids in LevelDB, claims in memory. When the process dies, its claims
 * lapse at once and committed ids stay. All tenants share the folder.
 */
export async function connectEmbeddedDeduplicator(options: EmbeddedDedupeOptions): Promise<MovableDeduplicator> {
  const { folder, clock, random, sleeper, onSweep = () => {} } = options;
  const level = await LevelFolder.open(folder);
  const isEmpty = await checkFormat(level).catch(async (fault: unknown) => {
    await level.close();
    throw fault;
  });
  const stored = new StoredIds({ isEmpty });
  const writes = joinedPuts(level, stored);
  const pending = new PendingClaims(clock, random);
  const sweeper = new Sweeper({ level, writes, stored, clock, sleeper, onSweep });
  return new EmbeddedDeduplicator({ level, writes, stored, pending, clock }, sweeper);
}

class EmbeddedDeduplicator implements MovableDeduplicator {
  readonly transfer: IdTransfer;
  readonly #options: ReserveOptions;
  readonly #sweeper: Sweeper;
  readonly #calls = new RunningCalls();
  readonly #markerTurns = new Semaphore(1);

  constructor(options: ReserveOptions, sweeper: Sweeper) {
    this.transfer = embeddedTransfer(options);
    this.#options = options;
    this.#sweeper = sweeper;
  }

  reserve(keys: readonly DedupeKey[], leaseMs: number, retentionMs = 0): Promise<readonly Claim[]> {
    const terms = { leaseMs: leaseOrDefault(leaseMs), retentionMs };
    return this.#calls.run(() => resolveRepeats(keys, (ids) => reserveDistinct(this.#options, ids, terms)));
  }

  /**
   * Commits with one batch and one fsync, which are shared with other waiting commits. Claims are dropped after the
   * write, so that a key is never free in between.
   */
  commit(claims: readonly Claim[], retentionMs: number): Promise<void> {
    return this.#calls.run(async () => {
      const { writes, pending, clock } = this.#options;
      const owned = claimedOf(claims).map(({ key, token }) => ({ key, stored: storedKeyOf(key), token }));
      if (owned.length === 0) return;
      const expiresNs = expiresAtNs(clock.now(), retentionMs);
      const carried = claimedOf(claims).filter(({ isCarriedOver }) => isCarriedOver);
      const events = carried.map((claim) => eventPut(claim, clock.now() + retentionMs));
      await writes.write([...owned.flatMap((id) => putsOf(id, expiresNs)), ...events]);
      for (const { stored, token } of owned) pending.drop(stored, token);
    });
  }

  release(claims: readonly Claim[]): Promise<void> {
    return this.#calls.run(async () => {
      for (const { key, token } of claimedOf(claims)) this.#options.pending.drop(storedKeyOf(key), token);
    });
  }

  saveMarkers(changes: readonly MarkerChange[]): Promise<readonly bigint[]> {
    return this.#calls.run(() => this.#markerTurns.run(() => saveMarkers(this.#options, changes)));
  }

  ping(): Promise<void> {
    return this.#calls.run(() => this.#options.level.probe());
  }

  close(): Promise<void> {
    return this.#calls.close(
      () => this.#sweeper.stop(),
      () => this.#options.level.close(),
    );
  }
}
