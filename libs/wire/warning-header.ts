/** Matches an escaped backslash, a surrogate pair, or a single escaped code unit. */
const ESCAPE = /\\\\|\\ud[89ab][\da-f]{2}\\ud[c-f][\da-f]{2}|\\u[\da-f]{4}/g;
const KEPT_ESCAPED = /[\p{ASCII}\p{C}\p{Z}]/u;

/**
 * Returns the `Tidemark-Warning` of a response for display. The header is ASCII, so the other characters of a field's
 * name arrive as JSON escapes. Control characters and unusual spaces stay escaped.
 */
export function readWarningHeader(headers: { get(name: string): string | null }): string | null {
  const warning = headers.get('tidemark-warning');
  if (warning === null) return null;
  return warning.replace(ESCAPE, (escape) => {
    const character = JSON.parse(`"${escape}"`) as string;
    return KEPT_ESCAPED.test(character) ? escape : character;
  });
}
