import { Fault } from '@tidemark/kernel';
import type { IdField } from '@tidemark/tables';
import { type RecordField, type JsonObject, findIn, idText } from '@tidemark/wire';
import type { RawRecord, Records } from '../decode.ts';
import { rewrite } from '../field.ts';
import { type Headers, headerOf, unquoted } from './headers.ts';
import { objectOrNull, refusedRecord } from './record-text.ts';

/** Each record of a batch gets a copy of the key. */
const KEY_CHARS_MAX = 255;

const NOT_ONE_MEMBER = 'the record has no id, and Idempotency-Key cannot replace an id_field of several fields';

/** Gives the header `Idempotency-Key` to each record without an id; in a batch `<key>/<index>`, counted from 1. */
export function withIdempotencyKey(records: Records, headers: Headers, idField: IdField): Records {
  if (headers['idempotency-key'] === undefined) return records;
  const key = unquoted(headerOf(headers, 'Idempotency-Key') ?? '');
  if (key === '' || key.length > KEY_CHARS_MAX)
    throw new Fault('malformed', `the header Idempotency-Key must have 1 to ${KEY_CHARS_MAX} characters`);
  if (records.kind === 'single') return { kind: 'single', record: withId(records.record, idField, key) };
  return { kind: 'batch', records: numbered(records.records, idField, key) };
}

function* numbered(records: Iterable<RawRecord>, idField: IdField, key: string): Generator<RawRecord> {
  let index = 0;
  for (const record of records) yield withId(record, idField, `${key}/${++index}`);
}

/** Anything that is not a record stays as it is, and is rejected later. */
function withId(raw: RawRecord, idField: IdField, id: string): RawRecord {
  if (raw.kind !== 'text') return raw;
  const text = raw.text.trim();
  const record = objectOrNull(text);
  if (record === null) return raw;
  if ('fields' in idField)
    return idField.fields.some((field) => lacks(record, field))
      ? { ...raw, ...refusedRecord(text, NOT_ONE_MEMBER) }
      : raw;
  if (!lacks(record, idField)) return raw;
  const edits = [{ field: idField, value: id }];
  const isAbsent = findIn(record, idField).kind === 'absent';
  return { ...raw, text: isAbsent ? rewrite(text, [], edits) : rewrite(text, edits, []) };
}

function lacks(record: JsonObject, field: RecordField): boolean {
  const found = findIn(record, field);
  return found.kind === 'absent' || (found.kind === 'value' && idText(found.value).kind === 'none');
}
