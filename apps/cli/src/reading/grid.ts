import { JsonNumber, type JsonValue } from '@tidemark/wire';
import { printable } from '../kit/terminal.ts';
import { OutputColumns, ID, type OutputLayout, type OutputRow, textOf } from './rows.ts';

const CELL_CHARS_MAX = 48;
const BLOCK_CHARS_MAX = 200;
/** Objects whose member names are data would give a table without end. */
const COLUMNS_MAX = 200;
const GAP = '  ';

/**
 * Lays out rows for people, batch by batch. The header is repeated when a batch brings a new column or needs a wider
 * one. Rows that do not fit the width become blocks with a line for each member.
 */
export class Grid {
  readonly #widthMax: number;
  readonly #layout: OutputLayout;
  #columns: OutputColumns;
  #widths = new Map<string, number>();
  /** The columns whose first value other than null was a number. */
  #isNumeric = new Map<string, boolean>();
  #header: string | null = null;

  constructor(widthMax: number, layout: OutputLayout = 'documents') {
    this.#widthMax = widthMax;
    this.#layout = layout;
    this.#columns = new OutputColumns([], layout);
  }

  linesOf(rows: readonly OutputRow[]): string[] {
    if (rows.length === 0) return [];
    for (const row of rows) this.#measure(row);
    const width = [...this.#widths.values()].reduce((sum, columnWidth) => sum + GAP.length + columnWidth, -GAP.length);
    if (width > this.#widthMax || this.#widths.size > COLUMNS_MAX) {
      [this.#columns, this.#widths, this.#isNumeric] = [new OutputColumns([], this.#layout), new Map(), new Map()];
      this.#header = '';
      return rows.flatMap((row) => blockOf(row, this.#layout));
    }
    const header = this.#lineOf((pointer) => printable(this.#columns.names.get(pointer)!));
    const above = header === this.#header ? [] : [...(this.#header ? [''] : []), header];
    this.#header = header;
    return [...above, ...rows.map((row) => this.#lineOf((pointer) => cellOf(pointer, row.get(pointer), this.#layout)))];
  }

  #measure(row: OutputRow): void {
    this.#columns.add(row);
    for (const [pointer, value] of row) {
      const before = this.#widths.get(pointer) ?? widthOf(printable(this.#columns.names.get(pointer)!));
      this.#widths.set(pointer, Math.max(before, widthOf(cellOf(pointer, value, this.#layout))));
      if (value !== null && !this.#isNumeric.has(pointer)) this.#isNumeric.set(pointer, value instanceof JsonNumber);
    }
  }

  #lineOf(textAt: (pointer: string) => string): string {
    const cells = [...this.#widths].map(([pointer, width]) => {
      const text = textAt(pointer);
      const padding = ' '.repeat(width - widthOf(text));
      return this.#isNumeric.get(pointer) ? padding + text : text + padding;
    });
    return cells.join(GAP).trimEnd();
  }
}

function blockOf(row: OutputRow, layout: OutputLayout): string[] {
  const names = [...new OutputColumns([row], layout).names].map(([pointer, name]) => ({
    pointer,
    name: printable(name),
  }));
  const widest = names.reduce((most, { name }) => Math.max(most, widthOf(name)), 0);
  const lines = names.map(({ pointer, name }) => {
    const padding = ' '.repeat(Math.max(0, Math.min(widest, CELL_CHARS_MAX) - widthOf(name)));
    return `${name}${padding}${GAP}${cellOf(pointer, row.get(pointer), layout, BLOCK_CHARS_MAX)}`.trimEnd();
  });
  return [...lines, ''];
}

/** Numbers and ids are never shortened. */
function cellOf(
  pointer: string,
  value: JsonValue | undefined,
  layout: OutputLayout,
  charsMax = CELL_CHARS_MAX,
): string {
  if (value === undefined) return '';
  const text = textOf(value);
  if (text.length <= charsMax || layout === 'total' || pointer === ID || value instanceof JsonNumber)
    return printable(text);
  // A cut must not leave half a character.
  return `${printable(text.slice(0, charsMax - 3).replace(/[\ud800-\udbff]$/, ''))}...`;
}

const WIDE = /[\p{sc=Han}\p{sc=Hangul}\u3000-\u30ff\uff01-\uff60\p{Emoji_Presentation}\ufe0f]/u;
const graphemes = new Intl.Segmenter();

/** Returns the number of terminal cells that a printable text takes. */
function widthOf(text: string): number {
  if (/^[ -~]*$/.test(text)) return text.length;
  return [...graphemes.segment(text)].reduce((sum, { segment }) => sum + (WIDE.test(segment) ? 2 : 1), 0);
}
