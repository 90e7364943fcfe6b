import { compareUtf8 } from '@tidemark/kernel';
import { JsonNumber, type JsonValue } from '@tidemark/wire';

/** What conditions compare. */
export type Scalar = string | boolean | JsonNumber;

export type ScalarType = 'string' | 'boolean' | 'number';

/** A text with half of a surrogate pair is none, because it has no UTF-8 bytes to be ordered by. */
export function isScalar(value: JsonValue): value is Scalar {
  if (typeof value === 'string') return value.isWellFormed();
  return typeof value === 'boolean' || value instanceof JsonNumber;
}

export function typeOf(value: Scalar): ScalarType {
  if (typeof value === 'string') return 'string';
  return typeof value === 'boolean' ? 'boolean' : 'number';
}

/** The same value in the other type, such as "42" for 42 and true for "true". Null if it has none. */
export function retyped(value: JsonValue): Scalar | null {
  if (value instanceof JsonNumber) return value.text;
  if (typeof value === 'boolean') return String(value);
  if (value === 'true' || value === 'false') return value === 'true';
  return typeof value === 'string' && /^-?(0|[1-9]\d*)(\.\d+)?$/.test(value) ? new JsonNumber(value) : null;
}

/**
 * Returns what the value may stand for in other types. Unlike `retyped`, it also knows how exports spell null, booleans
 * and numbers with an exponent, which no index could look up.
 */
export function readInOtherTypes(value: JsonValue): JsonValue[] {
  const exact = retyped(value);
  const readings = exact === null ? [] : [exact];
  const text = value instanceof JsonNumber ? value.text : value;
  if (typeof text !== 'string') return readings;
  const bare = text.trim();
  if (/^(|NULL|null|\\N)$/.test(bare)) return [null];
  if (/^-?(0|[1-9]\d*)(\.\d+)?e[+-]?\d+$/i.test(bare)) return [...readings, new JsonNumber(bare)];
  const flag = readBoolean(bare);
  return flag === null ? readings : [...readings, flag];
}

/** Reads a boolean as databases and spreadsheets write it. Returns null for any other text. */
export function readBoolean(text: string): boolean | null {
  if (/^(true|t|yes|y|1)$/i.test(text)) return true;
  return /^(false|f|no|n|0)$/i.test(text) ? false : null;
}

/**
 * Numbers are compared exactly, however long they are. Returns null for values of different types, which are neither
 * equal nor ordered.
 */
export function compareScalars(a: Scalar, b: Scalar): number | null {
  if (typeof a === 'string' && typeof b === 'string') return compareUtf8(a, b);
  if (typeof a === 'boolean' && typeof b === 'boolean') return Number(a) - Number(b);
  return a instanceof JsonNumber && b instanceof JsonNumber ? compareNumbers(a.text, b.text) : null;
}

function compareNumbers(a: string, b: string): number {
  if (a === b) return 0;
  // Rounding keeps the order, so the digits only matter for numbers that round to the same double.
  const rounded = order(Number(a), Number(b));
  if (rounded !== 0) return rounded;
  const [x, y] = [decimalOf(a), decimalOf(b)];
  if (x.sign !== y.sign) return order(x.sign, y.sign);
  return x.sign === 0 ? 0 : x.sign * (order(x.exponent, y.exponent) || order(x.digits, y.digits));
}

function order<T extends number | bigint | string>(a: T, b: T): number {
  if (a === b) return 0;
  return a < b ? -1 : 1;
}

/** The number as sign × 0.digits × 10^exponent, without zeros at either end of the digits. */
function decimalOf(text: string): { readonly sign: number; readonly digits: string; readonly exponent: bigint } {
  const [, minus, whole = '', fraction = '', power = '0'] = /^(-?)(\d+)(?:\.(\d+))?(?:e(.+))?$/i.exec(text)!;
  const all = whole + fraction;
  const start = all.search(/[1-9]/);
  if (start === -1) return { sign: 0, digits: '', exponent: 0n };
  let end = all.length;
  while (all[end - 1] === '0') end--;
  const exponent = BigInt(power) + BigInt(whole.length - start);
  return { sign: minus === '-' ? -1 : 1, digits: all.slice(start, end), exponent };
}
