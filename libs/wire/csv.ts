/** A spreadsheet may trim a cell before it looks for a formula, and takes the full-width signs too. */
const FORMULA = /^(?:[\t\r\n]|\s*[=+\-@＝＋－＠])/;

/** The CSV cell of a text. One that a spreadsheet would compute gets a `'` before it. */
export function csvText(text: string): string {
  const inert = FORMULA.test(text) ? `'${text}` : text;
  // Semicolons and tabs are quoted too, because many spreadsheets split at them.
  return /[",;\t\r\n]/.test(inert) ? `"${inert.replaceAll('"', '""')}"` : inert;
}
