/**
 * Returns the stored days that lie before the files' first day in their month, or after the last. Days are written as
 * `2026-04-01`. Each month has its own range, so one late row does not stand for the rest of its month.
 */
export function findLostDays(stored: readonly string[], inFiles: Iterable<string>): string[] {
  const daysByMonth = Map.groupBy(inFiles, monthOf);
  return stored.filter((day) => {
    const days = daysByMonth.get(monthOf(day)) ?? [];
    return days.every((other) => day < other) || days.every((other) => day > other);
  });
}

export const dayOf = (time: string): string => time.slice(0, 10);
export const monthOf = (time: string): string => time.slice(0, 7);
