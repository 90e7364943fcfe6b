import { deepEqual, equal } from 'node:assert/strict';
import type { ConformanceCase } from '@tidemark/kernel/testing';
import type { PrefixRegistry, PresenceBoard, PresentMachines, Registration } from '../../port.ts';
import type { PrefixRegistryHarness, PresenceBoardHarness } from './harness.ts';

const REGISTERED: Registration = { outcome: 'registered' };

/** What a prefix registry promises. */
export const prefixRegistryConformance: readonly ConformanceCase<PrefixRegistryHarness>[] = [
  {
    title: 'RLY-15: a free prefix is registered as asked',
    async run({ open }) {
      deepEqual(await (await open()).register('s', 'aaaa', 'uuid-A'), REGISTERED);
    },
  },
  {
    title: 'RLY-15: a replica that asks for a taken prefix gets the first free one of its own candidates',
    kills: 'starts-at-the-second-candidate',
    async run({ open }) {
      const registry = await open();
      await registry.register('s', 'aaaa', 'uuid-A');
      deepEqual(await registry.register('s', 'aaaa', 'uuid-B'), reassigned('d7rm'));
      deepEqual(await registry.register('s', 'aaaa', 'uuid-C'), reassigned('amxn'));
    },
  },
  {
    title: 'RLY-15: a candidate that is taken itself is passed over',
    kills: 'tries-one-candidate',
    async run({ open }) {
      const registry = await open();
      await registry.register('s', 'aaaa', 'uuid-A');
      await registry.register('s', 'd7rm', 'uuid-X');
      await registry.register('s', 'w299', 'uuid-Y');
      deepEqual(await registry.register('s', 'aaaa', 'uuid-B'), reassigned('fgpb'));
    },
  },
  {
    title: 'RLY-15: a replica gets the same answer for ever',
    kills: 'claims-again-on-a-repeat',
    async run({ open }) {
      const registry = await open();
      await registry.register('s', 'aaaa', 'uuid-A');
      const first = await registry.register('s', 'aaaa', 'uuid-B');
      deepEqual(await registry.register('s', 'aaaa', 'uuid-A'), REGISTERED);
      deepEqual(await registry.register('s', 'aaaa', 'uuid-B'), first);
    },
  },
  {
    title: 'RLY-15: a replica that owns a prefix gets that one, even when it asks for a free one',
    kills: 'gives-a-second-prefix',
    async run({ open }) {
      const registry = await open();
      await registry.register('s', 'aaaa', 'uuid-A');
      deepEqual(await registry.register('s', 'bbbb', 'uuid-A'), reassigned('aaaa'));
    },
  },
  {
    title: 'RLY-15: streams know nothing of each other’s claims',
    kills: 'holds-one-space-for-all-streams',
    async run({ open }) {
      const registry = await open();
      await registry.register('s', 'aaaa', 'uuid-A');
      deepEqual(await registry.register('t', 'aaaa', 'uuid-B'), REGISTERED);
    },
  },
  {
    title: 'RLY-15: prefixes and uuids are opaque: empty, key-shaped, emoji, 4096 characters, other case',
    kills: 'cuts-a-long-uuid',
    async run({ open }) {
      const registry = await open();
      const odd = [
        '',
        'prefix#aaaa',
        'uuid#uuid-A',
        'λ🔑',
        'x'.repeat(4095) + '1',
        'x'.repeat(4095) + '2',
        'AAAA',
        'aaaa',
      ];
      for (const text of odd) deepEqual(await registry.register('s', text, text), REGISTERED, `uuid ${text}`);
    },
  },
  {
    title: 'RLY-15: of 8 replicas that ask for one prefix at once exactly one keeps it, and all 8 differ',
    kills: 'looks-before-it-claims',
    async run({ open }) {
      const registrations = await race(open, (registry, i) => registry.register('s', 'aaaa', `uuid-${i}`));
      equal(registrations.filter(({ outcome }) => outcome === 'registered').length, 1);
      equal(new Set(registrations.map(prefixOf)).size, 8);
    },
  },
  {
    title: 'RLY-15: one replica that asks 8 times at once is registered 8 times',
    kills: 'loses-against-itself',
    async run({ open }) {
      const registrations = await race(open, (registry) => registry.register('s', 'aaaa', 'uuid-A'));
      deepEqual(registrations, Array(8).fill(REGISTERED));
    },
  },
  {
    title: 'RLY-18: a handle that opens later knows the claims made before',
    kills: 'forgets-on-open',
    async run({ open }) {
      await (await open()).register('s', 'aaaa', 'uuid-A');
      equal((await (await open()).register('s', 'aaaa', 'uuid-B')).outcome, 'reassigned');
    },
  },
];

function reassigned(newPrefix: string): Registration {
  return { outcome: 'reassigned', newPrefix };
}

function prefixOf(registration: Registration): string {
  return registration.outcome === 'registered' ? 'aaaa' : registration.newPrefix;
}

/** The call on 8 handles at once. */
async function race(
  open: PrefixRegistryHarness['open'],
  call: (registry: PrefixRegistry, i: number) => Promise<Registration>,
): Promise<Registration[]> {
  const registries: PrefixRegistry[] = [];
  for (let i = 0; i < 8; i++) registries.push(await open());
  return Promise.all(registries.map(call));
}

/** What a presence board promises. */
export const presenceBoardConformance: readonly ConformanceCase<PresenceBoardHarness>[] = [
  {
    title: 'RLY-15: the most recent machine comes first, equal times by the bytes of the id',
    kills: 'sorts-ids-without-case',
    async run({ open }) {
      const board = await open();
      await threeMachines(board);
      deepEqual(idsOf(await board.machines('s', 0n, 100)), ['Mb', 'ma', 'z9']);
    },
  },
  {
    title: 'RLY-15: a row comes back as announced, with the time of the relay',
    kills: 'cuts-a-long-name',
    async run({ open }) {
      const board = await open();
      const hello = { machineId: '!'.repeat(64), name: 'é'.repeat(64), intervalSecs: 3600n };
      await board.announce('s', hello, 1_790_000_000n, 0n);
      deepEqual((await board.machines('s', 0n, 1)).machines, [{ ...hello, lastSeenSecs: 1_790_000_000n }]);
    },
  },
  {
    title: 'RLY-15: a longer list is cut at the limit and marked as truncated',
    kills: 'never-marks-truncated',
    async run({ open }) {
      const board = await open();
      await threeMachines(board);
      const page = await board.machines('s', 0n, 2);
      deepEqual(idsOf(page).sort(), ['Mb', 'ma']);
      equal(page.truncated, true);
    },
  },
  {
    title: 'RLY-15: exactly as many as the limit is not truncated',
    kills: 'marks-truncated-at-the-limit',
    async run({ open }) {
      const board = await open();
      await threeMachines(board);
      equal((await board.machines('s', 0n, 3)).truncated, false);
    },
  },
  {
    title: 'RLY-15: only machines seen since the given second are listed, that second included',
    kills: 'leaves-out-the-first-second',
    async run({ open }) {
      const board = await open();
      await threeMachines(board);
      deepEqual(idsOf(await board.machines('s', 51n, 100)).sort(), ['Mb', 'ma']);
      deepEqual(idsOf(await board.machines('s', 50n, 100)).sort(), ['Mb', 'ma', 'z9']);
      deepEqual(await board.machines('s', 101n, 100), { machines: [], truncated: false });
    },
  },
  {
    title: 'RLY-15: a machine has one row, overwritten by each announcement',
    kills: 'keeps-the-first-name',
    async run({ open }) {
      const board = await open();
      await threeMachines(board);
      await board.announce('s', { machineId: 'z9', name: 'renamed', intervalSecs: 600n }, 400n, 0n);
      const { machines } = await board.machines('s', 0n, 100);
      deepEqual(machines[0], { machineId: 'z9', name: 'renamed', intervalSecs: 600n, lastSeenSecs: 400n });
      equal(machines.length, 3);
    },
  },
  {
    title: 'RLY-15: an announcement counts also when the clock has stepped back',
    kills: 'keeps-the-later-time',
    async run({ open }) {
      const board = await open();
      await hello(board, 's', 'm', 400n);
      await hello(board, 's', 'm', 300n);
      equal((await board.machines('s', 0n, 1)).machines[0]?.lastSeenSecs, 300n);
    },
  },
  {
    title: 'RLY-15: an announcement forgets the rows seen before the given second, and keeps those of that second',
    kills: 'never-forgets',
    async run({ open }) {
      const board = await open();
      await threeMachines(board);
      await hello(board, 's', 'new', 500n, 100n);
      deepEqual(idsOf(await board.machines('s', 0n, 100)).sort(), ['Mb', 'ma', 'new']);
    },
  },
  {
    title: 'RLY-15: an announcement forgets nothing of other streams',
    kills: 'forgets-in-every-stream',
    async run({ open }) {
      const board = await open();
      await hello(board, 'other', 'old', 50n);
      await hello(board, 's', 'new', 500n, 400n);
      deepEqual(idsOf(await board.machines('other', 0n, 100)), ['old']);
    },
  },
  {
    title: 'RLY-15: a stream lists its own machines, and an unknown stream none',
    kills: 'shows-another-board-for-an-unknown-stream',
    async run({ open }) {
      const board = await open();
      await hello(board, 's', 'm', 100n);
      deepEqual(await board.machines('unknown', 0n, 100), { machines: [], truncated: false });
    },
  },
  {
    title: 'ERA-1: clearing a stream deletes its machines, and no others',
    kills: 'never-clears',
    async run({ open }) {
      const board = await open();
      for (const stream of ['s', 'other']) await hello(board, stream, stream, 100n);
      await hello(board, 's', 'second', 100n);
      await board.clear('s');
      await board.clear('unknown');
      await hello(board, 's', 'new', 100n);
      deepEqual(idsOf(await board.machines('s', 0n, 100)), ['new']);
      deepEqual(idsOf(await board.machines('other', 0n, 100)), ['other']);
    },
  },
  {
    title: 'RLY-18: machines announced through any handle are listed by every handle, also by one that opens later',
    kills: 'forgets-on-open',
    async run({ open }) {
      const early = [await open(), await open()];
      await Promise.all(early.map((board, i) => hello(board, 's', `m${i}`, BigInt(100 - i))));
      for (const board of [...early, await open()]) deepEqual(idsOf(await board.machines('s', 0n, 100)), ['m0', 'm1']);
    },
  },
];

function idsOf({ machines }: PresentMachines): string[] {
  return machines.map(({ machineId }) => machineId);
}

async function hello(
  board: PresenceBoard,
  stream: string,
  machineId: string,
  nowSecs: bigint,
  forgetBeforeSecs = 0n,
): Promise<void> {
  await board.announce(
    stream,
    { machineId, name: `name of ${machineId}`, intervalSecs: 20n },
    nowSecs,
    forgetBeforeSecs,
  );
}

async function threeMachines(board: PresenceBoard): Promise<void> {
  await hello(board, 's', 'ma', 100n);
  await hello(board, 's', 'Mb', 100n);
  await hello(board, 's', 'z9', 50n);
}
