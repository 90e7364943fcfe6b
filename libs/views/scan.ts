// What the scans of SQLite and Postgres have in common.
import { DOCUMENTS_PAGE_BYTES_MAX, type ElementRange, type ScanRequest } from './port.ts';

/** A scan skips only if the elements before the range have at most this size, because long ids may be truncated. */
export const PREFIX_BYTES_MAX = 450;

/** If no value has more bytes than this, the page fits without adding up their sizes. */
export function valueShareOf({ limit, bytesMax = DOCUMENTS_PAGE_BYTES_MAX }: ScanRequest): number {
  return Math.floor(bytesMax / limit);
}

/**
 * A regular expression, for both JavaScript and Postgres, that matches an id up to the element of the range: `["acme",`
 * of `["acme","2026-03-17"]`. A JSON parser would not do: that of Postgres refuses some escapes.
 */
export function prefixPattern({ at }: ElementRange): string {
  return String.raw`^\[(?:(?:null|"(?:[^"\\]|\\.)*"),){${at}}`;
}
