/**
 * Returns the field that most likely says who pays, for a suggested `--by`. `definition` is that of a query's response.
 * Returns undefined for a total that is grouped only by time.
 */
export function guessPayerField(definition: string | undefined): string | undefined {
  if (definition === undefined) return 'customer';
  const { by } = JSON.parse(definition) as { by: readonly unknown[] };
  const fields = by.filter((grouping) => typeof grouping === 'string');
  return fields.find((field) => /customer/i.test(field)) ?? fields[0];
}
