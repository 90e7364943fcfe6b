/**
 * What the LevelDB folder holds. Integers are signed, 64 bits, big-endian.
 *
 * | key | value |
 * | --- | --- |
 * | `!format` | the number of this format, in decimal digits |
 * | stored key of an id | 0x02 (committed), the end of its retention in nanoseconds since 1970, or 0 for never |
 * | the same, followed by @ | 0x01, the end in milliseconds since 1970, the occurrence (the event of the id) |
 * | the same, followed by = | 0x01, the end of the commit in milliseconds since 1970, the event's fingerprint |
 *
 * Fingerprints take forms that every release keeps. That of an id with a retention has the shape of an event. That of
 * an id without one costs no key: it is the lower 56 bits of an end after the year 2257, whose highest byte is 0x7e.
 * The values of an id have keys of their own so that none overwrites another. Claims are in memory alone.
 * A stored value must keep its length, or released builds would forget its id.
 */
import { Fault } from '@tidemark/kernel';
import { I64_MAX } from '@tidemark/wire';
import { DAMAGE_FIX, type LevelFolder } from './level-folder.ts';

/** Sorts before all stored keys, and equals none: they contain two slashes. */
export const FORMAT_KEY = '!format';
const FORMAT = 1;

/**
 * Returns whether the folder was empty, and marks it with this format then. Refuses a newer format and a LevelDB folder
 * of anything else (OPS-5).
 */
export async function checkFormat(level: LevelFolder): Promise<boolean> {
  const [value] = await level.getMany([FORMAT_KEY]);
  if (value === undefined) {
    await markEmpty(level);
    return true;
  }
  const text = Buffer.from(value).toString();
  if (!/^[1-9][0-9]*$/.test(text)) throw refused('corrupt', level, `its format number cannot be read: ${DAMAGE_FIX}`);
  if (Number(text) > FORMAT)
    throw refused('misconfigured', level, `format ${text} is newer than ${FORMAT}, the newest this build reads`);
  return false;
}

async function markEmpty(level: LevelFolder): Promise<void> {
  const entries = await level.scan('', 1);
  if (entries.length > 0)
    throw refused(
      'misconfigured',
      level,
      'the folder holds a LevelDB database of something else; choose another folder',
    );
  await level.write([{ type: 'put', key: FORMAT_KEY, value: Buffer.from(String(FORMAT)) }], { sync: true });
}

function refused(code: 'corrupt' | 'misconfigured', level: LevelFolder, why: string): Fault {
  return new Fault(code, `dedupe store ${level.folder}: ${why}`);
}

const COMMIT_MARK = 0x02;
const COMMIT_BYTES = 9;
const NS_PER_MS = 1_000_000n;
const PRINTED_MARK = 0x7e;
const PRINTED_NS = BigInt(PRINTED_MARK) << 56n;
/** A later time would be taken for a fingerprint, or not fit in 64 bits of nanoseconds. */
const COUNTABLE_MS_MAX = Number(PRINTED_NS / NS_PER_MS);

/**
 * End of a retention that begins now, in nanoseconds since 1970; 0 means never. A retention that is too long to count
 * ends at the last possible time.
 */
export function expiresAtNs(nowMs: number, retentionMs: number): bigint {
  if (!(retentionMs > 0)) return 0n;
  const atMs = Math.ceil(nowMs + retentionMs);
  return atMs < COUNTABLE_MS_MAX ? BigInt(atMs) * NS_PER_MS : I64_MAX;
}

export function encodeCommit(expiresNs: bigint): Uint8Array {
  const value = new Uint8Array(COMMIT_BYTES);
  value[0] = COMMIT_MARK;
  new DataView(value.buffer).setBigInt64(1, expiresNs);
  return value;
}

/** The state of a committed id. A value of any other shape is `unreadable`, and its id counts as never seen. */
export function stateOf(value: Uint8Array, nowMs: number): 'live' | 'expired' | 'unreadable' {
  if (value.length !== COMMIT_BYTES || value[0] !== COMMIT_MARK) return 'unreadable';
  const expiresNs = new DataView(value.buffer, value.byteOffset, COMMIT_BYTES).getBigInt64(1);
  const live = expiresNs === 0n || BigInt(Math.floor(nowMs)) * NS_PER_MS < expiresNs;
  return live ? 'live' : 'expired';
}

/** Returns when the retention of a readable commit ends, in milliseconds since 1970, or null if it never does. */
export function commitEndMs(value: Uint8Array): number | null {
  const expiresNs = new DataView(value.buffer, value.byteOffset, COMMIT_BYTES).getBigInt64(1);
  return expiresNs === 0n || expiresNs >= PRINTED_NS ? null : Number(expiresNs / NS_PER_MS);
}

/** The event that an id stands for, from its first claim on. */
export interface ClaimedEvent {
  readonly occurrence: number;
  /**
   * Wall clock, one retention after the last claim. From then on the id stands for another event, unless this one was
   * committed.
   */
  readonly endsMs: number;
}

const EVENT_MARK = 0x01;
const EVENT_BYTES = 17;

export const eventKey = (stored: string): string => `${stored}@`;

export function encodeEvent({ occurrence, endsMs }: ClaimedEvent): Uint8Array {
  const value = new Uint8Array(EVENT_BYTES);
  const view = new DataView(value.buffer);
  value[0] = EVENT_MARK;
  view.setBigInt64(1, BigInt(Math.ceil(endsMs)));
  view.setBigInt64(9, BigInt(Math.ceil(occurrence)));
  return value;
}

/** Null for a value of any other shape. */
export function readEvent(value: Uint8Array): ClaimedEvent | null {
  if (value.length !== EVENT_BYTES || value[0] !== EVENT_MARK) return null;
  const view = new DataView(value.buffer, value.byteOffset, EVENT_BYTES);
  return { endsMs: Number(view.getBigInt64(1)), occurrence: Number(view.getBigInt64(9)) };
}

/** The commit of an id that is remembered forever. */
export function encodePrintedCommit(fingerprint: bigint): Uint8Array {
  const value = Buffer.allocUnsafe(COMMIT_BYTES);
  value.writeBigUInt64BE(fingerprint, 1);
  value[0] = COMMIT_MARK;
  value[1] = PRINTED_MARK;
  return value;
}

export const fingerprintKey = (stored: string): string => `${stored}=`;

export const isFingerprintKey = (key: string): boolean => key.endsWith('=');

export function encodeFingerprint(fingerprint: bigint, expiresNs: bigint): Uint8Array {
  const value = Buffer.allocUnsafe(EVENT_BYTES);
  value[0] = EVENT_MARK;
  value.writeBigInt64BE(expiresNs / NS_PER_MS, 1);
  value.writeBigInt64BE(fingerprint, 9);
  return value;
}

/**
 * `beside` is the value of its `fingerprintKey`, which counts only if it has the end of the commit: it may be an
 * earlier one's.
 */
export function readFingerprint(commit: Uint8Array, beside: Uint8Array | undefined): bigint | undefined {
  const expiresNs = new DataView(commit.buffer, commit.byteOffset, COMMIT_BYTES).getBigInt64(1);
  if (commit[1] === PRINTED_MARK) return expiresNs - PRINTED_NS;
  if (beside?.length !== EVENT_BYTES || beside[0] !== EVENT_MARK) return undefined;
  const view = new DataView(beside.buffer, beside.byteOffset, EVENT_BYTES);
  return view.getBigInt64(1) === expiresNs / NS_PER_MS ? view.getBigInt64(9) : undefined;
}
