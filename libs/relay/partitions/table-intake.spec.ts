import { type Delivery, statsByTenant } from '@tidemark/broker';
import { MemoryBroker, passManualTime } from '@tidemark/broker/testing';
import { Fault } from '@tidemark/kernel';
import { ManualTime, SeededRandom } from '@tidemark/kernel/testing';
import { MemoryConsumerStore, MemoryOpStore, readAll, someOps, writeLayout } from '@tidemark/op-store/testing';
import { encodeEvent, encodeMarker, idempotencyKey, layoutName, partitionNames, partitionOfKey } from '@tidemark/wire';
import { DeadLetterService } from '../dead-letters.ts';
import { Intake } from '../intake.ts';
import { routedLog, routerOf } from '../testing/router.ts';
import { TableIntake } from './table-intake.ts';

const TABLE = '0.calls';
const keyOf = (id: string): string => idempotencyKey('0', 'calls', id);
const homeOf = (id: string, partitions = 2): string => partitionOfKey(TABLE, keyOf(id), partitions);

class World {
  readonly time = new ManualTime();
  readonly broker = new MemoryBroker({ clock: this.time, sleeper: this.time, duplicateWindowMs: 1 });
  readonly log = new MemoryOpStore();
  readonly consumers = new MemoryConsumerStore();
  readonly routed = routedLog(this.log);
  readonly router = routerOf(this.log, { opStore: this.routed, consumers: this.consumers, clock: this.time });
  readonly letters = new DeadLetterService(this.broker, this.log, this.router);
  readonly stop = new AbortController();

  start(owner = 'relay', signal = this.stop.signal): Intake {
    const { time, broker, router } = this;
    const metrics = { appended() {}, repeated() {}, parked() {} };
    const parts = { clock: time, sleeper: time, random: new SeededRandom(1), log: { warn() {} }, metrics };
    const intake = new Intake({ ...parts, broker, router, opStore: this.log, owner });
    void intake.run(signal);
    return intake;
  }

  /** Publishes as an ingest whose file has this number. */
  async post(id: string, partitions: number, table = 'calls', entity: string | null = null): Promise<void> {
    const receivedTimestamp = new Date(this.time.now()).toISOString();
    const event = { table, receivedTimestamp, id, entity, data: '{}' };
    const body = encodeEvent(event, partitions === 0 ? 'table_name' : 'table');
    const tenant = partitions === 0 ? '0' : homeOf(id, partitions);
    await this.broker.publish({ queueName: tenant, table }, body, { idempotencyKey: keyOf(id) });
  }

  pass(ms = 3000): Promise<void> {
    return passManualTime(this.time, ms);
  }

  async streamsWith(id: string): Promise<string[]> {
    const found: string[] = [];
    for (const { stream } of await this.log.streams(null, 100))
      for (const { op } of await readAll(this.log, stream, 100)) if (op.targetId === id) found.push(stream);
    return found;
  }
}

let world: World;

beforeEach(async () => {
  world = new World();
  for (const queue of ['0', '0-other', ...partitionNames(TABLE, 2), ...partitionNames(TABLE, 3)])
    await world.broker.openQueue(queue, 1n << 20n);
});
afterEach(() => world.stop.abort());

test('the partition of a key never changes', () => {
  expect(partitionOfKey(TABLE, 'ffffffff00', 7)).toBe('0.calls~4of7');
  expect(partitionOfKey(TABLE, '00000010ff', 16)).toBe('0.calls~1of16');
});

test('PAR-1: the events before the marker stay in the old stream, and their repeats are dropped until it is erased', async () => {
  await world.post('old', 0);
  await world.broker.publish({ queueName: '0', table: 'calls' }, encodeMarker(2));
  await world.post('behind', 0);
  for (const id of ['old', 'behind']) await world.post(id, 2);
  world.start();
  await world.pass();
  expect([await world.streamsWith('old'), await world.streamsWith('behind')]).toEqual([[TABLE], [homeOf('behind')]]);
  expect(world.router.warnings()).toEqual([]);
  await world.log.erase(TABLE);
  await world.post('old', 2);
  await world.pass();
  expect(await world.streamsWith('old')).toEqual([homeOf('old')]);
});

test("PAR-3, PAR-5: new events wait for the table's backlog and count as pending, while other tables continue", async () => {
  const append = world.log.append.bind(world.log);
  const busy = jest.spyOn(world.log, 'append').mockImplementation(async (stream, ops) => {
    if (stream === TABLE) throw new Fault('unavailable', 'throttled');
    return append(stream, ops);
  });
  await world.post('old', 0);
  await world.post('new', 2);
  const intake = world.start();
  await world.pass();
  await world.post('other', 0, 'rides');
  await world.pass();
  expect([await world.streamsWith('new'), await world.streamsWith('other')]).toEqual([[], ['0.rides']]);
  // The third is the marker.
  expect(await intake.queued('0')).toEqual({ pending: 3n, oldestMs: 6000 });
  expect(await intake.queued('0-other')).toEqual({ pending: 0n, oldestMs: 0 });
  busy.mockRestore();
  await world.pass(10_000);
  expect([await world.streamsWith('new'), (await intake.queued('0')).pending]).toEqual([[homeOf('new')], 0n]);
});

test.each([0, 3])('PAR-2: a file with the number %d changes no stream, and is warned of', async (partitions) => {
  await writeLayout(world.log, TABLE, 2);
  await world.router.layoutOf(TABLE);
  world.time.advance(121_000);
  await world.post('a', partitions);
  world.start();
  await world.pass();
  expect(await world.streamsWith('a')).toEqual([homeOf('a')]);
  expect(world.router.warnings()).toEqual([expect.stringContaining('write "partitions": 2 into its file')]);
  expect(world.router.warnings()[0]!.includes('unless that has "ordered"')).toBe(partitions === 0);
  world.time.advance(60_000);
  expect(world.router.warnings()).toEqual([]);
});

test('an event with an entity in a split table is warned of at once', async () => {
  await writeLayout(world.log, TABLE, 2);
  await world.post('a', 0, 'calls', 'order-1');
  world.start();
  await world.pass();
  expect(world.router.warnings()).toEqual([expect.stringMatching(/has "entity".*split for good.*a new name/)]);
});

test.each(['0.calls~2of2', '0.calls~layout'])("a split waits while a user's stream is named %s", async (stream) => {
  await world.log.append(stream, someOps(1));
  await world.broker.publish({ queueName: '0', table: 'calls' }, encodeMarker(2));
  await world.post('a', 2);
  world.start();
  await world.pass();
  expect([await world.router.layoutOf(TABLE), await world.log.head(stream)]).toEqual([null, 1n]);
  expect(world.router.warnings()).toEqual([expect.stringContaining('a stream already has a name')]);
  await world.log.erase(stream);
  await world.pass(16_000);
  expect([await world.streamsWith('a'), world.router.warnings()]).toEqual([[homeOf('a')], []]);
});

test('a restored log is not split before it is recovered', async () => {
  jest.spyOn(world.routed, 'awaitsRecovery').mockResolvedValue(true);
  await world.post('a', 2);
  world.start();
  await world.pass();
  expect(await world.streamsWith('a')).toEqual([]);
  expect(world.router.warnings()).toEqual([expect.stringContaining('tidemark log recover')]);
});

test('PAR-7: a split copies each consumer at 0, and gives each copy of a webhook its own generation', async () => {
  const webhook = { generation: 'g', sending: 9n, parked: [], failure: null };
  const row = { stream: TABLE, name: 'w', version: 'v', owner: 'me', cursor: 7n, movedAtMs: 0, lease: null, webhook };
  await world.consumers.save(row, null);
  await world.router.split(TABLE, 2);
  const copies = await Promise.all(partitionNames(TABLE, 2).map((stream) => world.consumers.get(stream, 'w')));
  for (const copy of copies) expect(copy).toMatchObject({ owner: 'me', cursor: 0n, webhook: { sending: null } });
  expect(new Set([row, ...copies].map((one) => one?.webhook?.generation)).size).toBe(3);
});

test("PAR-1: a tenant's dead letters are those of all its queues, and are replayed by the layout", async () => {
  await world.post('old', 0);
  world.start();
  await world.pass();
  await writeLayout(world.log, TABLE, 2);
  const refusal = jest.spyOn(world.log, 'refusal').mockReturnValue(new Fault('too_large', 'too large'));
  await Promise.all([world.post('a', 0), world.post('old', 2), world.post('b', 3)]);
  await world.pass();
  refusal.mockRestore();
  expect(statsByTenant(await world.broker.statsOf(await world.broker.queues())).get('0')?.deadLetters).toBe(3n);
  const page = await world.letters.list('0', 0n, 2);
  const rest = await world.letters.list(page[1]!.topic.queueName, page[1]!.id, 2);
  expect(rest).toHaveLength(1);
  for (const { topic, id } of [...page, ...rest]) await world.letters.replay(topic.queueName, id);
  const places = await Promise.all(['a', 'old', 'b'].map((id) => world.streamsWith(id)));
  expect(places).toEqual([[homeOf('a')], [TABLE], [homeOf('b')]]);
});

test('a relay keeps the lease of a queue that it gives up until its slow batch is stored', async () => {
  const store = world.log.append.bind(world.log);
  const append = jest.spyOn(world.log, 'append');
  append.mockImplementation((...asked) => world.time.sleep(12_000).then(() => store(...asked)));
  await world.post('a', 0);
  const leaving = new AbortController();
  world.start('first', leaving.signal);
  await world.pass(1000);
  leaving.abort();
  world.start('second');
  await world.pass(15_000);
  expect([append.mock.calls.length, await world.streamsWith('a')]).toEqual([1, [TABLE]]);
});

describe('a batch', () => {
  const OUTAGE = new Fault('unavailable', 'no connection');
  const PARTITIONS = partitionNames(TABLE, 2);
  const EVENT = { table: 'calls', receivedTimestamp: 't', id: null, entity: null, data: '{}' };
  /** The marker splits the table, and the events behind it go to one partition each. */
  const bodies = [encodeEvent(EVENT), encodeMarker(2), encodeEvent(EVENT), encodeEvent(EVENT)];

  /** Returns the seqs that may be acknowledged. The lease is lost before any retry. */
  async function store(
    batch: Uint8Array[],
    table = 'calls',
    consumer = { deadLetter: jest.fn(), nak: jest.fn() },
  ): Promise<bigint[] | null> {
    const topic = { queueName: '0', table };
    const intake = new TableIntake(topic, consumer, {
      broker: world.broker,
      router: world.router,
      opStore: world.log,
      clock: world.time,
      sleeper: { sleep: () => new Promise((resolve) => setImmediate(resolve)) },
      random: new SeededRandom(1),
      log: { warn() {} },
      metrics: { appended() {}, repeated() {}, parked() {} },
    });
    const deliveries = batch.map((body, at): Delivery => {
      return { topic, queue: 'q', seq: BigInt(at + 1), body, idempotencyKey: null, attempt: 1 };
    });
    const settled = await intake.store(deliveries, async () => false, world.stop.signal);
    return settled && settled.map(({ seq }) => seq).sort();
  }

  test.each([
    [TABLE, [0n, 0n, 0n, 0n]],
    [layoutName(TABLE), [1n, 0n, 0n, 0n]],
    [PARTITIONS[0]!, [1n, 1n, 0n, 1n]],
    [PARTITIONS[1]!, [1n, 1n, 1n, 0n]],
  ])('PAR-1: stops at a failed append to %s, and nothing of it is acknowledged', async (failing, heads) => {
    const append = world.log.append.bind(world.log);
    let faults = 1;
    world.log.append = (stream, ops) =>
      stream === failing && faults-- > 0 ? Promise.reject(OUTAGE) : append(stream, ops);
    expect(await store(bodies)).toBeNull();
    const streams = [TABLE, layoutName(TABLE), ...PARTITIONS];
    expect(await Promise.all(streams.map((stream) => world.log.head(stream)))).toEqual(heads);
  });

  test('PAR-1: is not acknowledged while the layout cannot be read', async () => {
    jest.spyOn(world.router, 'layoutOf').mockRejectedValueOnce(OUTAGE);
    expect([await store(bodies), await world.log.head(TABLE)]).toEqual([null, 0n]);
  });

  test('BRK-5: is acknowledged without the events that could not be parked', async () => {
    const broken = Buffer.from('no event');
    const consumer = { deadLetter: jest.fn().mockRejectedValue(OUTAGE), nak: jest.fn() };
    expect(await store([broken, ...bodies, broken], 'calls', consumer)).toEqual([2n, 3n, 4n, 5n]);
  });

  test("BRK-5: that fails in one partition ends only after the other partition's append", async () => {
    await writeLayout(world.log, TABLE, 2);
    const append = world.log.append.bind(world.log);
    world.log.append = (...args) => new Promise(setImmediate).then(() => append(...args));
    const consumer = { deadLetter: jest.fn().mockRejectedValue(OUTAGE), nak: jest.fn().mockRejectedValue(OUTAGE) };
    await expect(store([Buffer.from('no event'), bodies[0]!], 'calls', consumer)).rejects.toBe(OUTAGE);
    expect(await world.log.head(PARTITIONS[0]!)).toBe(1n);
  });

  test('ING-15: of rejects is not acknowledged while they cannot be compared or stored', async () => {
    const reuses = { key: keyOf('a'), opId: keyOf('a'), fingerprint: 1n, mayDiffer: [] };
    const reject = encodeEvent({ ...EVENT, table: 'calls_rejected', reuses });
    jest.spyOn(world.router, 'findEvent').mockRejectedValueOnce(OUTAGE);
    expect(await store([reject], 'calls_rejected')).toBeNull();
    jest.spyOn(world.log, 'append').mockRejectedValueOnce(OUTAGE);
    expect(await store([reject], 'calls_rejected')).toBeNull();
    expect(await store([reject], 'calls_rejected')).toEqual([1n]);
  });
});
