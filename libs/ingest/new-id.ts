/** Gives the record of a reject an id under which its table stores it. No I/O. */
import { SAME_ID } from '@tidemark/kernel';
import { fieldsOfId, fieldsReadBy, type FoldRules, type IdField, type Reject } from '@tidemark/tables';
import { type RecordField, findIn, fingerprintOf, idText } from '@tidemark/wire';
import { rewrite } from './field.ts';
import { objectOrNull } from './senders/record-text.ts';

const SUFFIX_CHARS = 16;
/** It ends an id, or one part of the JSON array that is the id of several fields. */
const SUFFIX = new RegExp(`~[0-9a-f]{${SUFFIX_CHARS}}(?="|$)`);

/** Returns the id that a record had reused before `withNewId`. Any other id stays as it is. */
export const withoutNewSuffix = (id: string): string => id.replace(SUFFIX, '');

/** The last field of the id that no total reads and that is no partition key, so that a new value changes no usage. */
export function findSpareIdField(
  idField: IdField,
  { totals, partitionKey }: Pick<FoldRules, 'totals' | 'partitionKey'>,
): RecordField | undefined {
  const used = totals
    .flatMap(fieldsReadBy)
    .concat(partitionKey ?? [])
    .map(({ path }) => JSON.stringify(path));
  return fieldsOfId(idField).findLast(({ path }) => !used.includes(JSON.stringify(path)));
}

/**
 * Returns the record with a new value in `field`, if its id is missing or belongs to another record. The value depends
 * only on the reject, so a second import stores nothing. Any other record keeps its id, because its sender may correct
 * it and send it again.
 */
export function withNewId({ id, error, text }: Reject, field: RecordField): string {
  const record = objectOrNull(text);
  if (record === null) return text;
  const suffix = id.slice(0, SUFFIX_CHARS);
  const found = findIn(record, field);
  if (found.kind === 'absent' && field.path.length === 1) return rewrite(text, [], [{ field, value: suffix }]);
  if (found.kind !== 'value') return text;
  const old = idText(found.value);
  if (old.kind === 'none') return rewrite(text, [{ field, value: suffix }], []);
  if (old.kind !== 'id' || !error.startsWith(SAME_ID)) return text;
  // Retries that differ in white space or in the order of their fields are separate rejects, but the same usage.
  const content = fingerprintOf(record).toString(16).padStart(SUFFIX_CHARS, '0');
  return rewrite(text, [{ field, value: `${old.text}~${content}` }], []);
}
