/** `usage` is a mistake in the request, `unavailable` may pass with a retry, and `denied` needs another token. */
export type BillingErrorKind = 'failed' | 'usage' | 'unavailable' | 'denied';

/** A refusal whose lines are meant for the user. Errors of the services and the folder pass through unchanged. */
export class BillingError extends Error {
  readonly kind: BillingErrorKind;
  readonly lines: readonly string[];

  constructor(kind: BillingErrorKind, lines: string | readonly string[]) {
    super([lines].flat().join('; '));
    this.kind = kind;
    this.lines = [lines].flat();
  }
}

/** The total cannot answer this query exactly, or the query is too large. */
export class RefusedQuery extends BillingError {}

/** Resolves to null if the query is refused. */
export function unlessRefused<T>(query: Promise<T>): Promise<T | null> {
  return query.catch((error: unknown) => {
    if (error instanceof RefusedQuery) return null;
    throw error;
  });
}

/** The wait for queued events has failed with `cause`, so a read could miss some of them. */
export class FailedWait extends Error {}
