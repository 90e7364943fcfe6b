import type { MonthDays } from '../totals/month-days.ts';
import { dayOfMonth, remembered } from '../totals/periods.ts';
import type { Figures, Total } from '../totals/total.ts';
import type { QueryPlan, RangeFilter } from './plan.ts';

/** A group has no days, because a worker before 0.15.0 has written it. The query must begin again without days. */
export class MissingDays extends Error {}

/** The wanted days of a month, from `first` to the one before `end`. */
interface Part {
  readonly first: number;
  readonly end: number;
}

const WHOLE_MONTH: Part = { first: 1, end: 32 };

/** Reads a range of days from the groups of its months. Only its first and last month need their days. */
export class DayRange {
  /** The plan with the whole months that the range touches. */
  readonly plan: QueryPlan;
  readonly #days: MonthDays;
  /** The starts of the first day and of the day after the last, or null at an open end. */
  readonly #from: string | null;
  readonly #to: string | null;
  readonly #parts = new Map<string, Part>();

  /** Returns null unless the plan reads the days of its rollup. */
  static of(plan: QueryPlan): DayRange | null {
    const { rollup } = plan;
    return rollup?.days ? new DayRange(plan, rollup.total, rollup.days) : null;
  }

  private constructor(plan: QueryPlan, rollup: Total, days: MonthDays) {
    const { timeAt } = plan.total;
    const range = plan.filters[timeAt] as RangeFilter;
    const months = rollup.by[0]!.periods!;
    this.#days = days;
    this.#from = Number.isFinite(range.fromMs) ? months.textOf(range.fromMs) : null;
    this.#to = Number.isFinite(range.toMs) ? months.textOf(range.toMs) : null;
    const first = this.#from && months.startOf(this.#from);
    const end = this.#to && months.firstStartFrom(range.toMs);
    const bounds = { fromMs: first ? Date.parse(first) : -Infinity, toMs: end ? Date.parse(end) : Infinity };
    this.plan = { ...plan, filters: plan.filters.with(timeAt, { ...range, ...bounds }) };
  }

  /** Whether the range has only some days of this month. */
  cuts(month: string): boolean {
    return remembered(this.#parts, month, this.#findPart) !== WHOLE_MONTH;
  }

  /** Adds up those of a group's days that are in the range. Returns null if they have no events. */
  figuresOf(month: string, days: string | null): Figures | null {
    if (days === null) throw new MissingDays();
    const { first, end } = remembered(this.#parts, month, this.#findPart);
    return this.#days.figures.addUp(days, first, end);
  }

  readonly #findPart = (month: string): Part => {
    const yearAndMonth = month.slice(0, 'YYYY-MM'.length);
    const first = this.#from?.startsWith(yearAndMonth) ? dayOfMonth(this.#from) : WHOLE_MONTH.first;
    const end = this.#to?.startsWith(yearAndMonth) ? dayOfMonth(this.#to) : WHOLE_MONTH.end;
    return first === WHOLE_MONTH.first && end === WHOLE_MONTH.end ? WHOLE_MONTH : { first, end };
  };
}
