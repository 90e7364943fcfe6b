import { type RecordField, JsonNumber, type JsonValue, jsonSpan, quoteJson } from '@tidemark/wire';

/** A value that a rule compares with a member, or sets it to. */
export type RuleValue = string | number | boolean;

/** A change that a rule makes to a record. */
export interface Edit {
  readonly field: RecordField;
  readonly value: RuleValue;
}

/**
 * The text of the record with some values replaced, and some members added at its end. Everything else stays as it was
 * written, to the digit. The fields of `replaced` must be in the record once and must not overlap; those of `added`
 * must be absent.
 */
export function rewrite(text: string, replaced: readonly Edit[], added: readonly Edit[]): string {
  const places = replaced.flatMap(({ field, value }) => {
    const span = jsonSpan(text, field.path);
    return span === null ? [] : [{ ...span, json: jsonOf(value) }];
  });
  // The places are replaced from the end, so that the offsets of earlier ones stay valid.
  places.sort((a, b) => b.start - a.start);
  const changed = places.reduce((now, { start, end, json }) => now.slice(0, start) + json + now.slice(end), text);
  return added.length === 0 ? changed : withMembers(changed, added);
}

function withMembers(text: string, added: readonly Edit[]): string {
  const end = text.lastIndexOf('}');
  const before = text.slice(0, end).trimEnd();
  const members = added.map(({ field, value }) => `${quoteJson(field.path[0] ?? '')}:${jsonOf(value)}`).join(',');
  return `${before}${before.endsWith('{') ? '' : ','}${members}}`;
}

const jsonOf = (value: RuleValue): string => (typeof value === 'string' ? quoteJson(value) : String(value));

/** The value that the edits give to the field; undefined if they do not change it. */
export function editedValue(edits: readonly Edit[], { path }: RecordField): JsonValue | undefined {
  const edit = edits.find(
    ({ field }) => field.path.length === path.length && field.path.every((step, i) => step === path[i]),
  );
  return edit === undefined ? undefined : toJson(edit.value);
}

const toJson = (value: RuleValue): JsonValue => (typeof value === 'number' ? new JsonNumber(String(value)) : value);
