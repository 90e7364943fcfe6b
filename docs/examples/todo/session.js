import { escapeClaim, ServiceError } from '@tidemark/client';

// Replace the address and the request by the sign-in of your application. `user` is the claim `sub` of the tokens.
export const user = new URLSearchParams(location.search).get('user') || 'ann';

// The rule `u-{sub}` writes every character of the claim except letters, digits, _ and - as %XX.
export const stream = `u-${escapeClaim(user)}`;

let kept = null;

/** The client calls it before each request. `refused`: a service did not take the last one, which may have expired. */
export async function token({ refused }) {
  if (kept !== null && !refused) return kept;
  // A service worker could answer a GET with an expired token from its cache. It cannot cache a POST.
  const response = await fetch(`/login/token?${new URLSearchParams({ user })}`, { method: 'POST' });
  // The first error ends the call. After any other the client tries again.
  if (response.status === 401) throw new ServiceError('sign in again', { status: 401, outcome: 'not-done' });
  if (!response.ok) throw new Error(`the login answered ${response.status}`);
  const text = (await response.text()).trim();
  // Offline, a service worker or a captive portal may respond with a page.
  if (!/^[\w.~+/=-]+$/.test(text)) throw new Error('the login did not answer with a token');
  kept = text;
  return kept;
}
