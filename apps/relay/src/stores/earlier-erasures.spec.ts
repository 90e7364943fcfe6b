import { announceErasure, announceIdReset, erasuresOf, NO_TENANT } from '@tidemark/broker';
import { MemoryBroker } from '@tidemark/broker/testing';
import { Fault } from '@tidemark/kernel';
import { ManualTime } from '@tidemark/kernel/testing';
import { announceEarlierErasures } from './earlier-erasures.ts';

const TABLES = ['erased', 'known', 'kept'].map((table) => ({ tenant: '0', table }));

function openSite(faults: Fault[] = []) {
  const time = new ManualTime();
  const broker = new MemoryBroker({ clock: time, sleeper: time });
  const streams = jest.fn(async function* () {
    if (faults.length > 0) throw faults.shift();
    yield ['no-table', ...TABLES.map(({ table }) => `0.${table}`)];
  });
  const options = {
    broker,
    transfer: { streams },
    database: {
      ends: async (names: readonly string[]) =>
        names.map((stream) => ({ stream, head: 3n, erasedThrough: stream === '0.kept' ? 0n : 3n })),
    },
    log: { info() {}, warn() {} },
    sleeper: { sleep: async () => {} },
  };
  const start = (former = 0n) =>
    announceEarlierErasures({ ...options, embeddedErasuresOf: async () => former }, new AbortController().signal);
  return { broker, streams, start, terms: () => Promise.all(TABLES.map((table) => erasuresOf(broker, table))) };
}

test('only the erasures that the broker lacks are announced, and only the first start looks for them', async () => {
  const { broker, streams, start, terms } = openSite();
  await announceErasure(broker, TABLES[1]!);
  const [, known] = await terms();
  await start();
  await start();
  const [erased, ...others] = await terms();
  expect([erased! > 0n, others]).toEqual([true, [known, 0n]]);
  expect(streams).toHaveBeenCalledTimes(1);
});

test('nothing is announced once ingest has noticed the change of broker', async () => {
  const { broker, start, terms } = openSite();
  await announceIdReset(broker, { base: 1000n, atMs: 1, lostBy: NO_TENANT });
  await start();
  expect(await terms()).toEqual([0n, 0n, 0n]);
});

test('the new number is none that the embedded broker has used', async () => {
  const { start, terms } = openSite();
  await start(5n);
  expect((await terms())[0]).toBeGreaterThan(5n);
});

test('an outage is outlasted, and a relay that may not list streams leaves the work to another', async () => {
  const { start, terms } = openSite([new Fault('misconfigured', 'denied'), new Fault('unavailable', 'away')]);
  await start();
  expect(await terms()).toEqual([0n, 0n, 0n]);
  await start();
  expect((await terms())[0]).toBeGreaterThan(0n);
});
