import { deepEqual, equal, ok, rejects } from 'node:assert/strict';
import { Fault } from '@tidemark/kernel';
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

/** Reserve, commit and release, and calls with many keys. */
export const claimCases: readonly DedupeCase[] = [
  {
    title: 'DDP-1: a claimed key carries a token, is in flight while it is held, and a duplicate once committed',
    async run({ open }) {
      const client = await open();
      const claim = await claimOf(client, keyOf('a'));
      deepEqual(claim.key, keyOf('a'));
      ok(claim.token.length > 0);
      equal(await statusOf(client, keyOf('a')), 'in_flight');
      await client.commit([claim], RETENTION_MS);
      equal(await statusOf(client, keyOf('a')), 'duplicate');
      equal(await statusOf(client, keyOf('b')), 'claimed');
    },
  },
  {
    title: 'DDP-4: a released key can be claimed again at once, and committed',
    kills: 'releaseDoesNothing',
    async run({ open }) {
      const client = await open();
      await client.release([await claimOf(client, keyOf('a'))]);
      await commitKey(client, keyOf('a'));
      equal(await statusOf(client, keyOf('a')), 'duplicate');
    },
  },
  {
    title: 'DDP-4: releasing a lapsed claim does not release the claim of the next caller',
    kills: 'releaseIgnoresToken',
    async run({ open, time }) {
      const client = await open();
      const stale = await claimOf(client, keyOf('a'));
      time.advance(LEASE_MS + SLACK_MS);
      await claimOf(client, keyOf('a'));
      await client.release([stale]);
      equal(await statusOf(client, keyOf('a')), 'in_flight');
    },
  },
  {
    title: 'DDP-4: releasing a committed claim changes nothing',
    kills: 'releaseUndoesCommit',
    async run({ open }) {
      const client = await open();
      const claim = await claimOf(client, keyOf('a'));
      await client.commit([claim], RETENTION_MS);
      await client.release([claim]);
      equal(await statusOf(client, keyOf('a')), 'duplicate');
    },
  },
  {
    title:
      'DDP-4: a commit that arrives after another caller has claimed the key succeeds, and stays when that caller releases',
    kills: 'commitFencedByToken',
    async run({ open, time }) {
      const client = await open();
      const late = await claimOf(client, keyOf('a'));
      time.advance(LEASE_MS + SLACK_MS);
      const second = await claimOf(client, keyOf('a'));
      await client.commit([late], RETENTION_MS);
      await client.release([second]);
      time.advance(LEASE_MS + SLACK_MS);
      equal(await statusOf(client, keyOf('a')), 'duplicate');
    },
  },
  {
    title: 'DDP-1: a commit ignores keys that are in flight or duplicates',
    kills: 'commitsEveryStatus',
    async run({ open, time }) {
      const client = await open();
      await claimOf(client, keyOf('a'));
      await client.commit(await client.reserve([keyOf('a')], LEASE_MS), RETENTION_MS);
      time.advance(LEASE_MS + SLACK_MS);
      equal(await statusOf(client, keyOf('a')), 'claimed');
    },
  },
  {
    title: 'DDP-1: commit is idempotent',
    kills: 'refusesRepeatedCommit',
    async run({ open }) {
      const client = await open();
      const claim = await claimOf(client, keyOf('a'));
      await client.commit([claim], RETENTION_MS);
      await client.commit([claim, claim], RETENTION_MS);
      equal(await statusOf(client, keyOf('a')), 'duplicate');
    },
  },
  {
    title: 'DDP-1: calls without keys do nothing and succeed',
    kills: 'refusesEmptyCalls',
    async run({ open }) {
      const client = await open();
      deepEqual(await client.reserve([], LEASE_MS), []);
      await client.commit([], RETENTION_MS);
      await client.release([]);
    },
  },
  {
    title: 'DDP-1: a key that is repeated in one call is a duplicate after its first occurrence',
    kills: 'repeatGetsFirstAnswer',
    async run({ open }) {
      const client = await open();
      const claims = await client.reserve(
        ['a', 'b', 'a', 'a'].map((id) => keyOf(id)),
        LEASE_MS,
      );
      deepEqual(statuses(claims), ['claimed', 'claimed', 'duplicate', 'duplicate']);
      const again = await client.reserve([keyOf('a'), keyOf('a')], LEASE_MS);
      deepEqual(statuses(again), ['in_flight', 'duplicate']);
      await client.commit(claims, RETENTION_MS);
      deepEqual(statuses(await client.reserve([keyOf('a'), keyOf('b')], LEASE_MS)), ['duplicate', 'duplicate']);
    },
  },
  {
    title: 'DDP-1: 300 keys, every second one committed, are answered in the order of the keys',
    kills: 'chunksOutOfOrder',
    async run({ open }) {
      const client = await open();
      const keys = Array.from({ length: 300 }, (_, i) => keyOf(`id-${i}`));
      const even = await client.reserve(
        keys.filter((_, i) => i % 2 === 0),
        LEASE_MS,
      );
      await client.commit(even, RETENTION_MS);
      const claims = await client.reserve(keys, LEASE_MS);
      deepEqual(
        statuses(claims),
        keys.map((_, i) => (i % 2 === 0 ? 'duplicate' : 'claimed')),
      );
      deepEqual(
        claims.map((claim) => claim.key),
        keys,
      );
    },
  },
  {
    title: 'DDP-1: a reserve that fails after some of its keys holds none of them',
    kills: 'keepsClaimsOfFailedReserve',
    async run({ open, breakNextReserve }) {
      const client = await open();
      const keys = ['a', 'b', 'c'].map((id) => keyOf(id));
      breakNextReserve();
      await rejects(client.reserve(keys, LEASE_MS), (fault) => fault instanceof Fault && fault.code === 'unavailable');
      deepEqual(statuses(await client.reserve(keys, LEASE_MS)), ['claimed', 'claimed', 'claimed']);
    },
  },
  {
    title: 'DDP-5: an id stays a duplicate however many other ids follow it',
    kills: 'forgetsByCount',
    isLarge: true,
    async run({ open }) {
      const client = await open();
      await commitKey(client, keyOf('first'));
      for (let window = 0; window < 24; window++) {
        const keys = Array.from({ length: 256 }, (_, i) => keyOf(`${window}-${i}`));
        await client.commit(await client.reserve(keys, LEASE_MS), RETENTION_MS);
      }
      equal(await statusOf(client, keyOf('first')), 'duplicate');
    },
  },
];
