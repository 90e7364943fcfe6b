import { type LifetimeOptions, pagesOf } from '@tidemark/lifetime';

const NAMES_MAX = 10;

/** Names the streams in which a resend of old events would count twice. Returns null if there are none. */
export async function forgottenIdsWarning({
  database,
  lifetime,
}: Pick<LifetimeOptions, 'database' | 'lifetime'>): Promise<string | null> {
  const names: string[] = [];
  for await (const page of pagesOf((after, limit) => database.streams(after, limit, 'store'))) {
    const streams = page.map(({ stream }) => stream);
    const states = await lifetime.streams(streams);
    names.push(...streams.filter((_, at) => states[at]!.idsForgottenThrough > states[at]!.erasedThrough));
    if (names.length > NAMES_MAX) break;
  }
  if (names.length === 0) return null;
  const listed = names.slice(0, NAMES_MAX).join(', ') + (names.length > NAMES_MAX ? ' and others' : '');
  return `old ids of ${listed} have expired: resend nothing older than the retention rule's "ids", or it may count twice`;
}
