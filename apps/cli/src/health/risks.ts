import { existsSync } from 'node:fs';
import { rejectsTable, writtenIdField } from '@tidemark/tables';
import type { TableFile } from '@tidemark/tables/files';
import { parseWhere, parseFieldPath, takesAbsent } from '@tidemark/views';
import { isRequired, type Schema, suggestedType, suggestType } from '../reading/table.ts';
import { fileOf, type TablePlace } from '../kit/table-files.ts';

/** A way in which a sender's change would falsify the totals of a table without any warning. */
export interface Risk {
  readonly what: string;
  readonly fix: string;
}

const OPTIONAL_ID: Risk = {
  what: 'ids are optional, so if a sender drops or renames the id, its retries count twice',
  fix: `set "require_id": true in the table's file`,
};

export const NAME_TAKEN: Risk = {
  what: 'it keeps no rejects, because another table has its name with _rejected, so invoices miss reused ids',
  fix: 'give that table another name, or accept this with tidemark table rejects TABLE off',
};

export const hasTableNamedLikeRejects = (place: TablePlace): boolean =>
  existsSync(fileOf({ ...place, table: rejectsTable(place.table) }));

export function findRisks({ requireId, idField, fold, written, rejects }: TableFile<null>): Risk[] {
  if (fold.totals.length === 0) return [];
  const schema = JSON.parse(written.schema) as Schema | null;
  const requiredIds = requireId ? [writtenIdField(idField)].flat() : [];
  const conditions = fold.totals.flatMap(({ where }) => parseWhere(where ?? '{}'));
  const filtered = new Set(conditions.map(({ field }) => field));
  // If such a field were required, ingest would refuse the events that a total selects with null.
  for (const { field } of conditions.filter(takesAbsent)) filtered.delete(field);
  const optional = [...filtered].filter(
    (field) => !requiredIds.includes(field) && !isRequired(schema, parseFieldPath(field).path),
  );
  return [
    ...(requireId ? [] : [OPTIONAL_ID]),
    ...(rejects === 'name_taken' ? [NAME_TAKEN] : []),
    ...optional.map(describeOptionalFilter),
  ];
}

/** Returns a copy of the schema that also refuses records in which the field is absent or null. */
export function requireField(schema: Schema, [name, ...rest]: readonly string[]): Schema {
  if (name === undefined) {
    const suggested = suggestedType(schema);
    const allowed = suggested ?? schema.type ?? ['string', 'number', 'boolean', 'object', 'array'];
    const types = [allowed].flat().filter((type) => type !== 'null');
    return suggested === undefined ? { ...schema, type: types } : suggestType(types, { allowsNull: false });
  }
  const { required = [], properties = {} } = schema;
  return {
    ...schema,
    type: 'object',
    required: [...new Set([...required, name])],
    properties: { ...properties, [name]: requireField(properties[name] ?? {}, rest) },
  };
}

function describeOptionalFilter(field: string): Risk {
  const name = JSON.stringify(field);
  const levels = parseFieldPath(field).path.length > 1 ? ', at each level of its path' : '';
  return {
    what: `a total filters by the optional field ${name}, so if a sender renames it, events go uncounted`,
    fix: `if every event has it, list it under "required" in the table's "schema"${levels}`,
  };
}
