import { compareUtf8 } from '@tidemark/kernel';

/** A comparison that the ids of a page must pass, in UTF-8 order. */
export type IdBound = readonly [operator: '>' | '>=' | '<', id: string];

/**
 * Returns the bounds of the ids that are above `after` and begin with `prefix`. There is at most one lower bound,
 * because a database would seek to one of two, and only test the other.
 */
export function idBounds(after: string | null, prefix: string): IdBound[] {
  const bounds: IdBound[] = [];
  if (after !== null && compareUtf8(after, prefix) >= 0) bounds.push(['>', after]);
  else if (prefix !== '') bounds.push(['>=', prefix]);
  const end = endOfPrefix(prefix);
  if (end !== null) bounds.push(['<', end]);
  return bounds;
}

const LAST_CODE_POINT = 0x10ffff;
const SURROGATES = { first: 0xd800, last: 0xdfff };

/** Returns the lowest text above all that begin with the prefix, or null if there is none. */
function endOfPrefix(prefix: string): string | null {
  const characters = [...prefix];
  const at = characters.findLastIndex((character) => character.codePointAt(0)! < LAST_CODE_POINT);
  if (at < 0) return null;
  const next = characters[at]!.codePointAt(0)! + 1;
  return (
    characters.slice(0, at).join('') + String.fromCodePoint(next === SURROGATES.first ? SURROGATES.last + 1 : next)
  );
}
