import { Fault } from '@tidemark/kernel';
import { otherSpelling, SCHEMES, type SignedFormat } from '@tidemark/wire/vendors';

/**
 * The headers of a request by their names in lower case, each with all its values. A character of a value is one byte.
 */
export type Headers = Readonly<Record<string, readonly string[] | undefined>>;

/** The value of a header; null if it is absent or empty. Throws `malformed` if it is repeated. */
export function headerOf(headers: Headers, name: string): string | null {
  const [value = '', ...more] = headers[name.toLowerCase()] ?? [];
  if (more.length > 0) throw new Fault('malformed', `the header ${name} is sent more than once`);
  return value === '' ? null : value;
}

/** Like `headerOf`, but also throws `malformed` if the header is absent. */
export function requiredHeader(headers: Headers, name: string): string {
  const value = headerOf(headers, name);
  if (value === null) throw new Fault('malformed', `the header ${name} is missing`);
  return value;
}

/** The Content-Type in lower case and without parameters; empty if there is none. */
export function mediaTypeOf(headers: Headers): string {
  const [type = ''] = (headerOf(headers, 'Content-Type') ?? '').split(';', 1);
  return type.trim().toLowerCase();
}

/** The content of a quoted string of HTTP. Any other value stays as it is. */
export function unquoted(value: string): string {
  const quoted = /^"((?:[^"\\]|\\.)*)"$/.exec(value)?.[1];
  return quoted === undefined ? value : quoted.replace(/\\(.)/g, '$1');
}

/** Returns the name that a header of the format has in this request. The signature's header decides the spelling. */
export function nameIn(headers: Headers, format: SignedFormat, name: string): string {
  const has = (headerName: string): boolean => headers[headerName.toLowerCase()] !== undefined;
  const { header } = SCHEMES[format];
  return !has(header) && has(otherSpelling(header)) ? otherSpelling(name) : name;
}
