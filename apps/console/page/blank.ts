import type { ListedTable } from '@tidemark/wire/responses';
import { valueAt } from './columns.ts';
import { jsonText, membersOf } from './text.ts';

const BLANKS: Record<string, unknown> = { string: '', integer: 0n, number: 0n, boolean: false, object: {}, array: [] };

/** A record with the members of the schema, to be filled in. */
export function blankOf(table: Pick<ListedTable, 'schema' | 'id_field' | 'partition_key'>): string {
  const { schema, id_field: field, partition_key: key } = table;
  const ids = [key ?? [], field].flat().filter((name) => !name.startsWith('/'));
  const properties = partsOf(schema, schema).flatMap((part) => membersOf(valueAt(part, ['properties'])));
  const members = Array.from(
    Map.groupBy(properties, ([name]) => name),
    ([name, described]) => [name, blankValueOf(described.flatMap(([, property]) => partsOf(property, schema)))],
  );
  return jsonText(Object.fromEntries([...ids.map((name) => [name, '']), ...members]), 2);
}

/** The schema, and all that it refers to or is combined of. */
function partsOf(schema: unknown, root: unknown): unknown[] {
  const parts = new Set([schema]);
  for (const part of parts) {
    const ref = valueAt(part, ['$ref']);
    if (typeof ref === 'string') parts.add(valueAt(root, ref.split('/').slice(1)));
    for (const inner of valuesOf([part], 'allOf', 'anyOf', 'oneOf')) parts.add(inner);
  }
  return [...parts];
}

/** The first value that the schemas list, or else an empty one of their first type. Neither is null. */
function blankValueOf(parts: readonly unknown[]): unknown {
  const ofTypes = valuesOf(parts, 'type').map((type) => BLANKS[String(type)]);
  const listed = [...parts.map((part) => valueAt(part, ['const'])), ...valuesOf(parts, 'enum')];
  return [...listed, ...ofTypes].find((value) => value !== undefined && value !== null) ?? '';
}

const valuesOf = (parts: readonly unknown[], ...keywords: string[]): unknown[] =>
  parts.flatMap((part) => keywords.flatMap((keyword) => valueAt(part, [keyword]) ?? []));
