import { type Where, parseWhere, placeOf, recordMeets } from '@tidemark/views';
import { JsonNumber, type JsonValue, type QueryScope, findIn, readJson } from '@tidemark/wire';
import { shortestSpelling } from '../totals/decimal.ts';
import { keyOf } from '../totals/group-id.ts';
import { Periods } from '../totals/periods.ts';
import { parseRecord } from '../totals/voids.ts';
import { type Key, conditionsOf } from './plan.ts';

/**
 * Decides whether a record that never reached the table's log, a reject or a dead letter, concerns a query (QRY-8).
 * Any part of such a record may be the reason why it was refused. So only a plain value that differs from the filter
 * rules it out; a missing field, another type or a wrong event time does not.
 */
export class Concerns {
  /** A record that arrived before this concerns the query only if its event time is in the range. */
  readonly sinceMs: number;
  readonly #arrivedFromMs: number;
  readonly #cutoffMs: number;
  readonly #period: QueryScope['period'];
  readonly #periods: Periods;
  readonly #filter: readonly (readonly [string, readonly Key[]])[];
  readonly #totalWhere: Where;

  /** `scope` and `cutoff` are from the query's response, and `where` is its parameter. By default all records count. */
  constructor(scope: QueryScope = {}, cutoff?: string, where?: string) {
    this.sinceMs = parseBound(scope.arrived_from ?? scope.period?.from, -Infinity);
    this.#arrivedFromMs = parseBound(scope.arrived_from, -Infinity);
    this.#cutoffMs = parseBound(cutoff, Infinity);
    this.#period = scope.period;
    this.#periods = new Periods('day', scope.period?.zone ?? 'UTC');
    this.#filter = conditionsOf(where);
    this.#totalWhere = parseWhere(scope.where ?? '{}').filter(({ test }) => test !== 'from' && test !== 'to');
  }

  /** Whether `includes` depends on the text of a record with this arrival. */
  needsRecord(arrivedMs: number): boolean {
    if (this.#isOutsideArrivals(arrivedMs)) return false;
    return arrivedMs < this.sinceMs || this.#filter.length > 0 || this.#totalWhere.length > 0;
  }

  /** `arrivedMs` is NaN and `text` null if they are unknown. */
  includes(arrivedMs: number, text: string | null): boolean {
    if (!this.needsRecord(arrivedMs)) return !this.#isOutsideArrivals(arrivedMs);
    const record = parseRecord(text);
    if (arrivedMs < this.sinceMs && !this.#isInPeriod(record)) return false;
    return !this.#isOutsideFilter(record) && !this.#isOutsideTotal(record);
  }

  #isOutsideArrivals(arrivedMs: number): boolean {
    return arrivedMs < this.#arrivedFromMs || arrivedMs >= this.#cutoffMs;
  }

  #isInPeriod(record: JsonValue): boolean {
    if (this.#period === undefined) return false;
    const { field, from, to } = this.#period;
    const ms = this.#periods.instantOf(plainValueAt(record, field));
    return ms !== null && ms >= Date.parse(from) && ms < parseBound(to, Infinity);
  }

  #isOutsideFilter(record: JsonValue): boolean {
    const spellingOf = (key: Key): Key => key && (shortestSpelling(key) ?? key);
    return this.#filter.some(([field, keys]) => {
      const spelling = spellingOf(keyOf(plainValueAt(record, field)));
      return spelling !== null && !keys.some((key) => spellingOf(key) === spelling);
    });
  }

  #isOutsideTotal(record: JsonValue): boolean {
    return this.#totalWhere.some((condition) => {
      const value = plainValueAt(record, condition.field);
      return value !== null && typeof value === typeof readJson(condition.value) && !recordMeets(record, [condition]);
    });
  }
}

const parseBound = (time: string | undefined, open: number): number => (time === undefined ? open : Date.parse(time));

/** Returns null unless the field is there once, as a number, a boolean or a string that is not empty. */
function plainValueAt(record: JsonValue, field: string): JsonValue {
  const found = findIn(record, placeOf(field));
  if (found.kind !== 'value' || found.value === '') return null;
  return typeof found.value !== 'object' || found.value instanceof JsonNumber ? found.value : null;
}
