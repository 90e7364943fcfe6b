// An event's id begins with its partition key. Its plain id lacks the key, and is what ingest claims, so that an id
// counts once whatever its key (PAR-9). The op id and the partition still follow from the whole id.
import { fieldsOfId } from '@tidemark/tables';
import { withoutPartitionKey } from '@tidemark/wire/partition-keys';
import type { IdRules, Prepared } from './prepare.ts';

/** In the error of a reject, it tells that the other record has the same plain id. Stored rejects depend on it. */
export const UNDER_ANY_KEY = ' under any partition key';

/** The id stays whole if the table has no partition key, or lists it in `id_field`. */
export function plainIdOf(id: string, { idField, partitionKey }: IdRules): string {
  const hasAddedKey = fieldsOfId(idField, partitionKey).length > fieldsOfId(idField).length;
  return hasAddedKey ? withoutPartitionKey(id) : id;
}

export function withPlainId(record: Prepared, table: IdRules): Prepared {
  if (record.kind !== 'ready' || record.id === null) return record;
  const { key } = record.id;
  const id = plainIdOf(key.id, table);
  return id === key.id ? record : { ...record, id: { ...record.id, key: { ...key, id }, isPlain: true } };
}
