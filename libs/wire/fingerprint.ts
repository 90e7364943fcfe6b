import { JsonNumber, JsonObject, type JsonValue } from './json-read.ts';

/**
 * An unsigned integer of 56 bits that tells a repeat of a record from another record (ING-13). The order of members,
 * white space, escapes and zeros at the end of a fraction do not count. It must never change, because it is stored.
 *
 * It is not cryptographic: whoever makes two records collide only loses the warning about their own record. SHA-256 of
 * a sorted text took longer than reading the record.
 */
export function fingerprintOf(record: JsonValue): bigint {
  const hash = new Hash();
  hash.value(record);
  hash.finish();
  return (BigInt(hash.a >>> 8) << 32n) | BigInt(hash.b >>> 0);
}

const [NULL, FALSE, TRUE, STRING, NUMBER, ARRAY, OBJECT] = [1, 2, 3, 4, 5, 6, 7];
const [SEED_A, SEED_B] = [0x243f6a88, 0x13198a2e];

/** Two lanes of 32 bits. Each step is one-to-one, so no word undoes a difference that the earlier ones made. */
class Hash {
  a = SEED_A;
  b = SEED_B;

  value(value: JsonValue): void {
    if (typeof value === 'string') this.#text(STRING, value);
    else if (value instanceof JsonNumber) this.#text(NUMBER, withoutLastZeros(value.text));
    else if (value instanceof JsonObject) this.#object(value);
    else if (Array.isArray(value)) this.#array(value);
    else this.#word(value === null ? NULL : value ? TRUE : FALSE);
  }

  /** Spreads the last words over all bits. */
  finish(): void {
    this.#word(0);
    this.#word(0);
  }

  #text(kind: number, text: string): void {
    this.#word(kind | (text.length << 3));
    let at = 0;
    for (; at + 1 < text.length; at += 2) this.#word(text.charCodeAt(at) | (text.charCodeAt(at + 1) << 16));
    if (at < text.length) this.#word(text.charCodeAt(at));
  }

  #array(elements: readonly JsonValue[]): void {
    this.#word(ARRAY | (elements.length << 3));
    for (const element of elements) this.value(element);
  }

  /** Each member is hashed alone, and their sum has no order. */
  #object({ members }: JsonObject): void {
    const { a, b } = this;
    let sumA = 0;
    let sumB = 0;
    members.forEach((value, name) => {
      this.a = SEED_A;
      this.b = SEED_B;
      this.#text(STRING, name);
      this.value(value);
      this.finish();
      sumA = (sumA + this.a) | 0;
      sumB = (sumB + this.b) | 0;
    });
    this.a = a;
    this.b = b;
    this.#word(OBJECT);
    this.#word(sumA);
    this.#word(sumB);
  }

  #word(word: number): void {
    const a = Math.imul(this.a ^ word, 0x85ebca6b);
    const b = Math.imul(this.b + (a ^ (a >>> 15)), 0xc2b2ae35);
    this.b = b ^ (b >>> 13);
    this.a = (((a << 13) | (a >>> 19)) + this.b) | 0;
  }
}

function withoutLastZeros(number: string): string {
  if (!number.endsWith('0') || !/\.\d+$/.test(number)) return number;
  let end = number.length;
  while (number[end - 1] === '0') end--;
  return number.slice(0, number[end - 1] === '.' ? end - 1 : end);
}
