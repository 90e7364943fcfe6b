// Guesses which field of a total says who pays.

const namesCustomer = (field: string): boolean => /customer/i.test(field);

/**
 * Returns the `--by` to suggest for a first invoice, or undefined for a total that is grouped only by time.
 * `definition` is that of a query's response. In doubt it has all fields, because an invoice with too many rows can
 * still be added up, but one without the payer cannot be charged.
 */
export function guessPayerField(definition: string | undefined): string | undefined {
  if (definition === undefined) return 'customer';
  const { by } = JSON.parse(definition) as { by: readonly unknown[] };
  const fields = by.filter((grouping) => typeof grouping === 'string');
  return fields.find(namesCustomer) ?? (fields.join() || undefined);
}
