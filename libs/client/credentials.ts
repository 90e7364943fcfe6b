/**
 * Gives the token for a request. It is called before every attempt, so it should keep a token while that is valid.
 * `refused`: the service has refused the last token of this call, so get a new one. If it throws, the attempt has
 * failed as if the network were down; to end the call instead, throw a ServiceError with the status 401.
 */
export type TokenSource = (last: { readonly refused: boolean }) => string | Promise<string>;

/** The header for a fixed token, or else for the credentials in the URL. */
export function authorization(url: URL, token: string | undefined): Readonly<Record<string, string>> {
  if (token !== undefined) return { authorization: `Bearer ${token}` };
  if (url.username === '' && url.password === '') return {};
  const credentials = `${decodeURIComponent(url.username)}:${decodeURIComponent(url.password)}`;
  return { authorization: `Basic ${base64(credentials)}` };
}

/**
 * Whether fetch can send the text, from which it drops trailing white space. For any other text it throws an error
 * that looks like a missing network.
 */
export function isHeaderValue(text: string): boolean {
  return /^[\t -~\x80-\xff]*[ \t\n\r]*$/.test(text);
}

/** RFC 7617 with UTF-8. */
function base64(text: string): string {
  return btoa(String.fromCharCode(...new TextEncoder().encode(text)));
}
