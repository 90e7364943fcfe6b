import type { Period } from '@tidemark/tables';
import { JsonNumber, type JsonValue } from '@tidemark/wire';

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;
const REMEMBERED_MAX = 4096;

const WRITTEN =
  /^(\d{4})-(\d\d)-(\d\d)(?:[Tt ](\d\d):(\d\d)(?::(\d\d)(?:[.,]\d+)?)? ?([Zz]|UTC|[+-]\d\d(?::?\d\d)?)?)?$/;
/** Ten digits are seconds and thirteen are milliseconds, both from 2001 to 2286. Other numbers could mean anything. */
const SINCE_1970 = /^([1-9]\d{9})(?:\d{3})?(?:\.\d+)?$/;

/**
 * Finds the period of a time in one zone. A `wall` time is what a clock in the zone shows, as milliseconds since it showed 1970. Throws a
 * RangeError for a zone that Node does not know.
 */
export class Periods {
  readonly #every: Period;
  readonly #zone: Intl.DateTimeFormat | null;
  /** By the number of a day in UTC, the offset at its start. Asking the zone takes longer than all else that an event costs. */
  readonly #offsets = new Map<number, number>();
  /** By wall time, the text of the day or month that starts then. */
  readonly #starts = new Map<number, string | null>();

  constructor(every: Period, zone: string) {
    this.#every = every;
    this.#zone =
      zone === 'UTC' ? null : new Intl.DateTimeFormat('en-US', { timeZone: zone, timeZoneName: 'longOffset' });
  }

  /** The start of the period in RFC 3339, with the offset of the zone. Null: the value is not a time. */
  startOf(value: JsonValue): string | null {
    const text = value instanceof JsonNumber ? value.text : value;
    const instant = typeof text === 'string' ? this.#instantOf(text) : null;
    if (instant === null) return null;
    const offset = this.#offsetAt(instant);
    const wall = instant + offset;
    // An hour that the clocks repeat is two periods, which differ in their offset.
    if (this.#every === 'minute') return timeText(floorTo(wall, MINUTE_MS), offset);
    if (this.#every === 'hour') return timeText(floorTo(wall, HOUR_MS), offset);
    const day = floorTo(wall, DAY_MS);
    return remembered(this.#starts, day, () => {
      const start = this.#firstShowing(this.#every === 'day' ? day : new Date(day).setUTCDate(1));
      return timeText(start + this.#offsetAt(start), this.#offsetAt(start));
    });
  }

  #instantOf(text: string): number | null {
    const match = WRITTEN.exec(text);
    if (match === null) {
      const seconds = SINCE_1970.exec(text)?.[1];
      return seconds === undefined ? null : 1000 * Number(seconds);
    }
    const [, year, month, day, hour = '0', minute = '0', second = '0', offset] = match;
    const date = new Date(0);
    const midnight = date.setUTCFullYear(Number(year), Number(month) - 1, Number(day));
    const isDate = date.getUTCMonth() === Number(month) - 1;
    if (!isDate || Number(hour) > 23 || Number(minute) > 59 || Number(second) > 60) return null;
    const wall = midnight + Number(hour) * HOUR_MS + Number(minute) * MINUTE_MS;
    if (offset === undefined) return this.#firstShowing(wall);
    const offsetMs = offsetOf(offset);
    return offsetMs === null ? null : wall - offsetMs;
  }

  /** When the clocks first show that time. If they jump over it, when they would have shown it. */
  #firstShowing(wall: number): number {
    const [before, after] = [this.#offsetAt(wall - DAY_MS), this.#offsetAt(wall + DAY_MS)];
    const isOnlyAfter = this.#offsetAt(wall - before) !== before && this.#offsetAt(wall - after) === after;
    return wall - (isOnlyAfter ? after : before);
  }

  #offsetAt(instant: number): number {
    const zone = this.#zone;
    if (zone === null) return 0;
    const ask = (at: number) => offsetOf(/[+-]\d\d:\d\d/.exec(zone.format(at))?.[0] ?? 'Z')!;
    const atStartOf = (day: number) => remembered(this.#offsets, day, () => ask(day * DAY_MS));
    const day = Math.floor(instant / DAY_MS);
    const offset = atStartOf(day);
    return offset === atStartOf(day + 1) ? offset : ask(instant);
  }
}

const floorTo = (ms: number, step: number): number => Math.floor(ms / step) * step;

function offsetOf(text: string): number | null {
  if (text[0] !== '+' && text[0] !== '-') return 0;
  const [hours, minutes] = [Number(text.slice(1, 3)), text.length > 3 ? Number(text.slice(-2)) : 0];
  if (hours > 23 || minutes > 59) return null;
  return (text[0] === '-' ? -1 : 1) * (hours * HOUR_MS + minutes * MINUTE_MS);
}

/** Null outside the years 0000 to 9999, which RFC 3339 cannot express. */
function timeText(wall: number, offset: number): string | null {
  const text = new Date(wall).toISOString();
  if (!/^\d/.test(text)) return null;
  const distance = new Date(Math.abs(offset)).toISOString().slice(11, 16);
  return text.slice(0, 19) + (offset === 0 ? 'Z' : `${offset < 0 ? '-' : '+'}${distance}`);
}

function remembered<Value>(known: Map<number, Value>, key: number, find: () => Value): Value {
  if (known.has(key)) return known.get(key)!;
  if (known.size >= REMEMBERED_MAX) known.clear();
  const value = find();
  known.set(key, value);
  return value;
}
