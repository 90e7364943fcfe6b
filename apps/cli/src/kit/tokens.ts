// Recognises a token by its form, so that one in the wrong place is neither stored nor printed.

/** Matches the tokens of `tidemark token add`, and JWTs. */
const TOKEN = /tdm_[\w-]{43}(?![\w-])|(?<![\w-])eyJ[\w-]+\.[\w-]+\.[\w-]+/g;
const HIDDEN = '(hidden token)';

export const hideTokens = (text: string): string => text.replace(TOKEN, HIDDEN);

export const isToken = (text: string): boolean => text.match(TOKEN)?.[0] === text.trim();
