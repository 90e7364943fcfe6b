/** A spreadsheet may trim a cell before it looks for a formula, and takes the full-width signs too. */
const FORMULA = /^(?:[\t\r\n]|\s*[=+\-@＝＋－＠])/;

export const looksLikeFormula = (text: string): boolean => FORMULA.test(text);

/** The CSV cell of a text. One that a spreadsheet would compute gets a `'` before it. */
export function csvText(text: string): string {
  const inert = looksLikeFormula(text) ? `'${text}` : text;
  // Semicolons and tabs are quoted too, because many spreadsheets split at them.
  return /[",;\t\r\n]/.test(inert) ? `"${inert.replaceAll('"', '""')}"` : inert;
}

/** Says that `csvText` changed this many cells, which a program that joins on them would miss. */
export function describeEscapedCells(count: number): string {
  return `${count} ${count === 1 ? 'cell' : 'cells'} got a leading ' so that spreadsheets do not run text as a formula`;
}
