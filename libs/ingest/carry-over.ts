import { type Claim, claimedOf, type Deduplicator } from '@tidemark/dedupe';

interface CarryOptions {
  readonly deduplicator: Pick<Deduplicator, 'reserve' | 'release'>;
  readonly leaseMs: number;
}

/**
 * In a table with a retention, the op id of a record depends on when it was first posted. A restore makes ingest accept
 * a record again that the log may still have, so the record must keep its op id, or it would be stored twice (LIF-16).
 * For one deduplication window after a restore or failover, that costs each new id two more calls to the id store.
 *
 * Returns the claims with the occurrences that their ids were committed with under one of the `earlier` numbers of
 * erasures. If it rejects, it has released the claims.
 */
export async function carryOver(
  { deduplicator, leaseMs }: CarryOptions,
  claims: readonly Claim[],
  earlier: readonly bigint[],
  retentionMs: number,
): Promise<readonly Claim[]> {
  const keys = earlier.flatMap((erasures) => claimedOf(claims).map(({ key }) => ({ ...key, erasures })));
  if (keys.length === 0) return claims;
  let found: readonly Claim[];
  try {
    // A store of ids has no other way to ask for one.
    found = await deduplicator.reserve(keys, leaseMs, retentionMs);
    await deduplicator.release(found);
  } catch (thrown) {
    // Claims that cannot be released lapse.
    await deduplicator.release(claims).catch(() => {});
    throw thrown;
  }
  const occurrences = new Map<string, number>();
  // The newest comes last, and stays.
  for (const claim of found.toReversed())
    if (claim.status === 'duplicate') occurrences.set(claim.key.id, claim.occurrence ?? 0);
  return claims.map((claim) => {
    const occurrence = occurrences.get(claim.key.id);
    return claim.status === 'claimed' && occurrence !== undefined
      ? { ...claim, occurrence, isCarriedOver: true }
      : claim;
  });
}
