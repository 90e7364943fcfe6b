import { announceErasure, announceIdReset, mayHaveLost, idResetsOf, SEAT, strandingOf } from '@tidemark/broker';
import { MemoryBroker, MemoryQueues } from '@tidemark/broker/testing';
import { MemoryDedupeStore, MemoryDeduplicator } from '@tidemark/dedupe/testing';
import { ManualTime, SeededRandom } from '@tidemark/kernel/testing';
import { Erasures } from './erasures.ts';
import { OtherBrokers } from './other-brokers.ts';
import { QueueLosses } from './queue-losses.ts';

const TABLE = { tenant: '0', table: 'calls' };
const HOUR_MS = 3_600_000;

/** Three brokers, and one id store. */
async function open() {
  const [clock, random] = [new ManualTime(), new SeededRandom(1)];
  await clock.advance(HOUR_MS);
  const deduplicator = new MemoryDeduplicator(new MemoryDedupeStore({ clock, random }));
  const newBroker = () => new MemoryBroker({ clock, sleeper: clock }, new MemoryQueues(clock));
  const brokers = [newBroker(), newBroker(), newBroker()] as const;
  for (const broker of brokers) await broker.openQueue('0', 1000n);
  /** Starts an ingest, and returns its periodic check, which resolves to its warnings. */
  async function start(broker: MemoryBroker) {
    const losses = new QueueLosses({ broker, deduplicator, clock, places: [`place ${brokers.indexOf(broker)}`] });
    const others = new OtherBrokers({ broker, deduplicator, clock, random });
    const check = async () => {
      await clock.advance(1000);
      await losses.check(['0']);
      await others.check(['0']);
      return losses.warnings();
    };
    await check();
    return check;
  }
  const numberAt = (broker: MemoryBroker) => new Erasures(broker, clock).known(TABLE);
  return { clock, brokers, start, numberAt };
}

const queueEvent = (broker: MemoryBroker) => broker.publish({ queueName: '0', table: 'calls' }, Buffer.from('event'));
const seatRelay = (broker: MemoryBroker) => broker.acquireLease(`${SEAT}0`, 'relay', 5000);

test('ids are kept through restarts, and forgotten at each change of broker, without a warning', async () => {
  const { brokers, start, numberAt } = await open();
  const [a, b] = brokers;
  const numbers: bigint[] = [];
  for (const broker of [a, b, a, b]) {
    await start(broker);
    const number = await numberAt(broker);
    expect(await (await start(broker))()).toEqual([]);
    expect(await numberAt(broker)).toBe(number);
    expect((await idResetsOf(broker)).filter((restore) => mayHaveLost(restore, '0'))).toEqual([]);
    await announceErasure(broker, TABLE);
    numbers.push(number, await numberAt(broker));
  }
  expect(numbers[0]).toBe(0n);
  expect(new Set(numbers).size).toBe(numbers.length);
});

test('a table whose ids expire still finds those of the former broker', async () => {
  const { clock, brokers, start, numberAt } = await open();
  const [a, b, c] = brokers;
  await start(a);
  let former = await numberAt(a);
  for (const broker of [b, c, a]) {
    await start(broker);
    const erasures = new Erasures(broker, clock);
    const now = await erasures.known(TABLE);
    expect(erasures.beforeResets(TABLE, HOUR_MS)).toContain(former);
    former = now;
  }
});

test('an old restore that a relay announces to the new broker brings no ids back', async () => {
  const { brokers, start, numberAt } = await open();
  const [a, b] = brokers;
  const restore = { base: 5n, atMs: 0 };
  await announceIdReset(a, restore);
  await start(a);
  await announceIdReset(a, { base: 6000n, atMs: 6, lostBy: '0' });
  await start(a);
  await start(b);
  await announceIdReset(b, restore);
  expect(await numberAt(b)).toBeGreaterThan(6000n);
});

test('a table whose ids expire still finds them after a restore onto another broker', async () => {
  const { clock, brokers, start, numberAt } = await open();
  const [a, b, c] = brokers;
  await start(a);
  await start(b);
  const former = await numberAt(b);
  await announceIdReset(c, { base: BigInt(clock.now() + 1) * 1000n, atMs: clock.now() });
  await start(c);
  const erasures = new Erasures(c, clock);
  expect(await erasures.known(TABLE)).toBeGreaterThan(former);
  expect(erasures.beforeResets(TABLE, HOUR_MS)).toContain(former);
});

test('two ingests that run with different brokers forget their ids once', async () => {
  const { brokers, start } = await open();
  const [a, b] = brokers;
  const checks = [await start(a), await start(b)];
  for (const check of [...checks, ...checks]) await check();
  expect([await idResetsOf(a), await idResetsOf(b)]).toMatchObject([[], [{}]]);
});

test('QRY-8: events without a relay are reported to each later broker, until one has a relay', async () => {
  const { clock, brokers, start } = await open();
  const [stray, alsoStray, right] = brokers;
  const check = await start(stray);
  await queueEvent(stray);
  await check();
  const atMs = clock.now();
  await start(alsoStray);
  await seatRelay(right);
  await start(right);
  expect(await strandingOf(right)).toMatchObject({ atMs });
  expect(await strandingOf(stray)).toBeNull();
});

test('QRY-8: a relay that was only away leaves nothing to report', async () => {
  const { brokers, start } = await open();
  const [a, b] = brokers;
  await queueEvent(a);
  const check = await start(a);
  await seatRelay(a);
  await check();
  await start(b);
  expect(await strandingOf(b)).toBeNull();
});
