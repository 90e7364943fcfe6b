/**
 * What the LevelDB folder holds. Integers are signed, 64 bits, big-endian.
 *
 * | key                     | value                                                                                                |
 * | ----------------------- | ---------------------------------------------------------------------------------------------------- |
 * | `!format`               | the number of this format, in decimal digits                                                         |
 * | stored key of an id     | 0x02, then the end of its retention in nanoseconds since 1970, 0 for never: the id is committed      |
 * | the same, followed by @ | 0x01, then the end in milliseconds since 1970, then the occurrence: the event that the id stands for |
 * | the same, followed by = | 0x01, then the end of the commit in milliseconds since 1970, then the fingerprint of its event       |
 *
 * A fingerprint has the shape of an event, so that the sweep of every release keeps it as long as its commit.
 * The values of an id have keys of their own so that none overwrites another. Claims are in memory alone.
 */
import { Fault } from '@tidemark/kernel';
import { I64_MAX } from '@tidemark/wire';
import type { LevelFolder } from './level-folder.ts';

/** Sorts before all stored keys, and equals none: they contain two slashes. */
export const FORMAT_KEY = '!format';
const FORMAT = 1;

/** Returns whether the folder was empty, and marks it with this format then. Refuses a newer format and a LevelDB folder of anything else (OPS-5). */
export async function checkFormat(level: LevelFolder): Promise<boolean> {
  const [value] = await level.getMany([FORMAT_KEY]);
  if (value === undefined) {
    await markEmpty(level);
    return true;
  }
  const text = Buffer.from(value).toString();
  if (!/^[1-9][0-9]*$/.test(text)) throw refused('corrupt', level, 'its format number cannot be read');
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
/** A later time does not fit in 64 bits of nanoseconds. */
const COUNTABLE_MS_MAX = Number(I64_MAX / NS_PER_MS);

/** End of a retention that begins now, in nanoseconds since 1970; 0 means never. A retention that is too long to count ends at the last possible time. */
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

/** The event that an id stands for, from its first claim on. */
export interface StoredEvent {
  readonly occurrence: number;
  /** Wall clock, one retention after the last claim. From then on the id stands for another event, unless this one was committed. */
  readonly endsMs: number;
}

const EVENT_MARK = 0x01;
const EVENT_BYTES = 17;

export const eventKey = (stored: string): string => `${stored}@`;

export function encodeEvent({ occurrence, endsMs }: StoredEvent): Uint8Array {
  const value = new Uint8Array(EVENT_BYTES);
  const view = new DataView(value.buffer);
  value[0] = EVENT_MARK;
  view.setBigInt64(1, BigInt(Math.ceil(endsMs)));
  view.setBigInt64(9, BigInt(Math.ceil(occurrence)));
  return value;
}

/** Null for a value of any other shape. */
export function readEvent(value: Uint8Array): StoredEvent | null {
  if (value.length !== EVENT_BYTES || value[0] !== EVENT_MARK) return null;
  const view = new DataView(value.buffer, value.byteOffset, EVENT_BYTES);
  return { endsMs: Number(view.getBigInt64(1)), occurrence: Number(view.getBigInt64(9)) };
}

export const fingerprintKey = (stored: string): string => `${stored}=`;

export const isFingerprintKey = (key: string): boolean => key.endsWith('=');

export function encodeFingerprint(fingerprint: bigint, expiresNs: bigint): Uint8Array {
  const value = Buffer.allocUnsafe(EVENT_BYTES);
  value[0] = EVENT_MARK;
  value.writeBigInt64BE(endMsOf(expiresNs), 1);
  value.writeBigInt64BE(fingerprint, 9);
  return value;
}

/** Undefined unless it was written with this commit: a later commit without a fingerprint leaves the old one behind. */
export function readFingerprint(value: Uint8Array | undefined, commit: Uint8Array): bigint | undefined {
  if (value?.length !== EVENT_BYTES || value[0] !== EVENT_MARK) return undefined;
  const view = new DataView(value.buffer, value.byteOffset, EVENT_BYTES);
  const expiresNs = new DataView(commit.buffer, commit.byteOffset, COMMIT_BYTES).getBigInt64(1);
  return view.getBigInt64(1) === endMsOf(expiresNs) ? view.getBigInt64(9) : undefined;
}

const NEVER_MS = BigInt(Number.MAX_SAFE_INTEGER);

const endMsOf = (expiresNs: bigint): bigint => (expiresNs === 0n ? NEVER_MS : expiresNs / NS_PER_MS);
