import { quoteJson } from './json-write.ts';
import { extraMembers } from './op-extra.ts';
import type { Op } from './op.ts';

/** The approximate size of an op's field names, quotes and numbers. */
export const OP_FRAME_BYTES = 180;

/**
 * Encodes one op as compact JSON: its fields in the order of OP_FIELDS, `domain` only when it is not `task`, `value`
 * always, then the unknown fields. Throws `corrupt` if the stored extra is not a JSON object. It is written out
 * instead of looping over OP_FIELDS, because every op served passes here.
 */
export function encodeOp(op: Op): string {
  const domain = op.domain === 'task' ? '' : `"domain":${quoteJson(op.domain)},`;
  const value = op.value === null ? 'null' : quoteJson(op.value);
  return (
    `{"envelope_version":${op.envelopeVersion},"op_id":${quoteJson(op.opId)},"lamport":${op.lamport},"site":${op.site},` +
    `${domain}"target_kind":${quoteJson(op.targetKind)},"target_id":${quoteJson(op.targetId)},` +
    `"field":${quoteJson(op.field)},"op_type":${quoteJson(op.opType)},"value":${value},` +
    `"author":${quoteJson(op.author)},"wall_clock":${quoteJson(op.wallClock)}${extraMembers(op.extra)}}`
  );
}

/** The answer to a pull as UTF-8: ops in seq order and the next cursor. */
export function encodePage(ops: readonly Op[], next: bigint): Buffer {
  const bytes = new Utf8Bytes(64 + 2 * OP_FRAME_BYTES * ops.length);
  bytes.add('{"ops":[');
  ops.forEach((op, at) => bytes.add(at === 0 ? encodeOp(op) : `,${encodeOp(op)}`));
  bytes.add(`],"next":${next}}`);
  return bytes.taken();
}

/** The body of a push. */
export function encodePush(ops: readonly Op[]): string {
  // Appending to one string is a third faster than joining an array.
  let text = '';
  for (const op of ops) text += text === '' ? encodeOp(op) : `,${encodeOp(op)}`;
  return `{"ops":[${text}]}`;
}

/** Approximate size of encodeOp's text, without escapes. Cheap: builds no text. */
export function opTextBytes(op: Op): number {
  return (
    OP_FRAME_BYTES +
    Buffer.byteLength(op.opId) +
    Buffer.byteLength(op.domain) +
    Buffer.byteLength(op.targetKind) +
    Buffer.byteLength(op.targetId) +
    Buffer.byteLength(op.field) +
    Buffer.byteLength(op.opType) +
    (op.value === null ? 0 : Buffer.byteLength(op.value)) +
    Buffer.byteLength(op.author) +
    Buffer.byteLength(op.wallClock) +
    Buffer.byteLength(op.extra)
  );
}

const encoder = /* @__PURE__ */ new TextEncoder();

/** A growing buffer of UTF-8 text. It is faster than concatenating many short texts and encoding the result. */
export class Utf8Bytes {
  #bytes: Buffer;
  #length = 0;

  /** `size` is the expected number of bytes. The buffer grows if there are more. */
  constructor(size: number) {
    this.#bytes = Buffer.allocUnsafe(size);
  }

  /** The text must not contain lone surrogates. */
  add(text: string): void {
    const { read, written } = encoder.encodeInto(text, this.#bytes.subarray(this.#length));
    this.#length += written;
    if (read === text.length) return;
    this.#grow(text.length - read);
    this.add(text.slice(read));
  }

  /** Everything added so far, in a buffer of exactly that size. */
  taken(): Buffer {
    return Buffer.from(this.#bytes.subarray(0, this.#length));
  }

  #grow(units: number): void {
    const grown = Buffer.allocUnsafe(2 * this.#bytes.length + 3 * units);
    this.#bytes.copy(grown, 0, 0, this.#length);
    this.#bytes = grown;
  }
}
