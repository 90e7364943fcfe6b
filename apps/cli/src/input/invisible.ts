// Names that differ only by invisible characters look equal, so messages about a missing field escape those.

/** Matches characters without width, unusual spaces, and a space at either end. */
const INVISIBLE = /\p{Default_Ignorable_Code_Point}|(?! )\p{Zs}|^ | $/gu;

export const withoutInvisible = (name: string): string => name.replace(INVISIBLE, '');

export const escapeInvisible = (name: string): string =>
  name.replace(INVISIBLE, (character) => `\\u{${character.codePointAt(0)?.toString(16)}}`);

export const quoteName = (name: string): string => escapeInvisible(JSON.stringify(name));

export const listNames = (names: readonly string[]): string => names.map(escapeInvisible).join(', ');
