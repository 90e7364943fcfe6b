import { Fault } from './fault.ts';

const COMMENT = /^#(\s|$)/;
/** PEM and URLs cannot begin with `#`, so beside them every such line is a comment. */
const PEM_OR_URL = /^(-----BEGIN|\w+:\/\/)/;

/**
 * The trimmed lines of a secret file, with an empty line in place of each comment. A comment is `#` alone or followed
 * by white space. `#text` is a secret only as the file's only line. Throws a Fault `malformed` if it is not, or if the
 * file has only comments. The message is a predicate for the file's name, and never quotes the file.
 */
export function secretLines(text: string): string[] {
  const all = text.split('\n').map((line) => line.trim());
  const comment = all.some((line) => PEM_OR_URL.test(line)) ? /^#/ : COMMENT;
  const lines = all.map((line) => (comment.test(line) ? '' : line));
  const ambiguous = lines.findIndex((line) => line.startsWith('#'));
  if (ambiguous >= 0 && all.filter(Boolean).length > 1) {
    const fix = 'put a space after the # of a comment, or keep a secret that begins with # alone in its file';
    throw new Fault('malformed', `is ambiguous in line ${ambiguous + 1}: ${fix}`);
  }
  if (all.some(Boolean) && !lines.some(Boolean)) throw new Fault('malformed', 'has only comments');
  return lines;
}

/**
 * The value in a file with one secret. A file without comments loses only its last line break, because white space can
 * be part of a key. Throws like `secretLines`.
 */
export function secretText(text: string): string {
  const lines = secretLines(text).filter(Boolean);
  const hasComments = lines.length < text.split('\n').filter((line) => line.trim() !== '').length;
  return hasComments ? lines.join('\n') : text.replace(/\r?\n$/, '');
}

/**
 * Like `secretText`, trimmed, for a password that another server checks. A single line is the password even if it looks
 * like a comment: it grants nobody access to this process.
 */
export function passwordText(text: string): string {
  return (text.trim().includes('\n') ? secretText(text) : text).trim();
}
