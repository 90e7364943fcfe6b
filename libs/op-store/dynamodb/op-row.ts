import type { AttributeValue } from '@aws-sdk/client-dynamodb';
import { Fault, quoteShort } from '@tidemark/kernel';
import { claimSeq, type Op, OP_FIELDS, type OpFieldKind, parseInt64 } from '@tidemark/wire';
import { isObjectText, type SequencedOp } from '../port.ts';

/** One row of the ops table: a claim below seq 0, the counter at 0, an op above. */
export type Item = Readonly<Record<string, AttributeValue>>;

export interface OpIdClaim {
  readonly opId: string;
  /** Where that op is stored. */
  readonly opSeq: bigint;
}

export interface Counter {
  /** Highest seq ever given; 0 when there is no counter yet. */
  readonly next: bigint;
  /** Ops up to this seq were removed by a truncation, or 0 if there was none. */
  readonly truncatedThrough: bigint;
}

export const COUNTER_SEQ = 0n;
/** Attributes of the counter: see {@link Removed}. */
export const TRUNCATED_THROUGH = 'truncated_through';
export const ERASED_THROUGH = 'erased_through';
/** The last erasure that folds follow: see StreamEnd.endsViews. */
export const VIEWS_ERASED_THROUGH = 'views_erased_through';

export function itemKey(stream: string, seq: bigint): Item {
  return { stream_id: { S: stream }, seq: { N: String(seq) } };
}

/** A null value and an empty `extra` have no attribute. */
export function opItem(stream: string, seq: bigint, op: Op): Item {
  const item: Record<string, AttributeValue> = { ...itemKey(stream, seq) };
  for (const { name, key } of OP_FIELDS) {
    const value = op[key];
    if (value !== null) item[name] = typeof value === 'string' ? { S: value } : { N: String(value) };
  }
  if (op.extra !== '{}') item['extra'] = { S: op.extra };
  return item;
}

export function claimItem(stream: string, opId: string, opSeq: bigint): Item {
  return { ...itemKey(stream, claimSeq(opId)), op_id: { S: opId }, op_seq: { N: String(opSeq) } };
}

/** Throws `corrupt`, naming the row and attribute, if the item cannot be read as an op. */
export function toSequencedOp(item: Item): SequencedOp {
  const row = new Row(item);
  const fields = OP_FIELDS.map(({ name, key, kind }) => [key, row.field(name, kind)] as const);
  const extra = row.has('extra') ? row.objectText('extra') : '{}';
  return { seq: row.integer('seq'), op: { ...(Object.fromEntries(fields) as Omit<Op, 'extra'>), extra } };
}

/** Throws `corrupt` when the item cannot be read as a claim. */
export function toClaim(item: Item): OpIdClaim {
  const row = new Row(item);
  return { opId: row.text('op_id'), opSeq: row.integer('op_seq') };
}

const COUNTER_FIX = "set it to the stream's newest seq, or after an erasure to `atLeast` from the relay's warning";

/** Throws `corrupt` when a number cannot be read or is negative: negative seqs belong to claims. */
export function toCounter(item: Item | undefined): Counter {
  if (item === undefined) return { next: 0n, truncatedThrough: 0n };
  const row = new Row(item);
  return { next: row.count('next_seq'), truncatedThrough: row.count(TRUNCATED_THROUGH) };
}

/**
 * The seqs up to which ops were removed, or 0 if none were. Readers continue after an erasure, but after a truncation
 * only if it is a known cut.
 */
export interface Removed {
  readonly truncated: bigint;
  readonly erased: bigint;
}

/** `item` is the counter's item. */
export function toRemoved(item: Item = {}): Removed {
  const row = new Row(item);
  return { truncated: row.count(TRUNCATED_THROUGH), erased: row.count(ERASED_THROUGH) };
}

/** `item` is the counter's item. */
export function toViewsErased(item: Item = {}): bigint {
  return new Row(item).count(VIEWS_ERASED_THROUGH);
}

export function toSeq(item: Item): bigint {
  return new Row(item).integer('seq');
}

class Row {
  readonly #item: Item;

  constructor(item: Item) {
    this.#item = item;
  }

  has(attribute: string): boolean {
    return this.#item[attribute] !== undefined;
  }

  field(attribute: string, kind: OpFieldKind): bigint | number | string | null {
    switch (kind) {
      case 'version':
        return this.version(attribute);
      case 'integer':
        return this.integer(attribute);
      case 'text':
        return this.text(attribute);
      case 'text or null':
        return this.has(attribute) ? this.text(attribute) : null;
    }
  }

  text(attribute: string): string {
    const text = this.#item[attribute]?.S;
    if (text === undefined) throw this.#corrupt(attribute, 'a text');
    return text;
  }

  integer(attribute: string): bigint {
    const value = parseInt64(this.#item[attribute]?.N ?? '');
    if (value === null) throw this.#corrupt(attribute, 'a 64-bit integer');
    return value;
  }

  version(attribute: string): number {
    const value = this.integer(attribute);
    if (value < 0n || value > 65_535n) throw this.#corrupt(attribute, 'a version');
    return Number(value);
  }

  /** 0 when there is no such attribute. */
  count(attribute: string): bigint {
    const value = this.has(attribute) ? this.integer(attribute) : 0n;
    if (value < 0n) throw this.#corrupt(attribute, 'a seq');
    return value;
  }

  /** The text is only checked, and is served as it is stored. */
  objectText(attribute: string): string {
    const text = this.text(attribute);
    if (!isObjectText(text)) throw this.#corrupt(attribute, 'a JSON object');
    return text;
  }

  #corrupt(attribute: string, expected: string): Fault {
    const [stream, seq] = [this.#item['stream_id']?.S, this.#item['seq']?.N];
    const where = `stream ${JSON.stringify(stream ?? '?')}, seq ${seq ?? '?'}`;
    const fix = attribute === 'next_seq' ? `: ${COUNTER_FIX}` : '';
    return new Fault('corrupt', `${where}: the stored ${attribute} is not ${expected}${fix}`);
  }
}

/** A stored row cannot be read. */
export function isCorrupt(thrown: unknown): thrown is Fault {
  return thrown instanceof Fault && thrown.code === 'corrupt';
}

/** DynamoDB's limit for an item, inclusive: names and values, including the key. */
export const ITEM_BYTES_MAX = 400 * 1024;
/** DynamoDB's limit for a partition key, in UTF-8 bytes. */
const STREAM_ID_BYTES_MAX = 2048;

/** Whether the tables can hold anything of the stream. */
export function isStreamId(stream: string): boolean {
  const bytes = Buffer.byteLength(stream);
  return bytes > 0 && bytes <= STREAM_ID_BYTES_MAX;
}

/**
 * Throws `malformed`, which blames the request and not one of its ops, if the tables cannot hold anything of the
 * stream.
 */
export function assertStreamId(stream: string): void {
  if (!isStreamId(stream))
    throw new Fault('malformed', `the stream id is empty or longer than ${STREAM_ID_BYTES_MAX} bytes`);
}

/** The two names of the key, and a seq of any length. */
const KEY_FRAME_BYTES = utf8('stream_id') + utf8('seq') + 12;
const CLAIM_FRAME_BYTES = KEY_FRAME_BYTES + utf8('op_idop_seq') + 12;

/**
 * Size of the op's item as DynamoDB counts it. The seq is not known yet, so it may be some bytes too much, and is never
 * too little.
 */
export function opItemBytes(stream: string, op: Op): number {
  return utf8(stream) + ownBytes(op);
}

/** Returns the size of the item of the op's claim. */
export function claimItemBytes(stream: string, op: Pick<Op, 'opId'>): number {
  return utf8(stream) + CLAIM_FRAME_BYTES + utf8(op.opId);
}

/** Longer stream ids are rare, and leave less room for an op: {@link fittingOf}. */
const USUAL_STREAM_ID_BYTES = 200;

/**
 * Throws `too_large` for an op that fits no item, whatever the stream's id. Also refuses ops that are up to 212 bytes
 * smaller (RLY-12).
 */
export function refusalOf(op: Op): Fault | null {
  return ownBytes(op) + USUAL_STREAM_ID_BYTES > ITEM_BYTES_MAX ? tooLarge(op) : null;
}

/**
 * The ops before the first one that fits no item of this stream, and the fault `too_large` for that one; null when all
 * fit.
 */
export function fittingOf(
  stream: string,
  ops: readonly Op[],
): { readonly fitting: readonly Op[]; readonly tooLarge: Fault | null } {
  const at = ops.findIndex((op) => opItemBytes(stream, op) > ITEM_BYTES_MAX);
  return at === -1
    ? { fitting: ops, tooLarge: null }
    : { fitting: ops.slice(0, at), tooLarge: tooLarge(ops[at] as Op) };
}

function tooLarge({ opId }: Op): Fault {
  const shown = quoteShort(opId);
  return new Fault('too_large', `op ${shown}: it takes more than the ${ITEM_BYTES_MAX} bytes of a DynamoDB item`);
}

function ownBytes(op: Op): number {
  let bytes = KEY_FRAME_BYTES;
  for (const { name, key } of OP_FIELDS) {
    const value = op[key];
    if (value !== null) bytes += name.length + (typeof value === 'string' ? utf8(value) : numberBytes(String(value)));
  }
  return bytes + (op.extra === '{}' ? 0 : utf8('extra') + utf8(op.extra));
}

/**
 * DynamoDB stores two significant digits in a byte, and needs one more byte, and one for a minus sign. It pairs the
 * digits from the decimal point, so one of the trailing zeros may count too.
 */
export function numberBytes(text: string): number {
  const digits = text.replace(/^-?0*/, '').replace(/0+$/, '').length;
  return Math.ceil((digits + 1) / 2) + 1 + (text.startsWith('-') ? 1 : 0);
}

function utf8(text: string): number {
  return Buffer.byteLength(text);
}
