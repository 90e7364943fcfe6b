// Keeps users' texts and lists short in a message.

const NAMES_MAX = 10;

export const shortened = (text: string, charsMax = 200): string =>
  text.length <= charsMax ? text : `${text.slice(0, charsMax)}... (${text.length} characters)`;

/** Lists the first ten names. */
export function someOf(names: readonly string[]): string {
  const shown = names.slice(0, NAMES_MAX).map((name) => shortened(name));
  return `${shown.join(', ')}${names.length > NAMES_MAX ? ', ...' : ''}`;
}
