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
/** The text that `#addSmall` reads. Bytes are read much faster than the characters of a part of a string. */
const BYTES = Buffer.alloc(4096);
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

  /**
   * Takes the texts of a month's days, which DAY_SEPARATOR divides, and adds up those from `first` to the one before
   * `end`, counted from 1. Returns null if they have no events.
   */
  addUp(days: string, first: number, end: number): Figures | null {
    const maybeSmall = this.#hasOnlySums && days.length < BYTES.length;
    const sum = (maybeSmall ? this.#addSmall(days, first, end) : null) ?? this.#addAny(days, first, end);
    return sum.count === 0n ? null : sum;
  }

  #addAny(days: string, first: number, end: number): Figures {
    const sum = this.#total.noFigures();
    for (const day of days.split(DAY_SEPARATOR).slice(first - 1, end - 1))
      if (day !== '') this.#total.merge(sum, this.parse(day));
    return sum;
  }

  /**
   * Adds the digits as integers below 2^53, which is exact and many times faster than a `bigint` for each day. Returns
   * null unless all days have only a count and sums without a sign, and all results stay below that bound. No term is
   * negative, so a term that has reached the bound and was rounded leaves its result above it too.
   */
  #addSmall(days: string, first: number, end: number): Figures | null {
    const sums = this.#units.fill(0);
    const scales = this.#scales.fill(0);
    let column = 0;
    let units = 0;
    let pointAt = -1;
    const length = BYTES.write(days, 'latin1');
    BYTES[length] = SEPARATOR;
    let at = 0;
    let day = 1;
    for (; day < first && at <= length; at++) if (BYTES[at] === SEPARATOR) day++;
    for (; day < end && at <= length; at++) {
      const code = BYTES[at]!;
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
        if (code === SEPARATOR) day++;
        units = 0;
        pointAt = -1;
      } else {
        return null;
      }
    }
    const results: Decimal[] = [];
    for (let nth = 0; nth < sums.length; nth++) {
      if (!Number.isSafeInteger(sums[nth])) return null;
      if (nth > 0) results.push({ units: BigInt(sums[nth]!), scale: scales[nth]! });
    }
    return { count: BigInt(sums[0]!), results, unreadable: null, missing: null };
  }
}
