import { setImmediate } from 'node:timers/promises';
import { Fault } from '@tidemark/kernel';
import { ManualTime } from '@tidemark/kernel/testing';
import { ACCOUNT, type Deployed, ProjectionRig, STREAM } from '../testing/projections.ts';
import { waitForOp } from './mark-watch.ts';

const MODULE = { projections: [ACCOUNT] };
const VOID = [{ where: '{"add":"2"}', arrivedFrom: null, arrivedTo: '2099-01-01T00:00:00.000Z' }];

/** Makes each read at once, but keeps its response until the test delivers it. */
class Network {
  #held: { readonly name: string; readonly deliver: () => void }[] = [];

  before<Store extends object>(store: Store): Store {
    return new Proxy(store, {
      get: (_, name) => {
        const member: unknown = Reflect.get(store, name);
        if (typeof member !== 'function') return member;
        return async (...args: unknown[]) => {
          const [result] = await Promise.allSettled([member.apply(store, args)]);
          await new Promise<void>((deliver) => this.#held.push({ name: String(name), deliver }));
          if (result.status === 'rejected') throw result.reason;
          return result.value;
        };
      },
    });
  }

  /** Delivers the responses of all reads that have begun, and returns their names. */
  async roundTrip(): Promise<string[]> {
    await setImmediate();
    const held = this.#held.splice(0);
    for (const { deliver } of held) deliver();
    return held.map(({ name }) => name).sort();
  }

  async finish(): Promise<string[][]> {
    const trips: string[][] = [];
    for (let trip = await this.roundTrip(); trip.length > 0; trip = await this.roundTrip()) trips.push(trip);
    return trips;
  }
}

/** One worker has folded the state `12`. Another one only serves reads, over the network. */
async function setUp() {
  const rig = new ProjectionRig();
  const folder = rig.deploy(MODULE);
  await rig.post('a1 a2');
  await folder.rest();
  const network = new Network();
  const time = new ManualTime();
  const stores = { views: network.before(rig.views), opStore: network.before(rig.opStore) };
  const reader = rig.deploy(MODULE, 'a', { ...stores, clock: time, sleeper: time });
  return { rig, folder, network, reader, time, ...stores };
}

const LAYOUT_AND_MARK = ['mark', 'seqOf'];

test('32 concurrent reads of a state take three round trips, and share all but the state', async () => {
  const { network, reader } = await setUp();
  const reads = Array.from({ length: 32 }, () => reader.read('account', 'a'));
  expect(await network.finish()).toEqual([LAYOUT_AND_MARK, Array(32).fill('document'), ['mark']]);
  expect(await Promise.all(reads)).toEqual(Array(32).fill('12'));
});

test('FLD-8: a reader who waits for its op has the state four round trips after the save', async () => {
  const { rig, folder, network, reader, time, opStore } = await setUp();
  const { worker } = reader;
  const options = { opStore, clock: time, waitFor: worker.waitFor.bind(worker) };
  const streamsOf = () => worker.partitions.layouts.streamsOf(STREAM);
  const state = (async () => {
    const { mark } = await waitForOp({ ...options, streamsOf }, STREAM, 'e3@3', 30_000);
    await worker.notices.gate.waitForStates(STREAM, 'account', 30_000, new AbortController().signal, 'none', mark);
    return reader.read('account', 'a');
  })();
  await network.finish();
  await rig.post('a3');
  await folder.rest();
  time.advance(100);
  expect(await network.roundTrip()).toEqual(['mark']);
  expect(await network.finish()).toEqual([['seqOf'], LAYOUT_AND_MARK, ['document'], ['mark']]);
  expect(await state).toBe('123');
});

type Change = (rig: ProjectionRig, folder: Deployed) => Promise<unknown>;
const CHANGES: [string, Change, unknown][] = [
  ['a write', (rig) => rig.post('a3'), { body: '123', through: 3, warning: null }],
  ['a failure', (rig) => rig.post('a!'), expect.stringMatching(/^conflict: the key "a" .* lacks the event/)],
  [
    'an erasure',
    async (rig, { operator }) => {
      await rig.opStore.erase(STREAM);
      await operator.erase(STREAM, 2n);
      await rig.post('a7');
    },
    { body: '7', through: 3, warning: null },
  ],
  [
    'a switch of epochs',
    async (rig, { operator }) => {
      await operator.rebuild(STREAM);
      await rig.post('a3');
    },
    { body: '123', through: 3, warning: null },
  ],
];

describe.each([0, 1, 2])('FLD-1: while an earlier read is in its round trip %i', (trips) => {
  test.each(CHANGES)('a read that begins after %s sees it', async (_, change, expected) => {
    const { rig, folder, network, reader } = await setUp();
    const earlier = reader.inspect('account', 'a');
    for (let trip = 0; trip < trips; trip++) await network.roundTrip();
    await setImmediate();
    await change(rig, folder);
    await folder.rest();
    const later = reader.inspect('account', 'a');
    await network.finish();
    expect(await later).toEqual(expected);
    await earlier;
  });
});

test('PRJ-2: readers who share a mark each keep their own tolerance', async () => {
  const { rig, network, reader } = await setUp();
  rig.setFile(STREAM, { revision: 2, void: VOID });
  const reads = (['outdated', 'none', 'paused'] as const).map((tolerance) => reader.inspect('account', 'a', tolerance));
  expect((await network.finish())[0]).toEqual(LAYOUT_AND_MARK);
  const outdated = { body: '12', through: 2, warning: expect.stringContaining('do not follow the "void" list') };
  expect(await Promise.all(reads)).toEqual([outdated, expect.stringMatching(/^deadline: /), outdated]);
});

test('PRJ-2: a reader whose mark has outdated states waits for their rebuild', async () => {
  const { rig, folder } = await setUp();
  const seen = await rig.views.mark(STREAM);
  rig.setFile(STREAM, { revision: 2, void: VOID });
  jest.spyOn(rig.time, 'sleep').mockImplementationOnce(() => folder.rest());
  await folder.worker.notices.gate.waitForStates(STREAM, 'account', 25_000, new AbortController().signal, 'none', seen);
  expect((await rig.views.mark(STREAM))!.epoch).toBe(2);
});

test('a fault fails the readers who share the read, and no later one', async () => {
  const { rig, network, reader } = await setUp();
  jest.spyOn(rig.views, 'mark').mockRejectedValueOnce(new Fault('unavailable', 'down'));
  const reads = [reader.read('account', 'a'), reader.read('account', 'a')];
  await setImmediate();
  reads.push(reader.read('account', 'a'));
  await network.finish();
  expect(await Promise.all(reads)).toEqual(['unavailable: down', 'unavailable: down', '12']);
});
