import {
  announceErasure,
  announceIdReset,
  erasuresOf,
  placementOf,
  recordPlacement,
  idResetsOf,
} from '@tidemark/broker';
import { MemoryBroker, MemoryQueues } from '@tidemark/broker/testing';
import type { IdTransfer, KnownId } from '@tidemark/dedupe';
import { ManualTime } from '@tidemark/kernel/testing';
import { idempotencyKey, occurrenceKey, type Op } from '@tidemark/wire';
import { moveIds } from './move-ids.ts';

const topic = { tenant: '0', table: 'stock' };
const time = new ManualTime();
const newBroker = () => new MemoryBroker({ clock: time, sleeper: time }, new MemoryQueues(time));
const known = (id: string, erasures = 0n, occurrence = 0): KnownId => ({
  key: { ...topic, id, erasures },
  occurrence,
  endsMs: 9,
});

const splitTables = async function* () {
  yield topic;
};

function listed(ids: (KnownId | null)[]): IdTransfer {
  return {
    kind: 'listed',
    async *list() {
      yield ids;
    },
    remember: async (more) => void ids.push(...more),
  };
}

test('MOV-3: ids get the erasures of the new broker, those of restores stay apart, and erased ones stay behind', async () => {
  const [from, to, moved] = [newBroker(), newBroker(), [] as KnownId[]];
  for (let erasures = 0; erasures < 2; erasures++) await announceErasure(from, topic);
  for (const base of [1000n, 2000n]) await announceIdReset(from, { base, atMs: Number(base) });
  const old = await erasuresOf(from, topic);
  const ids = listed([known('erased', old - 1n), known('first', old), known('now', old + 2000n, 7), null]);
  const events = async function* () {};
  const counts = await moveIds({
    source: { ids, broker: from },
    target: { ids: listed(moved), broker: to },
    events,
    splitTables,
  });
  const term = await erasuresOf(to, topic);
  expect([counts, term === 0n || term === old]).toEqual([{ ids: 2, unnamed: 1 }, false]);
  expect(moved).toEqual([known('first', term), known('now', term + 2000n, 7)]);
  expect(await idResetsOf(to)).toEqual(await idResetsOf(from));
});

test('PAR-9, MOV-3: the placement of a table comes along, also if all its ids have expired', async () => {
  const [from, to, events] = [newBroker(), newBroker(), async function* () {}];
  await recordPlacement(from, topic, { partitions: 4, partition_key: 'order' });
  await moveIds({
    source: { ids: listed([]), broker: from },
    target: { ids: listed([]), broker: to },
    events,
    splitTables,
  });
  expect(await placementOf(to, topic)).toEqual({ partitions: 4, partition_key: 'order' });
});

test('MOV-3: ids that are stored as hashes are found by their ops, once each, and the others are counted', async () => {
  const stored = [known('named'), known('12', 0n, 7), known('deleted'), known('["e1"]'), known('["o","e2"]')];
  const ids: IdTransfer = {
    kind: 'hashed',
    count: async () => stored.length,
    find: async (keys) => keys.map(({ id }) => stored.find(({ key }) => key.id === id) ?? null),
    remember: async () => {},
  };
  const opOf = (id: string, occurrence: number, targetId: string, value: string) =>
    ({ domain: 'event', opId: occurrenceKey(idempotencyKey('0', 'stock', id), occurrence), targetId, value }) as Op;
  const events = async function* () {
    yield { topic, ops: [opOf('12', 3, 'salt', '{"id":12}'), opOf('named', 0, 'named', '{}')] };
    yield { topic, ops: [opOf('12', 7, 'salt', '{"of":[{"id":12}],"see":"named"}')] };
    // With a partition key, the known id lacks the key, unless 0.14.0 has stored it.
    yield { topic, ops: ['["o","e1"]', '["o","e2"]'].map((id) => opOf(id, 0, id, '{}')) };
  };
  const [broker, moved] = [newBroker(), [] as KnownId[]];
  const counts = await moveIds({
    source: { ids, broker },
    target: { ids: listed(moved), broker },
    events,
    splitTables,
  });
  expect([counts, moved]).toEqual([{ ids: 4, unnamed: 1 }, stored.toSpliced(2, 1)]);
});
