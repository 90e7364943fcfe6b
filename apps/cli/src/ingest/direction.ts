import { JsonNumber, JsonObject, type JsonValue, readTime } from '@tidemark/wire';
import { type DateOrder, toIsoDate } from '../input/dates.ts';

/** How a time is written. Digits alone may also be an id or an amount. */
type Form = 'date' | 'since-1970' | 'day-number';

/** How the times of one field run, if its dates are read in one order. */
interface Course {
  readonly field: string;
  readonly form: Form;
  records: number;
  last: number;
  hasRisen: boolean;
  hasFallen: boolean;
}

/** Objects whose keys are data would otherwise fill the memory. */
const COURSES_MAX = 1000;
/** A spreadsheet saves a date without a format as a number of days. These are the years 2000 to 2049. */
const DAY_NUMBERS = { from: 36_526, below: 54_789 };

/** Finds out whether records begin with the newest. Nothing says which field has their time, so all are followed. */
export class Direction {
  readonly #ids: readonly string[];
  readonly #orders: readonly DateOrder[];
  readonly #courses = new Map<string, Course>();
  #records = 0;

  /** `ids` are the fields to leave out, with a slash between the steps of a nested one. */
  constructor(ids: readonly string[], order?: DateOrder) {
    this.#ids = ids;
    this.#orders = order === undefined ? ['mdy', 'dmy'] : [order];
  }

  add(record: JsonObject): void {
    this.#records++;
    for (const [name, value] of record.members) this.#follow(name, value);
  }

  /**
   * Returns a field whose time only falls, unless another's only rises. Only fields of most records count. Records
   * that are sorted by key and then by time have neither.
   */
  findFallingField(): string | null {
    const common = [...this.#courses.values()].filter(({ records }) => records > this.#records / 2);
    // Many amounts look like day numbers, so those count only in records without another time.
    const times = common.filter(({ form }) => form !== 'day-number');
    const steady = (times.length > 0 ? times : common).filter(({ hasRisen, hasFallen }) => hasRisen !== hasFallen);
    const dates = steady.filter(({ form }) => form === 'date');
    const deciding = dates.length > 0 ? dates : steady;
    return deciding.some(({ hasRisen }) => hasRisen) ? null : (deciding[0]?.field ?? null);
  }

  #follow(field: string, value: JsonValue): void {
    if (value instanceof JsonObject) for (const [name, inner] of value.members) this.#follow(`${field}/${name}`, inner);
    const text = value instanceof JsonNumber ? value.text : value;
    if (typeof text !== 'string' || this.#ids.includes(field)) return;
    const plain = readTime(text);
    const times = this.#orders.map((order) => plain ?? readTime(toIsoDate(text, order)));
    if (times.every((time) => time === null)) return this.#followDayNumber(field, text);
    const form = Number.isNaN(Number(text)) ? 'date' : 'since-1970';
    // A date such as 30/3/2026 rules out one order, whose course then both rises and falls.
    for (const [at, time] of times.entries())
      this.#extend(`${at} ${field}`, field, form, time === null ? NaN : time.wallMs - (time.offsetMs ?? 0));
  }

  #followDayNumber(field: string, text: string): void {
    const key = `days ${field}`;
    const days = text === '' ? NaN : Number(text.replace(',', '.'));
    if (days >= DAY_NUMBERS.from && days < DAY_NUMBERS.below) this.#extend(key, field, 'day-number', days);
    // Another number rules the field out, but an empty cell does not.
    else if (!Number.isNaN(days) && this.#courses.has(key)) this.#extend(key, field, 'day-number', NaN);
  }

  #extend(key: string, field: string, form: Form, time: number): void {
    const course = this.#courses.get(key) ?? { field, form, records: 0, last: time, hasRisen: false, hasFallen: false };
    course.records++;
    course.hasRisen ||= !(time <= course.last);
    course.hasFallen ||= !(time >= course.last);
    course.last = time;
    if (this.#courses.size < COURSES_MAX) this.#courses.set(key, course);
  }
}
