import { deepEqual } from 'node:assert/strict';
import { type Claim, claimedOf, type DedupeKey, type Deduplicator, MARKER_TABLE } from '../../port.ts';
import { type DedupeCase, LEASE_MS, RETENTION_MS, SLACK_MS, claimOf, commitKey, keyOf } from './harness.ts';

const HIGHEST = 2n ** 56n - 1n;

const printed = (id: string, fingerprint: bigint): DedupeKey => ({ ...keyOf(id), fingerprint });

async function fingerprintsOf(client: Deduplicator, ...ids: string[]): Promise<unknown[]> {
  const keys = ids.map((id) => printed(id, 99n));
  const claims = await client.reserve(keys, LEASE_MS);
  return claims.map((claim) => (claim.status === 'duplicate' ? claim.fingerprint : claim.status));
}

/** What a store remembers of the content of an event. */
export const fingerprintCases: readonly DedupeCase[] = [
  {
    title: 'DDP-9: a duplicate carries the fingerprint that was committed with its id, and never an earlier one',
    kills: 'forgetsFingerprints',
    alsoFails: ['retentionZeroEnds', 'lastRetentionForAll', 'releaseDoesNothing', 'keyPartsRunTogether'],
    async run({ open, time }) {
      const client = await open();
      await client.commit(await client.reserve([printed('a', HIGHEST), keyOf('b'), printed('c', 0n)], LEASE_MS), 0);
      const some = await client.reserve([printed('d', HIGHEST), printed('e', 1n), printed('f', 2n)], LEASE_MS);
      await client.commit(some.slice(0, 2), RETENTION_MS);
      await client.release(some.slice(2));
      await commitKey(client, printed('f', 3n));
      deepEqual(await fingerprintsOf(client, ...'abcdef'), [HIGHEST, undefined, 0n, HIGHEST, 1n, 3n]);

      time.advance(RETENTION_MS + SLACK_MS);
      await client.commit([await claimOf(client, printed('d', 4n)), await claimOf(client, keyOf('e'))], RETENTION_MS);
      deepEqual(await fingerprintsOf(client, ...'ade'), [HIGHEST, 4n, undefined]);
    },
  },
  {
    title: 'BRK-10: a marker changes only from the value that its writer has seen, and stays a committed key',
    kills: 'overwritesMarkers',
    alsoFails: [
      'forgetsFingerprints',
      'retentionZeroEnds',
      'commitFencedByToken',
      'refusesRepeatedCommit',
      'keyPartsRunTogether',
    ],
    async run({ open, time }) {
      const client = await open();
      const marker = (id: string, fingerprint: bigint) => ({ ...keyOf(id), table: MARKER_TABLE, fingerprint });
      const change = (id: string, value: bigint, seen?: bigint) => ({ key: marker(id, value), seen });
      await commitKey(client, marker('old', 0n), 0);
      await claimOf(client, marker('claimed', 1n));
      const first = [change('new', 5n), change('old', 5n), change('claimed', 5n), change('lost', 5n, 4n)];
      deepEqual(await client.saveMarkers(first), [5n, 0n, 5n, 5n]);
      deepEqual(await client.saveMarkers([change('old', HIGHEST, 0n), change('new', 6n, 4n)]), [HIGHEST, 5n]);
      deepEqual(await client.saveMarkers([change('old', 3n, 0n)]), [HIGHEST]);

      const rivals = await Promise.all([7n, 8n, 9n].map((value) => client.saveMarkers([change('new', value, 5n)])));
      const winner = rivals[0]![0];
      deepEqual(rivals.flat(), [winner, winner, winner]);
      time.advance(RETENTION_MS + SLACK_MS);
      const claims = await client.reserve([marker('new', 1n), marker('old', 1n), marker('claimed', 1n)], LEASE_MS);
      deepEqual(
        claims.map((claim) => claim.status === 'duplicate' && claim.fingerprint),
        [winner, HIGHEST, 5n],
      );
    },
  },
  {
    title: 'LIF-16: a duplicate carries the occurrence that was carried over to its claim',
    kills: 'keepsBegunOccurrence',
    alsoFails: ['commitForgetsItsEvent'],
    async run({ open }) {
      const client = await open();
      const reserve = (...ids: string[]) =>
        client.reserve(
          ids.map((id) => keyOf(id)),
          LEASE_MS,
          RETENTION_MS,
        );
      const [alone, first, second] = claimedOf([...(await reserve('a')), ...(await reserve('b', 'c'))]);
      const carried = [alone!, second!].map((claim): Claim => ({ ...claim, occurrence: 7, isCarriedOver: true }));
      await client.commit([first!, ...carried], RETENTION_MS);
      const occurrences = (await reserve('a', 'b', 'c')).map(
        (claim) => claim.status === 'duplicate' && claim.occurrence,
      );
      deepEqual(occurrences, [7, first!.occurrence, 7]);
    },
  },
];
