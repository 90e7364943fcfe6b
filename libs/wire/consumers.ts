/** Requests of the routes of consumers. Faults: 'malformed' (400) or 'invalid' (422). */
import { Fault } from '@tidemark/kernel';
import { type Fields, readFields, requiredField, textField } from './fields.ts';
import { I64_MAX, parseInt64 } from './op.ts';

export interface NewConsumer {
  readonly from: bigint | 'head';
  /** Null stands for the consumer's creator. */
  readonly owner: string | null;
}

export interface ClaimRequest {
  readonly worker: string;
  readonly leaseMs: number;
}

export interface CommitRequest {
  readonly lease: string;
  readonly cursor: bigint;
  readonly release: boolean;
}

export interface MoveRequest {
  readonly cursor: bigint;
  /** The caller knows that the table is split, and that this moves no partition. */
  readonly isOfOldStream: boolean;
}

/**
 * The valid names of consumers, webhooks and workers. Clients remove the segments `.` and `..` from a URL, so they
 * could not name those.
 */
export const CONSUMER_NAME = /^(?!\.\.?$)[\w.-]{1,64}$/;
export const CONSUMER_NAME_RULE = 'must be 1 to 64 letters, digits, or one of . _ -, and neither "." nor ".."';
const LEASE_SECS = 30n;
const LEASE_SECS_MAX = 3600n;

export function parseConsumerName(name: string): string {
  if (CONSUMER_NAME.test(name)) return name;
  throw new Fault('malformed', `name: ${CONSUMER_NAME_RULE}`);
}

export function parseParkedSeq(text: string, meaning = 'the last seq of a parked batch'): bigint {
  const seq = parseInt64(text);
  if (seq !== null && seq > 0n) return seq;
  throw new Fault('malformed', `seq: must be ${meaning}, a whole number`);
}

export function decodeNewConsumer(body: Uint8Array): NewConsumer {
  const fields = readFields(body, ['from', 'owner']);
  const owner = fields.has('owner') ? textField(fields, 'owner') : null;
  if (owner === '') throw new Fault('invalid', 'owner: must be the name of a caller, or be left out');
  const isHead = fields.get('from') === '"head"';
  return { from: isHead ? 'head' : wholeField(fields, 'from', 0n, I64_MAX, '"head" or '), owner };
}

export function decodeClaim(body: Uint8Array): ClaimRequest {
  const fields = readFields(body, ['worker', 'lease_secs']);
  const worker = textField(fields, 'worker');
  if (!CONSUMER_NAME.test(worker)) throw new Fault('invalid', `worker: ${CONSUMER_NAME_RULE}`);
  const leaseSecs = fields.has('lease_secs') ? wholeField(fields, 'lease_secs', 1n, LEASE_SECS_MAX) : LEASE_SECS;
  return { worker, leaseMs: 1000 * Number(leaseSecs) };
}

export function decodeCommit(body: Uint8Array): CommitRequest {
  const fields = readFields(body, ['lease', 'cursor', 'release']);
  const release = flagField(fields, 'release');
  const cursor = wholeField(fields, 'cursor', 0n, I64_MAX);
  return { lease: textField(fields, 'lease'), cursor, release };
}

export function decodeMove(body: Uint8Array): MoveRequest {
  const fields = readFields(body, ['cursor', 'old_stream']);
  return { cursor: wholeField(fields, 'cursor', 0n, I64_MAX), isOfOldStream: flagField(fields, 'old_stream') };
}

function flagField(fields: Fields, name: string): boolean {
  const text = fields.get(name) ?? 'false';
  if (text !== 'true' && text !== 'false') throw new Fault('invalid', `${name}: must be true or false`);
  return text === 'true';
}

function wholeField(fields: Fields, name: string, min: bigint, max: bigint, other = ''): bigint {
  const value = parseInt64(requiredField(fields, name));
  if (value !== null && value >= min && value <= max) return value;
  throw new Fault('invalid', `${name}: must be ${other}a whole number from ${min} to ${max}`);
}
