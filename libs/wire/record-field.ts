import { JsonObject, type JsonValue } from './json-read.ts';

/** A place in a record, as a setting names it. */
export interface RecordField {
  /** The field as it was written in the settings, for messages. */
  readonly text: string;
  /** Names of members and positions in arrays, from the outside in. */
  readonly path: readonly string[];
}

/** Reads the name of a member, or a JSON pointer (RFC 6901), which begins with a slash. Null if the text is neither. */
export function parseField(text: string): RecordField | null {
  if (!text.isWellFormed()) return null;
  if (!text.startsWith('/')) return text === '' ? null : { text, path: [text] };
  if (/~(?![01])/.test(text)) return null;
  const path = text
    .slice(1)
    .split('/')
    .map((step) => step.replaceAll('~1', '/').replaceAll('~0', '~'));
  return { text, path };
}

/** The member with that name, even if it begins with a slash. */
export const memberField = (name: string): RecordField => ({ text: name, path: [name] });

type Found =
  | { readonly kind: 'value'; readonly value: JsonValue }
  | { readonly kind: 'absent' }
  /** A member on the path is given twice, and readers disagree about which one counts. */
  | { readonly kind: 'repeated' };

export function findIn(record: JsonValue, { path }: RecordField): Found {
  let value: JsonValue | undefined = record;
  for (const step of path) {
    if (value instanceof JsonObject && value.repeated.includes(step)) return { kind: 'repeated' };
    value = childOf(value, step);
    if (value === undefined) return { kind: 'absent' };
  }
  return { kind: 'value', value };
}

function childOf(value: JsonValue, step: string): JsonValue | undefined {
  if (value instanceof JsonObject) return value.members.get(step);
  return Array.isArray(value) && /^(0|[1-9]\d*)$/.test(step) ? value[Number(step)] : undefined;
}

/** Returns the value itself if it has none of the fields. */
export function withoutFields(value: JsonValue, fields: readonly RecordField[]): JsonValue {
  return fields.reduce((rest: JsonValue, { path }) => withoutPath(rest, path), value);
}

function withoutPath(value: JsonValue, [step, ...deeper]: readonly string[]): JsonValue {
  if (step === undefined) return null;
  if (Array.isArray(value))
    return value.map((element, index) => (String(index) === step ? withoutPath(element, deeper) : element));
  if (!(value instanceof JsonObject)) return value;
  const child = value.members.get(step);
  if (child === undefined) return value;
  const members = new Map(value.members);
  if (deeper.length === 0) members.delete(step);
  else members.set(step, withoutPath(child, deeper));
  return new JsonObject(members);
}
