// The stream of leases also has the facts, and every table adds one or two for good. A full stream drops its oldest
// messages, which are facts, so it must never fill. It cannot refuse new ones instead, because the previous release
// would set `discard` back.
import { Fault } from '@tidemark/kernel';
import type { StreamInfo } from 'nats';

/** A fact takes about 260 bytes. */
export const LEASE_BYTES = 64 * 1024 * 1024;

/** A small site reserves no more than it needs, because the room may be just enough for its queues. */
const ENLARGED_SHARE = 0.25;
const WARNED_SHARE = 0.5;
/** The rest is for leases, and for the facts that are being saved. */
const REFUSED_SHARE = 0.9;
/**
 * The ops of a table are erased before its fact is saved, so that fact may use most of the rest. Beyond this share, an
 * erasure fails after it has erased the ops, and must be repeated.
 */
const REFUSED_ERASURE_SHARE = 0.98;
const FIX = 'raise its max_bytes with nats stream edit, and if NATS refuses that, first its limit of storage';

/** A stream without a limit has -1. */
const exceeds = ({ config, state }: StreamInfo, share: number): boolean =>
  config.max_bytes > 0 && state.bytes > share * config.max_bytes;

export const needsEnlarging = (leases: StreamInfo): boolean =>
  leases.config.max_bytes < LEASE_BYTES && exceeds(leases, ENLARGED_SHARE);

export function roomWarnings(leases: StreamInfo): string[] {
  if (!exceeds(leases, WARNED_SHARE)) return [];
  const fullness = exceeds(leases, REFUSED_SHARE) ? 'it is so full that' : 'it is over half full, and at 90%';
  return [`${fullness} new tables with partitions take no events, and erasures may fail: ${FIX}`];
}

/** Only the facts of tables, whose names have a slash, grow in number. A service needs the others to start. */
export const isOfTable = (fact: string): boolean => fact.includes('/');

export function checkRoomForFact(leases: StreamInfo, fact: string): void {
  if (!exceeds(leases, fact.startsWith('erased/') ? REFUSED_ERASURE_SHARE : REFUSED_SHARE)) return;
  const message = `the NATS stream ${leases.config.name} has no room for the facts of another table: ${FIX}`;
  // The message of `disk_full` would not reach whoever erases a table.
  throw new Fault('conflict', message, { outcome: 'not-done' });
}
