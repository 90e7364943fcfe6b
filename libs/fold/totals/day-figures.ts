import { type Decimal, decimalOf, decimalText } from './decimal.ts';
import type { Figures, Total } from './total.ts';

export const DAY_SEPARATOR = ';';

const NO_RESULT = 'n';
const COUNTERS = [
  ['m', 'missing'],
  ['u', 'unreadable'],
] as const;
const SPACE = ' '.charCodeAt(0);
const POINT = '.'.charCodeAt(0);
const ZERO = '0'.charCodeAt(0);
const NINE = '9'.charCodeAt(0);
const SEPARATOR = DAY_SEPARATOR.charCodeAt(0);
/** The powers of ten that are safe integers. */
const TENS = Array.from({ length: 16 }, (_, exponent) => Number(`1e${exponent}`));

/**
 * The stored text of the figures of one day: the count, each result or `n`, and then the `missing` and `unreadable`
 * events by the number of their member. So `3 2.50 n m3=3` has three events, which all lack the second amount. A day
 * without events is empty.
 */
export class DayFigures {
  readonly #total: Total;
  /** The members by their numbers: those of `by`, and then those of the measures. */
  readonly #members: readonly string[];
  readonly #hasOnlySums: boolean;
  /** The count and the sums while `#addSmall` runs. */
  readonly #units: Float64Array;
  readonly #scales: Int32Array;

  constructor(total: Total) {
    const { by, measures } = total;
    this.#total = total;
    this.#members = [...by.map(({ name, field }) => field?.text ?? name), ...measures.map(({ field }) => field.text)];
    this.#hasOnlySums = measures.every(({ operation }) => operation === 'sum');
    this.#units = new Float64Array(1 + measures.length);
    this.#scales = new Int32Array(1 + measures.length);
  }

  write(figures: Figures): string {
    let text = String(figures.count);
    for (const result of figures.results) text += ` ${result === null ? NO_RESULT : decimalText(result)}`;
    for (const [letter, counter] of COUNTERS)
      for (const [member, events] of figures[counter] ?? [])
        text += ` ${letter}${this.#members.indexOf(member)}=${events}`;
    return text;
  }

  parse(day: string): Figures {
    const figures = this.#total.noFigures();
    if (day === '') return figures;
    const words = day.split(' ');
    const { results } = figures;
    figures.count = BigInt(words[0]!);
    for (let place = 0; place < results.length; place++) {
      const word = words[1 + place]!;
      results[place] = word === NO_RESULT ? null : decimalOf(word);
    }
    for (const word of words.slice(1 + results.length)) {
      const [, counter] = COUNTERS.find(([letter]) => word.startsWith(letter))!;
      const [number, events] = word.slice(1).split('=');
      figures[counter] ??= new Map();
      figures[counter].set(this.#members[Number(number)]!, BigInt(events!));
    }
    return figures;
  }

  /** Adds up the texts of several days, which DAY_SEPARATOR divides. Returns null if they have no events. */
  addUp(days: string): Figures | null {
    const sum = (this.#hasOnlySums ? this.#addSmall(days) : null) ?? this.#addAny(days);
    return sum.count === 0n ? null : sum;
  }

  #addAny(days: string): Figures {
    const sum = this.#total.noFigures();
    for (const day of days.split(DAY_SEPARATOR)) if (day !== '') this.#total.merge(sum, this.parse(day));
    return sum;
  }

  /**
   * Adds the digits as integers below 2^53, which is exact and many times faster than a `bigint` for each day. Returns
   * null unless all days have only a count and sums without a sign, and all results stay below that bound. No term is
   * negative, so a term that has reached the bound and was rounded leaves its result above it too.
   */
  #addSmall(days: string): Figures | null {
    const sums = this.#units.fill(0);
    const scales = this.#scales.fill(0);
    let column = 0;
    let units = 0;
    let pointAt = -1;
    for (let at = 0; at <= days.length; at++) {
      const code = at < days.length ? days.charCodeAt(at) : SEPARATOR;
      if (code >= ZERO && code <= NINE) {
        units = 10 * units + (code - ZERO);
      } else if (code === POINT) {
        pointAt = at;
      } else if (code === SPACE || code === SEPARATOR) {
        const scale = pointAt < 0 ? 0 : at - pointAt - 1;
        if (scale >= TENS.length) return null;
        if (scale > scales[column]!) {
          sums[column]! *= TENS[scale - scales[column]!]!;
          scales[column] = scale;
        }
        sums[column]! += units * TENS[scales[column]! - scale]!;
        column = code === SPACE ? column + 1 : 0;
        units = 0;
        pointAt = -1;
      } else {
        return null;
      }
    }
    const results: Decimal[] = [];
    for (let at = 0; at < sums.length; at++) {
      if (!Number.isSafeInteger(sums[at])) return null;
      if (at > 0) results.push({ units: BigInt(sums[at]!), scale: scales[at]! });
    }
    return { count: BigInt(sums[0]!), results, unreadable: null, missing: null };
  }
}

/** Returns where the text of a day begins, counted from 1. After the last day, that is beyond the end. */
export function findDay(days: string, day: number): number {
  let at = 0;
  for (let passed = 1; passed < day; passed++) {
    at = days.indexOf(DAY_SEPARATOR, at) + 1;
    if (at === 0) return days.length + 1;
  }
  return at;
}
