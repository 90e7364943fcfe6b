import { createHash } from 'node:crypto';
import { type JsonValue, quoteJson, writeJson } from '@tidemark/wire';

/** A longer id is shortened, so that every store can hold it beside the names of the stream and the total. */
export const GROUP_ID_BYTES_MAX = 512;

/** Texts that would be mistaken for the missing member or for a quoted text, or that a path or a store cannot hold. */
const NEEDS_QUOTES = /^(?:null|\.{0,2})$|^"|\p{Cc}/u;

/**
 * The id of the group with these values, one for each member of `by`. Values with the same text, such as 7 and "7", are
 * one group.
 */
export function groupId(values: readonly JsonValue[]): string {
  const id = wholeId(values);
  if (!isTooLong(id)) return id;
  // The result is longer than any id that is not shortened, so it is never the id of another group.
  return `${shortened(id)}${createHash('sha256').update(id).digest('hex').slice(0, 32)}`;
}

function wholeId(values: readonly JsonValue[]): string {
  if (values.length === 0) return 'all';
  if (values.length > 1)
    return `[${values.map((value) => (value === null ? 'null' : quoteJson(textOf(value)))).join()}]`;
  const value = values[0]!;
  if (value === null) return 'null';
  const text = textOf(value);
  return NEEDS_QUOTES.test(text) ? quoteJson(text) : text;
}

/** The value as the document of its group shows it, as JSON. */
export function shownValue(value: JsonValue): string {
  const text = textOf(value);
  return isTooLong(text) ? quoteJson(shortened(text)) : writeJson(value);
}

/** True of an id exactly if groupId has shortened it. */
export function isTooLong(text: string): boolean {
  return text.length * 3 > GROUP_ID_BYTES_MAX && Buffer.byteLength(text) > GROUP_ID_BYTES_MAX;
}

/** What a value is grouped by. */
export const keyOf = (value: JsonValue): string | null => (value === null ? null : textOf(value));

const textOf = (value: JsonValue): string => (typeof value === 'string' ? value : writeJson(value));

function shortened(text: string): string {
  const { read } = new TextEncoder().encodeInto(text, new Uint8Array(GROUP_ID_BYTES_MAX));
  return `${text.slice(0, read)}…`;
}
