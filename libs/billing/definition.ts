// Reads the `definition` of a query's response, which an invoice saves.

export interface TotalDefinition {
  /** The zone in which the dates of `--from` and `--to` are read. */
  readonly zone: string;
  readonly where: string | undefined;
}

type Period = readonly [field: string | null, every: string, zone: string];

export function parseDefinition(text: string): TotalDefinition {
  const { by, where } = JSON.parse(text) as { by: readonly (string | Period)[]; where?: string };
  const periods = by.filter((grouping) => typeof grouping !== 'string');
  // A range selects by arrival only if the total has no period of a field.
  const period = periods.find(([field]) => field !== null) ?? periods[0];
  return { zone: period?.[2] ?? 'UTC', where };
}
