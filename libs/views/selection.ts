import { compareUtf8 } from '@tidemark/kernel';
import { type JsonValue, type RecordField, parseInt64 } from '@tidemark/wire';
import { ABSENT, BODY, judge, storedJson, valuesInRecord } from './conditions.ts';
import {
  DELETION,
  type Deletions,
  type Document,
  type DocumentField,
  type Member,
  type RegisterVersion,
  type Where,
} from './port.ts';

// Which documents readers see. All stores decide it here; what SQL adds only spares them documents that cannot be
// meant.

/**
 * Returns the document as readers see it, without what was written before its deletion. Returns null if it is deleted,
 * or does not meet the conditions. `onMistyped` is called if only the type of a field is the reason.
 */
export function seen(document: Document, where: Where = [], onMistyped?: (field: string) => void): Document | null {
  const left = undeleted(document);
  return left.fields.size > 0 && meets(left, where, onMistyped) ? left : null;
}

/** `page` after it has passed a document with these fields; its deletion counts even if it was written again. */
export function withDeletion(
  page: Deletions,
  fields: ReadonlyMap<string, { readonly members: ReadonlyMap<string, Member | null> }>,
): Deletions {
  const lamport = fields.get(DELETION.field)?.members.get(DELETION.member)?.version.lamport ?? 0n;
  return lamport > (page.deletedLamport ?? 0n) ? { deletedLamport: lamport } : page;
}

function undeleted(document: Document): Document {
  const { fields } = document;
  const deletion = fields.get(DELETION.field)?.members.get(DELETION.member);
  if (deletion === undefined) return document;
  const left = new Map<string, DocumentField>();
  for (const [name, { shape, members }] of fields) {
    const later = [...members].filter(([, { version }]) => isLater(version, deletion.version));
    if (later.length > 0) left.set(name, { shape, members: new Map(later) });
  }
  return { ...document, fields: left };
}

/** Compares by lamport, then by site. Of equal versions the lower seq is later, as between two writes of one cell. */
export function isLater(a: RegisterVersion, b: RegisterVersion): boolean {
  if (a.lamport !== b.lamport) return a.lamport > b.lamport;
  if (a.site !== b.site) return a.site > b.site;
  return a.seq < b.seq;
}

function meets(document: Document, where: Where, onMistyped?: (field: string) => void): boolean {
  if (where.length === 0) return true;
  const record = recordOf(document);
  const { isMet, mistyped } = judge(where, (place) => valuesAt(document, record, place, ABSENT));
  if (mistyped !== null) onMistyped?.(mistyped);
  return isMet;
}

/** The record of a document whose only field is `body`, and undefined for any other. */
export function recordOf({ fields }: Document): JsonValue | undefined {
  const body = fields.size === 1 ? fields.get(BODY) : undefined;
  return body?.shape === 'register' ? storedJson(shownValues(body)[0]!) : undefined;
}

/** What a condition on that field or member looks at. */
export const valuesOf = (
  document: Document,
  place: RecordField,
  ifAbsent: readonly JsonValue[] = [],
): readonly JsonValue[] => valuesAt(document, recordOf(document), place, ifAbsent);

function valuesAt(
  { fields }: Document,
  record: JsonValue | undefined,
  place: RecordField,
  ifAbsent: readonly JsonValue[],
): readonly JsonValue[] {
  if (record !== undefined) return valuesInRecord(record, place, ifAbsent);
  const field = fields.get(place.text);
  return field === undefined ? ifAbsent : shownValues(field).map(storedJson);
}

function shownValues({ shape, members }: DocumentField): readonly string[] {
  if (shape === 'counter') return [String(sumOf(members))];
  const shown = shape === 'latest' ? oldestFirst(members).slice(-1) : [...members.values()];
  return shown.map(({ value }) => value);
}

/** Sorts by lamport, site and tag. */
export function oldestFirst(members: DocumentField['members']): Member[] {
  const sorted = [...members].sort(([tagA, { version: a }], [tagB, { version: b }]) => {
    if (a.lamport !== b.lamport) return a.lamport < b.lamport ? -1 : 1;
    if (a.site !== b.site) return a.site < b.site ? -1 : 1;
    return compareUtf8(tagA, tagB);
  });
  return sorted.map(([, member]) => member);
}

/**
 * Reducers only write integers into a counter. Any other text was written before the field was declared as one, and
 * counts as 0.
 */
export function sumOf(members: DocumentField['members']): bigint {
  return [...members.values()].reduce((sum, { value }) => sum + (parseInt64(value) ?? 0n), 0n);
}
