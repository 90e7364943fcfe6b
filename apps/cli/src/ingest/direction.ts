import { JsonNumber, JsonObject, type JsonValue, readTime } from '@tidemark/wire';
import { type DateOrder, toIsoDate } from '../input/dates.ts';

/** How the times of one field run, if its dates are read in one order. */
interface Course {
  readonly field: string;
  /** Digits alone may also be an id or an amount. */
  readonly isNumber: boolean;
  records: number;
  lastMs: number;
  hasRisen: boolean;
  hasFallen: boolean;
}

/** Objects whose keys are data would otherwise fill the memory. */
const COURSES_MAX = 1000;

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
    const steady = [...this.#courses.values()].filter(
      ({ records, hasRisen, hasFallen }) => records > this.#records / 2 && hasRisen !== hasFallen,
    );
    const dates = steady.filter(({ isNumber }) => !isNumber);
    const deciding = dates.length > 0 ? dates : steady;
    return deciding.some(({ hasRisen }) => hasRisen) ? null : (deciding[0]?.field ?? null);
  }

  #follow(field: string, value: JsonValue): void {
    if (value instanceof JsonObject) for (const [name, inner] of value.members) this.#follow(`${field}/${name}`, inner);
    const text = value instanceof JsonNumber ? value.text : value;
    if (typeof text !== 'string' || this.#ids.includes(field)) return;
    const plain = readTime(text);
    const times = this.#orders.map((order) => plain ?? readTime(toIsoDate(text, order)));
    if (times.every((time) => time === null)) return;
    for (const [at, time] of times.entries()) {
      const key = `${at} ${field}`;
      // A date such as 30/3/2026 rules out one order, whose course then both rises and falls.
      const ms = time === null ? NaN : time.wallMs - (time.offsetMs ?? 0);
      const course = this.#courses.get(key) ?? startCourse(field, text, ms);
      course.records++;
      course.hasRisen ||= !(ms <= course.lastMs);
      course.hasFallen ||= !(ms >= course.lastMs);
      course.lastMs = ms;
      if (this.#courses.size < COURSES_MAX) this.#courses.set(key, course);
    }
  }
}

function startCourse(field: string, text: string, lastMs: number): Course {
  return { field, isNumber: !Number.isNaN(Number(text)), records: 0, lastMs, hasRisen: false, hasFallen: false };
}
