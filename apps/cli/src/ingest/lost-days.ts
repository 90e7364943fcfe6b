/** The stored days on which no file has a row. Days are written as `2026-04-01`. */
export interface DaysWithoutRows {
  /** One file has rows of the same month before and after each, so its export may have withdrawn them. */
  readonly withdrawn: readonly string[];
  /** All others. */
  readonly lost: readonly string[];
}

/**
 * `files` has the days of each file. Each file and each month has its own range, so that neither a late row nor the
 * edge of a neighbouring file stands for the rest of a month.
 */
export function findDaysWithoutRows(stored: readonly string[], files: readonly ReadonlySet<string>[]): DaysWithoutRows {
  const missing = stored.filter((day) => !files.some((file) => file.has(day)));
  const withdrawn = missing.filter((day) => files.some((file) => surrounds(file, day)));
  return { withdrawn, lost: missing.filter((day) => !withdrawn.includes(day)) };
}

export const dayOf = (time: string): string => time.slice(0, 10);
export const monthOf = (time: string): string => time.slice(0, 7);

function surrounds(file: ReadonlySet<string>, day: string): boolean {
  const ofMonth = [...file].filter((other) => monthOf(other) === monthOf(day));
  return ofMonth.some((other) => other < day) && ofMonth.some((other) => other > day);
}
