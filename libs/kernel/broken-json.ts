/**
 * Searches the text of a JSON file that an edit has made invalid. The result tells whether the text still has a piece
 * of JSON outside of comments, whatever its white space and escapes.
 */
export function searchBrokenJson(text: string): (piece: string) => boolean {
  const remaining = compact(withoutComments(text));
  return (piece) => remaining.includes(compact(piece));
}

/** Strings are matched too, so that what looks like a comment inside one stays. */
function withoutComments(text: string): string {
  return text.replace(/("(?:[^"\\\n]|\\.)*")|\/\*[^]*?(?:\*\/|$)|(?:\/\/|#).*/g, (_, string = '') => string);
}

function compact(json: string): string {
  const unescaped = json.replace(/\\(?:u[\da-fA-F]{4}|["\\/])/g, (escape) => JSON.parse(`"${escape}"`) as string);
  return unescaped.replace(/\s/g, '');
}
