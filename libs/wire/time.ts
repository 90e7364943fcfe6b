import { JsonNumber, type JsonValue } from './json-read.ts';

/** A time as a record has it. The instant is `wallMs - offsetMs`. */
export interface RecordTime {
  /** What the clock shows, as milliseconds since it showed 1970. Finer digits are dropped. */
  readonly wallMs: number;
  /** Null if the time names no zone. */
  readonly offsetMs: number | null;
}

const MINUTE_MS = 60_000;
/** `Date.UTC` takes the years 0 to 99 for 1900 to 1999, so it gets a year one calendar cycle later. */
const CYCLE = { years: 400, ms: 146_097 * 24 * 60 * MINUTE_MS };

/** All parts up to the minute have fixed places. The groups are seconds, milliseconds and offset. */
const WRITTEN =
  /^\d{4}-\d\d-\d\d(?:[Tt ](?:[01]\d|2[0-3]):[0-5]\d(?::([0-5]\d|60)(?:[.,](\d{1,3})\d*)?)? ?([Zz]|UTC|[+-]\d\d(?::?\d\d)?)?)?$/;
/** Ten digits are seconds and thirteen are milliseconds, both from 2001 to 2286. Other numbers could mean anything. */
const SINCE_1970 = /^([1-9]\d{9})(\d{3})?(?:\.(\d{1,3})\d*)?$/;

/** The one parser of times for periods, filters and queries. Returns null if the value is not a time. */
export function readTime(value: JsonValue): RecordTime | null {
  const text = value instanceof JsonNumber ? value.text : value;
  if (typeof text !== 'string') return null;
  const match = WRITTEN.exec(text);
  if (match === null) {
    const [, seconds, ms, fraction] = SINCE_1970.exec(text) ?? [];
    return seconds === undefined ? null : { wallMs: millisecondsOf(seconds, ms ?? fraction), offsetMs: 0 };
  }
  const [year, month, day] = [numberAt(text, 0, 4) + CYCLE.years, numberAt(text, 5, 7), numberAt(text, 8, 10)];
  const minute = Date.UTC(year, month - 1, day, numberAt(text, 11, 13), numberAt(text, 14, 16));
  if (month < 1 || month > 12 || day < 1 || (day > 28 && minute >= Date.UTC(year, month))) return null;
  // A leap second stays in its minute.
  const wallMs = minute - CYCLE.ms + Math.min(millisecondsOf(match[1], match[2]), MINUTE_MS - 1);
  if (match[3] === undefined) return { wallMs, offsetMs: null };
  const offsetMs = readOffset(match[3]);
  return offsetMs === null ? null : { wallMs, offsetMs };
}

/** Like `readTime`, for the bound of a range. One with digits below the millisecond would be rounded, so it is none. */
export function readTimeBound(value: JsonValue): RecordTime | null {
  const text = value instanceof JsonNumber ? value.text : value;
  return typeof text === 'string' && /(?:[.,]\d{3}|^\d{13}\.)0*[1-9]/.test(text) ? null : readTime(value);
}

/** Reads `Z`, `+01`, `+0100` or `+01:00` as milliseconds. Returns null if hours or minutes are out of range. */
export function readOffset(text: string): number | null {
  if (text[0] !== '+' && text[0] !== '-') return 0;
  const [hours, minutes] = [Number(text.slice(1, 3)), text.length > 3 ? Number(text.slice(-2)) : 0];
  if (hours > 23 || minutes > 59) return null;
  return (text[0] === '-' ? -1 : 1) * (60 * hours + minutes) * MINUTE_MS;
}

const millisecondsOf = (seconds = '0', fraction = ''): number =>
  1000 * Number(seconds) + Number(fraction.padEnd(3, '0'));

/** Returns 0 beyond the end of the text. */
function numberAt(digits: string, start: number, end: number): number {
  let number = 0;
  for (let at = start; at < end && at < digits.length; at++) number = 10 * number + digits.charCodeAt(at) - 0x30;
  return number;
}
