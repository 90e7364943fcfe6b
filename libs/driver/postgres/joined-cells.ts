/**
 * Sends a column as one text with a separator before each cell. An array literal needs an escape for each quote of a
 * JSON text, which costs more than parsing that JSON.
 */

/** The unit separator of ASCII. JSON never has it unescaped. */
const SEPARATOR_CODE = 31;
const SEPARATOR = String.fromCharCode(SEPARATOR_CODE);

type Column = readonly (string | bigint | number | null)[];

/** Returns a text for each column, or null if a cell is null or contains the separator. */
export function joinColumns(columns: readonly Column[]): string[] | null {
  if (!columns.every((cells) => cells.every(isJoinable))) return null;
  return columns.map((cells) => (cells.length === 0 ? '' : SEPARATOR + cells.join(SEPARATOR)));
}

/**
 * The item of a select list that turns such a text into a column of `type`. In a FROM clause, Postgres would first copy
 * each column into a store of its own. The subquery keeps the planner from splitting the text too.
 */
export function splitColumn(text: string, type: string): string {
  return `unnest((string_to_array((SELECT ${text}::text COLLATE "C"), chr(${SEPARATOR_CODE})))[2:]::${type}[])`;
}

function isJoinable(cell: Column[number]): boolean {
  return typeof cell === 'string' ? !cell.includes(SEPARATOR) : cell !== null;
}
