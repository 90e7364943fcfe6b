// The rules of time zones come with Node, so an update can change the offset with which stored groups were formed.
import { type Periods, remembered } from '../totals/periods.ts';
import type { Total } from '../totals/total.ts';
import type { GroupKey, QueryPlan } from './plan.ts';

const WALL_TIME_CHARS = 'YYYY-MM-DDThh:mm:ss'.length;
const HOUR_MS = 3_600_000;

/**
 * Extends each range outside UTC by an hour, in whole periods of the total that is read. If other rules have moved only
 * the end of a range, its last events are in the group after it.
 */
export function extendRanges(plan: QueryPlan): QueryPlan {
  const { total, rollup } = plan;
  const filters = plan.filters.map((filter, at) => {
    if (filter?.kind !== 'range' || filter.toMs === Infinity) return filter;
    const periods = (rollup ? rollup.total.by[rollup.positions[at]!] : total.by[at])!.periods!;
    const end = periods.identity === 'fixed' ? null : periods.firstStartFrom(filter.toMs + HOUR_MS);
    return end === null ? filter : { ...filter, toMs: Date.parse(end) };
  });
  return { ...plan, filters };
}

/** Recognises the groups that other rules have named. Their events near a bound may belong to the next period. */
export class OldRules {
  /** For each period in `by`, the current name of each start so far. */
  readonly #zoned: readonly ({ readonly periods: Periods; readonly names: Map<string, string | null> } | null)[];

  /** Returns null for a total in UTC, whose names never change. */
  static of(total: Total): OldRules | null {
    return total.by.some(({ periods }) => periods && periods.identity !== 'fixed') ? new OldRules(total) : null;
  }

  private constructor({ by }: Total) {
    this.#zoned = by.map(({ periods }) => periods && { periods, names: new Map<string, string | null>() });
  }

  /** `keys` are the group's current keys, and `body` has the names as they are stored. */
  hasNamed(keys: readonly GroupKey[], body: string): boolean {
    return this.#zoned.some((zoned, at) => {
      const key = keys[at] ?? null;
      if (zoned === null || key === null) return false;
      return !body.includes(remembered(zoned.names, key, (start) => findCurrentName(zoned.periods, start)) ?? key);
    });
  }

  /** Returns the keys without regard to their offsets, as a store compares them with the bounds of a range. */
  readWallTimes(keys: readonly GroupKey[]): GroupKey[] {
    return keys.map((key, at) => (key && this.#zoned[at]?.periods.startOf(key.slice(0, WALL_TIME_CHARS))) ?? key);
  }
}

/** If the clocks change by half an hour, the hour after that has a name with a time that they never showed. */
function findCurrentName(periods: Periods, start: string): string | null {
  const lastOfHour = periods.textOf(Date.parse(start) + HOUR_MS - 1);
  return periods.startOf(lastOfHour) === start ? start : periods.startOf(start);
}
