import { deepEqual, equal, ok } from 'node:assert/strict';
import { LEASE_MS_DEFAULT } from '@tidemark/kernel';
import type { ClaimedKey, Deduplicator } from '../../port.ts';
import {
  type DedupeCase,
  LEASE_MS,
  RETENTION_MS,
  SLACK_MS,
  claimOf,
  commitKey,
  keyOf,
  statusOf,
  statuses,
} from './harness.ts';

const TEN_YEARS_MS = 10 * 365 * 86_400_000;

/** When leases and retentions end. */
export const expiryCases: readonly DedupeCase[] = [
  {
    title: 'DDP-1: a claim is held to the last millisecond of its lease',
    kills: 'leaseEndsEarly',
    async run({ open, time }) {
      const client = await open();
      await claimOf(client, keyOf('a'), 2_000);
      time.advance(1_999);
      equal(await statusOf(client, keyOf('a')), 'in_flight');
    },
  },
  {
    title: 'DDP-1: an abandoned claim can be claimed again when its lease has ended',
    kills: 'leaseEndsLate',
    async run({ open, time, manifest }) {
      const client = await open();
      await claimOf(client, keyOf('a'), 2_000);
      time.advance(2_000 + manifest.expiryRoundsUpMs);
      await commitKey(client, keyOf('a'));
      equal(await statusOf(client, keyOf('a')), 'duplicate');
    },
  },
  {
    title: 'DDP-1: a lease that is not positive means the default lease',
    kills: 'leaseZeroLapses',
    async run({ open, time }) {
      const client = await open();
      await client.reserve([keyOf('zero')], 0);
      await client.reserve([keyOf('negative')], -5);
      time.advance(LEASE_MS_DEFAULT - SLACK_MS);
      const claims = await client.reserve([keyOf('zero'), keyOf('negative')], LEASE_MS);
      deepEqual(statuses(claims), ['in_flight', 'in_flight']);
    },
  },
  {
    title: 'DDP-5: a committed id is a duplicate to the last millisecond of its retention',
    kills: 'retentionEndsEarly',
    async run({ open, time }) {
      const client = await open();
      await commitKey(client, keyOf('a'));
      time.advance(RETENTION_MS - 1);
      equal(await statusOf(client, keyOf('a')), 'duplicate');
    },
  },
  {
    title: 'DDP-5: a committed id can be claimed again when its retention has ended, whether it was deleted or not',
    kills: 'retentionEndsLate',
    async run({ open, time, manifest }) {
      const client = await open();
      await commitKey(client, keyOf('a'));
      time.advance(RETENTION_MS + manifest.expiryRoundsUpMs);
      equal(await statusOf(client, keyOf('a')), 'claimed');
    },
  },
  {
    title: 'DDP-5: a retention that is not positive, or too long to count, never ends',
    kills: 'retentionZeroEnds',
    async run({ open, time }) {
      const client = await open();
      await commitKey(client, keyOf('zero'), 0);
      await commitKey(client, keyOf('negative'), -1);
      await commitKey(client, keyOf('huge'), Number.MAX_SAFE_INTEGER);
      time.advance(TEN_YEARS_MS);
      for (const id of ['zero', 'negative', 'huge']) equal(await statusOf(client, keyOf(id)), 'duplicate');
    },
  },
  {
    title: 'DDP-5: each commit keeps its own retention',
    kills: 'lastRetentionForAll',
    async run({ open, time }) {
      const client = await open();
      await commitKey(client, keyOf('short'), RETENTION_MS);
      await commitKey(client, keyOf('long'), 2 * RETENTION_MS);
      time.advance(RETENTION_MS + SLACK_MS);
      deepEqual(statuses(await client.reserve([keyOf('short'), keyOf('long')], LEASE_MS)), ['claimed', 'duplicate']);
    },
  },
];

/** Which event an id stands for when it comes again. */
export const occurrenceCases: readonly DedupeCase[] = [
  {
    title: 'DDP-8: an id that comes again after its retention is another event, with a higher number each time',
    kills: 'sameEventForEver',
    async run({ open, time }) {
      const client = await open();
      const numbers: number[] = [];
      for (let times = 0; times < 4; times++) {
        const claim = await claimEvent(client);
        numbers.push(numberOf(claim));
        await client.commit([claim], RETENTION_MS);
        time.advance(RETENTION_MS + SLACK_MS);
      }
      deepEqual(
        numbers,
        [...new Set(numbers)].sort((a, b) => a - b),
      );
    },
  },
  {
    title: 'DDP-8: all claims of an uncommitted event have its number, also after a release or the death of a process',
    kills: 'anotherEventByClaim',
    async run({ open, time }) {
      const numbers = new Set<number>();
      // In total longer than a retention, but never that long between two claims.
      for (let tries = 0; tries < 6; tries++) {
        const client = await open();
        const claim = await claimEvent(client);
        numbers.add(numberOf(claim));
        if (tries % 2 === 1) await client.release([claim]);
        await client.close();
        time.advance(RETENTION_MS / 4);
      }
      equal(numbers.size, 1);
    },
  },
  {
    title: 'DDP-8: an uncommitted event ends one retention after its last claim',
    kills: 'uncommittedEventNeverEnds',
    alsoFails: ['sameEventForEver'],
    async run({ open, time }) {
      const client = await open();
      const first = numberOf(await claimEvent(client));
      time.advance(RETENTION_MS + SLACK_MS);
      ok(numberOf(await claimEvent(client)) > first);
    },
  },
  {
    title: 'DDP-8: a duplicate carries the number of its event, also when an earlier claim of it was committed',
    kills: 'commitForgetsItsEvent',
    alsoFails: ['commitFencedByToken'],
    async run({ open, time }) {
      const client = await open();
      const first = await claimEvent(client);
      time.advance(LEASE_MS + SLACK_MS);
      await claimEvent(client);
      await client.commit([first], RETENTION_MS);
      time.advance(LEASE_MS + SLACK_MS);
      const [repeat] = await client.reserve([keyOf('a')], LEASE_MS, RETENTION_MS);
      deepEqual(repeat, { status: 'duplicate', key: keyOf('a'), occurrence: first.occurrence });
    },
  },
  {
    title: 'DDP-8: an id that is remembered for ever has a single event, without a number',
    alsoFails: ['sameEventForEver'],
    async run({ open, time }) {
      const client = await open();
      await client.reserve([keyOf('a')], LEASE_MS);
      time.advance(RETENTION_MS);
      const [claim] = await client.reserve([keyOf('a')], LEASE_MS, 0);
      ok(claim?.status === 'claimed');
      equal(claim.occurrence ?? 0, 0);
    },
  },
];

async function claimEvent(client: Deduplicator): Promise<ClaimedKey> {
  const [claim] = await client.reserve([keyOf('a')], LEASE_MS, RETENTION_MS);
  ok(claim?.status === 'claimed', 'the id is claimed');
  return claim;
}

function numberOf({ occurrence = 0 }: ClaimedKey): number {
  ok(occurrence > 0, 'the event has a number');
  return occurrence;
}
