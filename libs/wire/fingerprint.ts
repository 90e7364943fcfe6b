import { hash } from 'node:crypto';
import { JsonNumber, JsonObject, type JsonValue } from './json-read.ts';

/**
 * 64 bits that tell a repeat of a record from another record (ING-13). The order of members, white space, escapes and
 * zeros at the end of a fraction do not count. It must never change, because it is stored.
 */
export function fingerprintOf(record: JsonValue): bigint {
  return BigInt.asIntN(64, BigInt(`0x${hash('sha256', canonical(record)).slice(0, 16)}`));
}

/** Strings begin with their length, so that they need no escapes. */
function canonical(value: JsonValue): string {
  if (typeof value === 'string') return `${value.length}"${value}`;
  if (value instanceof JsonNumber) return `${withoutLastZeros(value.text)},`;
  if (Array.isArray(value)) return `[${value.map(canonical).join('')}]`;
  if (!(value instanceof JsonObject)) return String(value);
  let text = '{';
  for (const name of [...value.members.keys()].sort()) text += canonical(name) + canonical(value.members.get(name)!);
  return `${text}}`;
}

function withoutLastZeros(number: string): string {
  if (!number.endsWith('0') || !/\.\d+$/.test(number)) return number;
  let end = number.length;
  while (number[end - 1] === '0') end--;
  return number.slice(0, number[end - 1] === '.' ? end - 1 : end);
}
