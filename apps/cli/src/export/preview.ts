import { findIn, JsonNumber, type JsonValue, readTime } from '@tidemark/wire';
import { quoted } from '@tidemark/wire/checks';
import { tableLines } from '../kit/terminal.ts';
import { type ExportColumn, OWN_COLUMNS, parseRecord } from './columns.ts';

const REASONS = {
  time: 'holds times, which SQL would compare as text',
  integer: 'has only whole numbers so far, and products of decimals overflow',
} as const;

/**
 * The lines that introduce a new export: its columns, and types that suit the first records better. These are only
 * suggested, because a later value that does not fit would become null.
 */
export function previewColumns(columns: readonly ExportColumn[], records: readonly (string | null)[]): string[] {
  const sample = records.map((text) => parseRecord(text) ?? null);
  const advised = columns.map((column) => ({ ...column, better: suggestType(column, sample) }));
  const rows = advised.map(({ name, type, better }) => [name, type, better ? REASONS[better] : '']);
  const table = tableLines([...rows, ...Object.entries(OWN_COLUMNS)]);
  const lines = ['columns of this export:', ...table.map((line) => `  ${line}`)];
  // A comma in a field would end its item of --columns.
  const listed = advised.filter(
    ({ field, better, isRequested }) => (better || isRequested) && !field.text.includes(','),
  );
  if (!listed.some(({ better }) => better)) return lines;
  const list = listed.map(({ field, type, better }) => `${field.text}:${better ?? type}`).join();
  return [...lines, `  to change these types, export to a new place with --columns ${quoted(list)}`];
}

function suggestType(
  { field, type, isRequested }: ExportColumn,
  sample: readonly JsonValue[],
): keyof typeof REASONS | null {
  if (isRequested) return null;
  const values = sample.flatMap((record) => {
    const found = findIn(record, field);
    return found.kind === 'value' && found.value !== null && found.value !== '' ? [found.value] : [];
  });
  if (type === 'text' && values.filter(isWrittenTime).length > values.length / 2) return 'time';
  if (type === 'decimal' && values.length > 0 && values.every(isInteger)) return 'integer';
  return null;
}

/** Ten digits could be seconds since 1970, but are more often an id. */
const isWrittenTime = (value: JsonValue): boolean =>
  typeof value === 'string' && value.includes('-') && readTime(value) !== null;

/** 2.00 is not one, because the next price may be 2.50. */
const isInteger = (value: JsonValue): boolean => value instanceof JsonNumber && /^-?\d{1,18}$/.test(value.text);
