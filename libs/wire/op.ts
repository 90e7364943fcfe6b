/**
 * One op of a stream. The relay does not interpret it and serves it exactly as it was sent; the fold does interpret it.
 */
export interface Op {
  /** 0..65535, never interpreted. */
  readonly envelopeVersion: number;
  /** Idempotency key inside a stream; any string, also empty. */
  readonly opId: string;
  readonly lamport: bigint;
  readonly site: bigint;
  /** `task` when it is not sent. */
  readonly domain: string;
  readonly targetKind: string;
  readonly targetId: string;
  readonly field: string;
  readonly opType: string;
  /** null and "" are different values. */
  readonly value: string | null;
  readonly author: string;
  readonly wallClock: string;
  /**
   * Unknown top-level members as the text of a compact JSON object with keys in UTF-8 order; `{}` when there are none.
   */
  readonly extra: string;
}

/** What a field of an op may hold: 0 to 65535, a signed 64-bit integer, text, or text or null. */
export type OpFieldKind = 'version' | 'integer' | 'text' | 'text or null';

export interface OpField {
  /** Member of the JSON object; stores name their columns and attributes so, too. */
  readonly name: string;
  readonly key: Exclude<keyof Op, 'extra'>;
  readonly kind: OpFieldKind;
  readonly required: boolean;
}

/** The fields of an op in the order in which they are sent, without `extra`. */
export const OP_FIELDS: readonly OpField[] = [
  { name: 'envelope_version', key: 'envelopeVersion', kind: 'version', required: true },
  { name: 'op_id', key: 'opId', kind: 'text', required: true },
  { name: 'lamport', key: 'lamport', kind: 'integer', required: true },
  { name: 'site', key: 'site', kind: 'integer', required: true },
  { name: 'domain', key: 'domain', kind: 'text', required: false },
  { name: 'target_kind', key: 'targetKind', kind: 'text', required: true },
  { name: 'target_id', key: 'targetId', kind: 'text', required: true },
  { name: 'field', key: 'field', kind: 'text', required: true },
  { name: 'op_type', key: 'opType', kind: 'text', required: true },
  { name: 'value', key: 'value', kind: 'text or null', required: false },
  { name: 'author', key: 'author', kind: 'text', required: true },
  { name: 'wall_clock', key: 'wallClock', kind: 'text', required: true },
];

export const I64_MIN = -(2n ** 63n);
export const I64_MAX = 2n ** 63n - 1n;
export const U64_MAX = 2n ** 64n - 1n;

/**
 * The value of a JSON integer token in the signed 64-bit range, else null. Tokens with a fraction or exponent are not
 * integers, whatever their value. Neither is `-0`: it would come back as `0`, and JSON readers take it for a float.
 */
export function parseInt64(text: string): bigint | null {
  // At most 19 digits, so that huge tokens are refused at no cost.
  if (!/^(?:0|-?[1-9][0-9]{0,18})$/.test(text)) return null;
  // Up to 15 digits a Number is exact, and much faster.
  if (text.length < 16) return BigInt(Number(text));
  const value = BigInt(text);
  return value < I64_MIN || value > I64_MAX ? null : value;
}
