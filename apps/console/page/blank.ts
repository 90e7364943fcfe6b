import { propertiesOf, type Schema } from '@tidemark/wire/json-schema';
import type { ListedTable } from '@tidemark/wire/responses';
import { jsonText } from './text.ts';

const BLANKS: Record<string, unknown> = { string: '', integer: 0n, number: 0n, boolean: false, object: {}, array: [] };

/** A record with the members of the schema, to be filled in. */
export function blankOf(table: Pick<ListedTable, 'schema' | 'id_field' | 'partition_key'>): string {
  const { schema, id_field: field, partition_key: key } = table;
  const ids = [key ?? [], field].flat().filter((name) => !name.startsWith('/'));
  const members = Array.from(propertiesOf(schema as Schema | null), ([name, parts]) => [name, blankValueOf(parts)]);
  return jsonText(Object.fromEntries([...ids.map((name) => [name, '']), ...members]), 2);
}

/** The first value that the schemas list, or else an empty one of their first type. Neither is null. */
function blankValueOf(parts: readonly Schema[]): unknown {
  const ofTypes = parts.flatMap(({ type = [] }) => type).map((type) => BLANKS[type]);
  const listed = [...parts.map((part) => part.const), ...parts.flatMap((part) => part.enum ?? [])];
  return [...listed, ...ofTypes].find((value) => value !== undefined && value !== null) ?? '';
}
