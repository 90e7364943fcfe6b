// The aggregates that a total can compute over a field. This file also runs in the console's page.

/** Stored definitions and the bodies of groups depend on this order, so a new aggregate goes at the end. */
export const AGGREGATES = ['sum', 'min', 'max', 'latest'] as const;

export type Aggregate = (typeof AGGREGATES)[number];

/** The fields of a total for each aggregate. An absent list is an empty one. */
export type Measured<Field> = { readonly [Name in Aggregate]?: readonly Field[] | undefined };

/** Returns the fields of all aggregates in their order. A field occurs once for each aggregate that has it. */
export function measuredFields<Field>(total: Measured<Field>): Field[] {
  return AGGREGATES.flatMap((aggregate) => total[aggregate] ?? []);
}

/** Builds an object with a key for each aggregate, in their order. */
export function byAggregate<Value>(valueOf: (aggregate: Aggregate) => Value): Record<Aggregate, Value> {
  const entries = AGGREGATES.map((aggregate) => [aggregate, valueOf(aggregate)]);
  return Object.fromEntries(entries) as Record<Aggregate, Value>;
}
