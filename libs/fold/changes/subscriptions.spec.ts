import { Fault } from '@tidemark/kernel';
import { ManualTime, SeededRandom } from '@tidemark/kernel/testing';
import { anOp } from '@tidemark/op-store/testing';
import type { ViewChange } from '@tidemark/views';
import { MemoryViews } from '@tidemark/views/testing';
import { findDocuments } from '../read/documents.ts';
import { FoldOperator } from '../operator/fold-operator.ts';
import type { FoldWorker } from '../worker/fold-worker.ts';
import { MarkSaver } from '../epochs/mark-saver.ts';
import type { Reducer } from '../reducers/reducer.ts';
import { withBuiltIn } from '../reducers/undeclared.ts';
import { Rig } from '../testing/rig.ts';
import { type ChangesJson, Subscriber, never, subscriptionsOf } from '../testing/subscriber.ts';
import { OpDigests } from './op-digests.ts';
import { ChangePages, topicDigest } from './pages.ts';
import { parsePosition, type SubscriberPosition, positionText, shownPosition } from './position.ts';
import type { Subscriptions } from './subscriptions.ts';

const S = '0.notes';

/** Notes hold the highest number that was written to them, and tags; a note without either is gone. */
const notes = (revision: number): Reducer => ({
  domain: 'note',
  revision,
  kinds: ['note', 'log'],
  reduce({ seq, op: { opId, opType, targetKind: kind, targetId: id, value, lamport, site } }) {
    const version = { rank: 0n, lamport, site, seq };
    const tag = { kind, id, field: 'tags', shape: 'set' } as const;
    const number = { kind, id, field: 'n', shape: 'register', member: '' } as const;
    const changes: Record<string, readonly ViewChange[]> = {
      number: [{ effect: 'register', ...number, value: value!, rule: 'higher', version }],
      tag: [{ effect: 'register', ...tag, member: opId, value: `"r${revision}"`, rule: 'lower', version }],
      untag: [{ effect: 'remove', ...tag, member: value!, seq }],
    };
    // Each revision names other documents: what one says of the other's is wrong.
    const also = { ...number, id: `${id}-${revision}` };
    if (opType === 'both')
      return {
        kind: 'folded',
        changes: [
          { effect: 'register', ...number, value: value!, rule: 'higher', version },
          { effect: 'register', ...also, value: value!, rule: 'higher', version },
        ],
      };
    return { kind: 'folded', changes: changes[opType]! };
  },
});

/** Refuses documents that are full. */
class FullViews extends MemoryViews {
  readonly full = new Set<string>();

  protected override assertStorable(stream: string, changes: readonly ViewChange[]): void {
    super.assertStorable(stream, changes);
    if (changes.some(({ id }) => this.full.has(id))) throw new Fault('too_large', 'the document is full');
  }
}

interface Process {
  readonly revision: number;
  readonly worker: FoldWorker;
  readonly operator: FoldOperator;
  readonly subscriptions: Subscriptions;
}

class World extends Rig {
  readonly random: SeededRandom;
  override readonly views = new FullViews(this.viewsStore);
  readonly subscribed = new ManualTime();
  processes: Process[] = [];
  #written = 0;

  constructor(seed = 1) {
    super();
    this.random = new SeededRandom(seed);
  }

  pick(below: number): number {
    return Math.floor(this.random.fraction() * below);
  }

  start(revision: number): Process {
    const reducers = withBuiltIn([notes(revision)]);
    const worker = this.worker({ reducers, feed: this.feed(), sweepMs: 1000 });
    const operator = new FoldOperator({ ...this, worker, reducers, clock: this.time });
    const subscriptions = subscriptionsOf({ ...this, reducers, time: this.subscribed });
    return { revision, worker, operator, subscriptions };
  }

  async write(opType: string, id: string, kind = 'note', value?: string): Promise<string> {
    const n = ++this.#written;
    const fields = { domain: 'note', opType, targetKind: kind, targetId: id, value: value ?? String(n) };
    await this.append(S, anOp({ ...fields, opId: `o${n}`, lamport: BigInt(n), site: 1n }));
    await this.announce(S);
    return `o${n}`;
  }

  /** What readers of the documents see, by id. */
  async shown(kind: string, prefix: string): Promise<Map<string, object>> {
    const { documents } = JSON.parse(
      (await findDocuments(this.views, S, kind, null, 1000, [], undefined, '', 'paused')).text,
    ) as {
      documents: { id: string; fields: object }[];
    };
    return new Map(documents.filter(({ id }) => id.startsWith(prefix)).map(({ id, fields }) => [id, fields]));
  }

  /** The numbers that the log gave by then: documents hold them, or higher ones. */
  assertHolds({ documents, through, topic }: Subscriber): void {
    for (const { seq, op } of this.opLog.streams.get(S)?.ops ?? []) {
      const isAsked = op.targetKind === topic.kind && op.targetId.startsWith(topic.prefix);
      if (seq > through || op.opType !== 'number' || !isAsked || this.unsure.has(op.targetId)) continue;
      const { n = 0 } = (documents.get(op.targetId) ?? {}) as { n?: number };
      if (n < Number(op.value)) throw new Error(`complete through ${through}, and ${op.targetId} lacks the op ${seq}`);
    }
  }

  /** Documents that an op was parked for. */
  readonly unsure = new Set<string>();
}

async function settle(world: World): Promise<void> {
  for (let tick = 0; tick < 60; tick++) for (const { worker } of world.processes) await worker.tick();
}

/** One thing that happens to the workers or their subscribers. */
async function step(world: World, subscribers: readonly Subscriber[]): Promise<void> {
  const { processes } = world;
  const at = world.pick(processes.length);
  const { worker, operator, revision } = processes[at]!;
  const id = `${'ab'[world.pick(2)]}${world.pick(4)}`;
  const kind = world.pick(5) === 0 ? 'log' : 'note';
  switch (world.pick(14)) {
    case 0:
    case 1:
      return void (await world.write('number', id, kind));
    case 2:
      return void (await world.write('both', id, kind));
    case 3:
      return void (await world.write('untag', id, kind, await world.write('tag', id, kind)));
    case 4:
      return void (await world.write('tag', id, kind));
    case 5:
      processes[at] = world.start(revision);
      return;
    case 6:
      if (world.pick(6) === 0) processes[at] = world.start(Math.max(...processes.map((one) => one.revision)) + 1);
      return;
    case 7:
      if (world.pick(4) === 0) await operator.rebuild(S).catch(() => undefined);
      return;
    case 8:
      world.unsure.add(id);
      return void (world.views.full.delete(id) || world.views.full.add(id));
    case 9: {
      const [parked] = await operator.parked(S, 0n, 1);
      if (parked) await operator.retry(S, parked.seq).catch(() => undefined);
      return;
    }
    case 10:
      return world.subscribed.advance(world.pick(12_000));
    case 11:
      await worker.tick();
      return;
    default: {
      const subscriber = subscribers[world.pick(subscribers.length)]!;
      await subscriber.read(processes[at]!.subscriptions, 1 + world.pick(4));
      if (subscriber.isComplete) world.assertHolds(subscriber);
    }
  }
}

test.each(Array.from({ length: 60 }, (_, seed) => seed))(
  'LIF-18, LIF-19, LIF-20: subscribers miss nothing through workers, restarts, upgrades, rebuilds and late ops (seed %i)',
  async (seed) => {
    const world = new World(seed);
    world.processes = [0, 0, 0].map((revision) => world.start(revision));
    const topics = [
      ['note', ''],
      ['note', 'a'],
      ['note', 'a1'],
      ['log', ''],
    ] as const;
    const subscribers = topics.map(([kind, prefix]) => new Subscriber({ stream: S, kind, prefix, skipsFailed: true }));
    for (let n = 0; n < 150; n++) await step(world, subscribers);

    const newest = Math.max(...world.processes.map(({ revision }) => revision));
    world.processes = [world.start(newest), world.start(newest)];
    await settle(world);
    world.subscribed.advance(20_000);
    for (const subscriber of subscribers) {
      while (await subscriber.read(world.processes[world.pick(2)]!.subscriptions, 1 + world.pick(4)));
      expect(subscriber.documents).toEqual(await world.shown(subscriber.topic.kind, subscriber.topic.prefix));
      expect(subscriber.isComplete).toBe(true);
    }
  },
);

/**
 * A log with these notes, folded by reducers of revision 0, and a subscriber that has read one page of one document.
 */
async function begun(...ids: string[]) {
  const world = new World();
  world.processes = [world.start(0)];
  for (const id of ids) await world.write('number', id);
  await settle(world);
  const subscriber = new Subscriber({ stream: S, kind: 'note', prefix: '' });
  await subscriber.read(world.processes[0]!.subscriptions, 1);
  return { world, subscriber, old: world.processes[0]!.subscriptions };
}

async function upgraded(world: World): Promise<Subscriptions> {
  world.processes = [world.start(1)];
  await settle(world);
  return world.processes[0]!.subscriptions;
}

test('LIF-20: a snapshot begins anew when the view switches to another epoch', async () => {
  const { world, subscriber } = await begun('a', 'b', 'c');
  const subscriptions = await upgraded(world);
  await subscriber.read(subscriptions, 1);
  expect([subscriber.resets, subscriber.isComplete]).toEqual([2, false]);
  while (await subscriber.read(subscriptions, 1));
  expect([subscriber.resets, [...subscriber.documents.keys()]]).toEqual([2, ['a', 'b', 'c']]);
});

test('LIF-20: a page that was read while the view switched is not sent', async () => {
  const { world, subscriber, old } = await begun('a', 'b');
  const { views } = world;
  const documents = views.documents.bind(views);
  let switched = false;
  jest.spyOn(views, 'documents').mockImplementation(async (...given) => {
    const page = await documents(...given);
    if (!switched) await upgraded(world);
    switched = true;
    return page;
  });
  await subscriber.read(old, 1);
  expect([subscriber.resets, subscriber.isComplete]).toEqual([2, false]);
});

test('LIF-18: a worker without the reducers of the view sends a snapshot in place of changes', async () => {
  const { world, subscriber, old } = await begun('a');
  await upgraded(world);
  while (await subscriber.read(old));
  await world.write('both', 'a');
  await settle(world);
  expect(await subscriber.read(old)).toBe(true);
  expect([subscriber.resets, [...subscriber.documents.keys()]]).toEqual([3, ['a', 'a-1']]);
});

test('LIF-18: an op that takes effect after the watermark has passed it is a change', async () => {
  const { world, subscriber, old } = await begun('a');
  world.views.full.add('b');
  await world.write('number', 'b');
  await settle(world);
  while (await subscriber.read(old));
  expect([...subscriber.documents.keys(), subscriber.through]).toEqual(['a', 2n]);
  world.views.full.clear();
  expect(await world.processes[0]!.operator.retry(S, 2n)).toEqual({ kind: 'folded' });
  await subscriber.read(old);
  expect([...subscriber.documents.keys(), subscriber.through, subscriber.resets]).toEqual(['a', 'b', 2n, 1]);
  expect(await subscriber.read(old)).toBe(false);
});

test('LIF-18: a page tells of what was folded before it was asked for, also when a read is running', async () => {
  const { world, subscriber, old } = await begun('a');
  while (await subscriber.read(old));
  const { views } = world;
  let release = (): void => undefined;
  const stale = await views.mark(S);
  jest.spyOn(views, 'mark').mockImplementationOnce(async () => {
    await new Promise<void>((resolve) => (release = resolve));
    return stale;
  });
  const early = old.poll(subscriber.topic, subscriber.since, 9, 0, never);
  await world.write('number', 'b');
  await settle(world);
  const late = subscriber.read(old, 9);
  release();
  expect((await early).next).toBe(subscriber.since);
  expect([await late, subscriber.documents.size]).toEqual([true, 2]);
});

test('LIF-18: ops that were removed from the log make a new snapshot', async () => {
  const { world, subscriber, old } = await begun('a');
  while (await subscriber.read(old));
  await world.write('number', 'b');
  await settle(world);
  await world.opStore.erase(S);
  await subscriber.read(world.start(0).subscriptions);
  expect([subscriber.resets, subscriber.documents.size, subscriber.isComplete]).toEqual([2, 2, true]);
});

test('LIF-19: a log that lacks ops of the documents is a fault, not a snapshot', async () => {
  const { world, old } = await begun('a', 'b');
  const copy = new World();
  await copy.write('number', 'a');
  const reducers = withBuiltIn([notes(0)]);
  const subscriptions = subscriptionsOf({ ...world, opStore: copy.opStore, reducers });
  const topic = { stream: S, kind: 'note', prefix: '' };
  await expect(subscriptions.poll(topic, null, 9, 0, never)).rejects.toMatchObject({
    code: 'unavailable',
    message: expect.stringContaining('was the log replaced?'),
  });
  expect((await old.poll(topic, null, 9, 0, never)).bytes.length).toBeGreaterThan(0);
});

test('LIF-18: a subscriber that is ahead of the log gets a new snapshot; one that is only ahead of the view waits', async () => {
  const { subscriber, old } = await begun('a', 'b');
  while (await subscriber.read(old));
  const behind = await begun('a');
  await behind.world.write('number', 'b');
  expect(await subscriber.read(behind.old)).toBe(false);
  await subscriber.read((await begun('c')).old);
  expect([...subscriber.documents.keys()]).toEqual(['c']);
});

test('LIF-18: a position of another prefix, kind, stream or log gets a new snapshot', async () => {
  const { world, subscriber, old } = await begun('a', 'b');
  while (await subscriber.read(old));
  const page = async (subscriptions: Subscriptions, other: object, since = subscriber.since) => {
    const { bytes } = await subscriptions.poll({ ...subscriber.topic, ...other }, since, 9, 0, never);
    const { reset, documents } = JSON.parse(String(bytes)) as ChangesJson;
    return [reset, ...documents.map(({ id }) => id)];
  };
  const note = { domain: 'note', opType: 'number', targetKind: 'note', value: '1' };
  await world.append('other', ...['x', 'y'].map((id) => anOp({ ...note, opId: id, targetId: id })));
  await world.announce('other');
  await settle(world);
  expect(await page(old, {})).toEqual([false]);
  expect(await page(old, { prefix: 'b' })).toEqual([true, 'b']);
  expect(await page(old, { kind: 'log' })).toEqual([true]);
  expect(await page(old, { stream: 'other' })).toEqual([true, 'x', 'y']);
  expect(await page((await begun('c', 'd')).old, {})).toEqual([true, 'c', 'd']);
  expect(await page((await begun('c', 'd', 'e')).old, {})).toEqual([true, 'c', 'd', 'e']);
  const released = `1.${shownPosition(await world.views.mark(S)).revisions}.2.0`;
  expect(await page(old, {}, released)).toEqual([true, 'a', 'b']);
});

test('LIF-18: a position stays valid when the op that it names is removed from the log', async () => {
  const { world, subscriber, old } = await begun('a');
  while (await subscriber.read(old));
  await world.opStore.erase(S);
  await world.write('number', 'b');
  await settle(world);
  await subscriber.read(world.start(0).subscriptions);
  expect([subscriber.resets, subscriber.through]).toEqual([1, 2n]);
});

test('changes and snapshots report the lamport of a deletion', async () => {
  const { world, old } = await begun('a');
  const items = { stream: S, kind: 'item', prefix: '' };
  const { next } = await world.start(0).subscriptions.poll(items, null, 9, 0, never);
  const deletion = { domain: 'todo', opType: 'delete', targetKind: 'item', targetId: 'x', lamport: 77n };
  await world.append(S, anOp({ ...deletion, opId: 'deletion' }));
  await world.write('number', 'b');
  await settle(world);
  for (const since of [next, null]) {
    const { bytes } = await old.poll(items, since, 9, 0, never);
    expect(JSON.parse(String(bytes))).toMatchObject({ reset: since === null, documents: [], deleted_lamport: 77 });
  }
  const { bytes } = await old.poll({ stream: S, kind: 'item', prefix: 'x' }, null, 9, 0, never);
  expect(JSON.parse(String(bytes))).toMatchObject({ documents: [], deleted_lamport: 77 });
});

describe('a subscriber that is told "complete" lacks nothing', () => {
  type Begun = Awaited<ReturnType<typeof begun>>;
  afterEach(() => jest.restoreAllMocks());

  /** A worker that takes this part of a cursor from the view as it is now. */
  const ignoring = (part: keyof SubscriberPosition, isInSnapshot: boolean) => (world: World) => {
    const { read } = ChangePages.prototype;
    jest.spyOn(ChangePages.prototype, 'read').mockImplementation(async function (
      this: ChangePages,
      topic,
      since,
      bounds,
    ) {
      const given = parsePosition(since!, topicDigest(topic))!;
      const position = { ...given.position, [part]: shownPosition(await world.views.mark(S))[part] };
      const op = await new OpDigests(world.opStore).at(S, position.through);
      const isWrong = (given.position.after !== null) === isInSnapshot;
      return read.call(this, topic, isWrong ? positionText({ ...given, position, op }) : since, bounds);
    });
  };

  /** Document `a` lacks a parked op, the subscriber reads so many documents, and then the op takes effect. */
  const parkedUntil =
    (cure: (operator: FoldOperator) => Promise<unknown>, documents: number) =>
    async ({ world, subscriber }: Begun, breakRule: () => void) => {
      world.views.full.add('a');
      await world.write('number', 'a');
      await settle(world);
      subscriber.since = null;
      await subscriber.read(world.start(0).subscriptions, documents);
      world.views.full.clear();
      breakRule();
      await cure(world.processes[0]!.operator);
    };

  const rules: Record<
    string,
    readonly [(world: World) => void, (begun: Begun, breakRule: () => void) => Promise<unknown>]
  > = {
    'sends a snapshot with the watermark of its last page': [
      ignoring('through', true),
      ({ world }, breakRule) => world.write('number', 'a').then(breakRule),
    ],
    'has no epoch in its cursors': [ignoring('epoch', false), parkedUntil((operator) => operator.rebuild(S), 9)],
    'goes on with a snapshot across a switch': [
      ignoring('epoch', true),
      parkedUntil((operator) => operator.rebuild(S), 1),
    ],
    'does not count late ops': [
      () => jest.spyOn(MarkSaver.prototype, 'noteLate').mockResolvedValue(),
      parkedUntil((operator) => operator.retry(S, 3n), 9),
    ],
    'names changes with other reducers': [
      () => jest.spyOn(ChangePages.prototype, 'mayName').mockReturnValue(true),
      async ({ world, subscriber }, breakRule) => {
        await subscriber.read(await upgraded(world));
        await world.write('both', 'a').then(breakRule);
      },
    ],
  };

  test.each(Object.entries(rules))('LIF-19, LIF-20: a worker that %s is caught', async (_, [wrong, happen]) => {
    const check = async (isWrong: boolean) => {
      const { world, subscriber, old } = await begun('a', 'b');
      await happen({ world, subscriber, old }, () => void (isWrong && wrong(world)));
      await settle(world);
      for (const subscriptions of [old, world.processes[0]!.subscriptions])
        while (await subscriber.read(subscriptions));
      expect(subscriber.isComplete).toBe(true);
      expect(subscriber.documents).toEqual(await world.shown('note', ''));
    };
    await check(false);
    await expect(check(true)).rejects.toThrow('toEqual');
  });
});

describe('waiting subscribers', () => {
  const quiet = { stream: S, kind: 'log', prefix: '' };
  const busy = { stream: S, kind: 'note', prefix: '' };

  /** A worker and its subscribers in manual time. */
  async function waitingWorld(readersMax = 5000) {
    const world = new World();
    const time = new ManualTime();
    const reducers = withBuiltIn([notes(0)]);
    const worker = world.worker({ reducers, clock: time, sleeper: time });
    const counts = { waiting: 0 };
    const metrics = { waiting: (readers: number) => void (counts.waiting = readers), delivered() {}, dropped() {} };
    const stop = new AbortController();
    const options = { readersMax, metrics, stopping: stop.signal, follow: worker.follow.bind(worker) };
    const subscriptions = subscriptionsOf({ ...world, reducers, time }, options);
    const turn = async () => {
      for (let n = 0; n < 5; n++) await worker.tick();
      for (let n = 0; n < 200; n++) await undefined;
    };
    const pass = async (ms: number) => {
      time.advance(ms);
      for (let n = 0; n < 500; n++) await undefined;
    };
    return { world, worker, subscriptions, time, counts, stop, turn, pass, reducers };
  }

  test('LIF-21: 2,000 subscribers of one topic cost the reads of one, and share the bytes', async () => {
    const { world, subscriptions, turn, counts, pass } = await waitingWorld();
    await world.write('number', 'a');
    await turn();
    const first = await subscriptions.poll(busy, null, 9, 0, never);
    const polls = Array.from({ length: 2000 }, () => subscriptions.poll(busy, first.next, 9, 50_000, never));
    await pass(0);
    expect(counts.waiting).toBe(2000);
    const reads = [jest.spyOn(world.views, 'document'), jest.spyOn(world.opStore, 'readAhead')];
    await world.write('number', 'b');
    await turn();
    await pass(100);
    const pages = await Promise.all(polls);
    expect(new Set(pages.map(({ bytes }) => bytes)).size).toBe(1);
    expect(JSON.parse(String(pages[0]!.bytes)).documents).toHaveLength(1);
    expect(reads.map(({ mock }) => mock.calls.length)).toEqual([1, 1]);
    expect(counts.waiting).toBe(0);
  });

  test('LIF-21: a subscriber is woken by writes to its own documents, and gets nothing else until its wait ends', async () => {
    const { world, subscriptions, turn, pass } = await waitingWorld();
    await world.write('number', 'a', 'log');
    await turn();
    const { next } = await subscriptions.poll(quiet, null, 9, 0, never);
    let page: { next: string | null; bytes: Buffer } | undefined;
    void subscriptions.poll(quiet, next, 9, 20_000, never).then((one) => (page = one));
    await pass(100);
    for (let n = 0; n < 20; n++) {
      await world.write('number', 'a');
      await turn();
      await pass(100);
    }
    expect(page).toBeUndefined();
    await pass(20_000);
    expect(JSON.parse(String(page?.bytes))).toMatchObject({ documents: [], complete: true, folded_through: 21 });
  });

  test('LIF-18: what another worker folds arrives with the next look at the watermark', async () => {
    const { world, subscriptions, reducers, pass } = await waitingWorld();
    const { next } = await subscriptions.poll(busy, null, 9, 0, never);
    const polled = subscriptions.poll(busy, next, 9, 20_000, never);
    await pass(0);
    const other = world.worker({ reducers });
    await world.write('number', 'a');
    for (let n = 0; n < 5; n++) await other.tick();
    await pass(100);
    expect(JSON.parse(String((await polled).bytes))).toMatchObject({ reset: true, documents: [{ id: 'a' }] });
  });

  test('OPS-4: subscribers are bounded, and without any the watermark is not read', async () => {
    const { world, subscriptions, counts, pass } = await waitingWorld(1);
    const { next } = await subscriptions.poll(busy, null, 9, 0, never);
    const gone = new AbortController();
    const polled = subscriptions.poll(busy, next, 9, 20_000, gone.signal);
    await pass(0);
    await expect(subscriptions.poll(busy, next, 9, 1, never)).rejects.toMatchObject({ code: 'overloaded' });
    gone.abort();
    expect((await polled).next).toBe(next);
    expect(counts.waiting).toBe(0);
    await pass(100);
    const reads = jest.spyOn(world.views, 'mark');
    for (let n = 0; n < 10; n++) await pass(100);
    expect(reads).not.toHaveBeenCalled();
  });

  test('OPS-3: all waits end when the worker stops', async () => {
    const { subscriptions, stop, time, pass } = await waitingWorld();
    const { next } = await subscriptions.poll(busy, null, 9, 0, never);
    const polled = subscriptions.poll(busy, next, 9, 20_000, never);
    await pass(0);
    stop.abort();
    expect((await polled).next).toBe(next);
    expect(time.sleepers).toBe(0);
  });
});
