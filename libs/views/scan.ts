// What the scans of SQLite and Postgres have in common.
import type { ElementRange } from './port.ts';

/** A scan skips only if the elements before the range have at most this size, because long ids may be truncated. */
export const PREFIX_BYTES_MAX = 450;

/**
 * A regular expression, for both JavaScript and Postgres, that matches an id up to the element of the range: `["acme",`
 * of `["acme","2026-03-17"]`. A JSON parser would not do: that of Postgres refuses some escapes.
 */
export function prefixPattern({ at }: ElementRange): string {
  return String.raw`^\[(?:(?:null|"(?:[^"\\]|\\.)*"),){${at}}`;
}
