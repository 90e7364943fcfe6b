// Names of streams and tenants that contain claims, such as `u-{sub}`. A claim is inserted escaped, so that it consists
// of letters, digits, `_`, `-` and `%`. Every other character of a name therefore comes from the pattern, and the
// checks here make sure that it shows where a claim ends.
import { escapeToken } from '@tidemark/kernel';

const CLAIM = /\{([^{}]+)\}/g;
/** A stretch of claims and of the characters that they may contain, and the separator after it. */
const PART = /((?:[\w%-]|\{[^{}]+\})*)(.?)/gs;

/** Returns what is wrong with a pattern, or null if it gives different names to different values of its claims. */
export function patternProblem(pattern: string): string | null {
  if (/[{}]/.test(pattern.replace(CLAIM, ''))) return 'braces must enclose the name of a claim, as in u-{sub}';
  if (/\}[\w%*{-]/.test(pattern))
    return "after a claim comes the end, or a separator such as / or :, as in u-{sub}/*; otherwise one user's name can begin with that of another";
  return null;
}

/** Like `patternProblem`, for a stream, which must not be one of a table unless the grant names tenants. */
export function streamProblem(pattern: string, namesTenants: boolean): string | null {
  const shape = pattern.replace(CLAIM, '{}');
  if (shape === pattern) return patternProblem(pattern);
  if (shape.includes('.') && !namesTenants)
    return 'a name with a dot can be the stream of a table: use / or :, or give the grant its tenants';
  if (/^\{\}(?!\.)/.test(shape))
    return 'must not begin with a claim, which could name any stream: give it a prefix, as in u-{sub}';
  return patternProblem(pattern);
}

/**
 * Two patterns of which a claim in one can spell fixed text of the other, as the sub `team-7` does for `u-{sub}` and
 * `u-team-{team}`. Patterns with the same fixed text are meant to give the same names, and names without a claim are
 * meant as they are written.
 */
export function overlapIn(names: readonly string[]): readonly [string, string] | null {
  const patterns = [...new Set(names)].filter((name) => name.includes('{'));
  const parts = patterns.map(partsOf);
  for (const [at, pattern] of parts.entries()) {
    const other = parts.findIndex((later, index) => index > at && canSpell(pattern, later));
    if (other !== -1) return [patterns[at]!, patterns[other]!];
  }
  return null;
}

interface Part {
  /** The fixed text, up to the claim if there is one. */
  readonly text: string;
  readonly hasClaim: boolean;
  readonly after: string;
}

function partsOf(pattern: string): Part[] {
  return [...pattern.matchAll(PART)].map(([, stretch = '', after = '']) => ({
    text: stretch.replace(CLAIM, ''),
    hasClaim: stretch.includes('{'),
    after,
  }));
}

function canSpell(one: readonly Part[], other: readonly Part[]): boolean {
  let spells = false;
  for (const [at, part] of one.entries()) {
    const peer = other[at]!;
    if (part.after === '*' || peer.after === '*') break;
    if (part.after !== peer.after || !(includes(part, peer) || includes(peer, part))) return false;
    spells ||= part.text !== peer.text || part.hasClaim !== peer.hasClaim;
    if (part.after === '') break;
  }
  return spells;
}

const includes = (part: Part, peer: Part): boolean =>
  part.hasClaim ? peer.text.startsWith(part.text) : !peer.hasClaim && peer.text === part.text;

export const NAMES_MAX = 1000;

/**
 * Returns one name for each value of the pattern's claims, so none if a claim has no value. Returns null if there would
 * be more than NAMES_MAX.
 */
export function namesOf(pattern: string, valuesOf: (claim: string) => readonly string[]): string[] | null {
  let names = [pattern];
  for (const claim of new Set(pattern.match(CLAIM))) {
    const values = valuesOf(claim.slice(1, -1));
    if (names.length * values.length > NAMES_MAX) return null;
    names = names.flatMap((name) => values.map((value) => name.replaceAll(claim, escapeToken(value))));
  }
  return names;
}
