import { asFault, Fault, isInputFault } from '@tidemark/kernel';
import type { LogLifetime, Segment, StreamLifetime } from './lifetime.ts';
import type { SequencedOp } from './port.ts';

/**
 * The part that a store has in its last move.
 *
 *     source:   leaving ◀──▶ sealed ──▶ returning ──▶ leaving
 *     target:   filling ───────────────▶ filled
 *
 * `leaving` and `filled` are logs like any other. `returning`: the seal is gone, and a timeline has yet to begin.
 */
export type MoveState = 'leaving' | 'sealed' | 'returning' | 'filling' | 'filled';

export interface MoveMark {
  /** The version for compare-and-set, or 0 if nothing is stored. */
  readonly version: bigint;
  /** The id of the move, which is the same in the source and the target. */
  readonly id: string;
  readonly state: MoveState;
  /** Names the other store in messages. */
  readonly other: string;
  /** The base of the source's timeline when the move began. */
  readonly base: bigint;
  /** In a filled target, this is what the run that opened it has left for later runs. */
  readonly note?: string;
}

/** The id of an op that has left the database. */
export interface KeptId {
  readonly opId: string;
  readonly seq: bigint;
}

export interface PrefixClaim {
  readonly prefix: string;
  readonly replicaUuid: string;
}

/**
 * What a move needs of a store beyond OpStore and LifetimeStore. Lists come page by page, in no order. Faults as for
 * OpStore.
 */
export interface LogTransfer {
  /** Null if it never had a part in a move. */
  mark(): Promise<MoveMark | null>;
  /**
   * Stores it with the next version, and makes the store refuse or take writes as {@link refusesWrites} says. False if
   * the stored version is another. After a fault, read the mark and save it again.
   */
  saveMark(mark: MoveMark): Promise<boolean>;
  /** Resolves when no write that began before the seal can still be stored. */
  drain(): Promise<void>;
  /** Every stream that has an op, an erasure, a lifetime or a prefix. There may be others among them. */
  streams(): AsyncIterable<readonly string[]>;
  /** The head at the stream's last erasure. Throws `invalid` if the stream is in a state that cannot be moved. */
  erasedThrough(stream: string): Promise<bigint>;
  /** The ids of cut ops above `after` up to `through`, which is at most the floor. */
  keptIds(stream: string, after: bigint, through: bigint): AsyncIterable<readonly KeptId[]>;
  prefixes(stream: string): AsyncIterable<readonly PrefixClaim[]>;
  /** `mark` is the stored one, in the state `filling`. Once another is stored, the writes fail with `conflict`. */
  filler(mark: MoveMark): LogFiller;
}

/**
 * Writes a log as it is given. Every call is idempotent and durable. Faults `invalid`, `malformed` and `too_large` name
 * what the store cannot hold. Segments, ids and a lifetime with a version need `putLog` first.
 */
export interface LogFiller {
  /** Throws if the store can hold nothing of this stream. */
  assertHolds(stream: string): void;
  /** Stores ops, which must be ascending and have distinct ids. After a failure, the stored ops are the first ones. */
  putOps(stream: string, ops: readonly SequencedOp[]): Promise<void>;
  /** Removes the ops up to the seq, with their ids. */
  removeOps(stream: string, through: bigint): Promise<void>;
  putIds(stream: string, ids: readonly KeptId[]): Promise<void>;
  /** Removes the kept ids up to the seq. */
  removeIds(stream: string, through: bigint): Promise<void>;
  putPrefixes(stream: string, claims: readonly PrefixClaim[]): Promise<void>;
  /** Replaces the segments that end within it. */
  putSegment(stream: string, segment: Segment): Promise<void>;
  /**
   * Stores the lifetime with its own version and erasure, and removes the segments that it does not list. Only a
   * two-phase store keeps a head above its last op and erasure. `endsViews` says that folds follow that erasure.
   */
  putStream(stream: string, head: bigint, lifetime: StreamLifetime, endsViews: boolean): Promise<void>;
  /** Enables the lifetime, with this store as the original. `isCut`: builds that know no cuts must refuse the log. */
  putLog(log: LogLifetime, isCut: boolean): Promise<void>;
}

// Stored triggers raise these two texts and released builds match them: never reword them.
export const SEALED = 'this log was moved to another store by "tidemark log move", and takes no more writes';
export const FILLING = 'this log is incomplete until "tidemark log move" has ended, and takes no writes';

export const refusesWrites = (state: MoveState | undefined): boolean => state === 'sealed' || state === 'filling';

/** Throws `misconfigured` if the store with this mark takes no writes. */
export function assertUnmoved(mark: MoveMark | null): void {
  if (mark?.state === 'sealed')
    throw new Fault('misconfigured', `${SEALED}: give the services the settings of ${mark.other}`, { summary: SEALED });
  if (mark?.state === 'filling')
    throw new Fault('misconfigured', `${FILLING}: run the move from ${mark.other} to its end`, { summary: FILLING });
}

/** Throws `misconfigured` if no service may start on the store with this mark. */
export function assertServes(mark: MoveMark | null): void {
  assertUnmoved(mark);
  if (mark?.state === 'returning')
    throw new Fault('misconfigured', `the rollback from ${mark.other} was interrupted: run that command again`);
}

/**
 * A store's refusal of a write because of a move, as a fault that clients may read, and after which they keep their ops
 * and try again. Anything else stays as it is.
 */
export function namingMove(thrown: unknown): unknown {
  const { code, message, outcome } = asFault(thrown);
  const text = [SEALED, FILLING].find((marker) => message.includes(marker));
  if (text === undefined || isInputFault(asFault(thrown))) return thrown;
  // SQLite has rolled the transaction back, but its driver does not know the error.
  return new Fault('unavailable', text, { summary: text, outcome: code === 'internal' ? 'not-done' : outcome });
}

/** The fault for a filler whose mark is no longer the stored one. */
export function overtaken(cause?: unknown): Fault {
  return new Fault('conflict', 'another run of "tidemark log move" has taken this move over', { cause });
}
