import { LEASE_MS, ScriptedTable, keyOf } from '../testing/dynamodb/table.ts';

test.each([
  [undefined, 1000, 1250],
  [250, 250, 1250],
  [1000, 1000, 5000],
])('DDP-6: with a timeout of %s, a claim gets %i ms and the probe %i ms', async (timeoutMs, claimMs, probeMs) => {
  const table = new ScriptedTable();
  const sleep = jest.spyOn(table.time, 'sleep');
  const store = await table.open({ timeoutMs });
  expect(sleep.mock.calls[0]?.[0]).toBe(probeMs);
  sleep.mockClear();
  await store.reserve([keyOf('a')], LEASE_MS);
  expect(sleep.mock.calls.map(([ms]) => ms)).toEqual([claimMs]);
});

test('DDP-6: a claim on a silent table fails within 13 seconds, after three attempts and their release', async () => {
  const table = new ScriptedTable(() => new Promise(() => {}));
  const store = await table.open({ sleeper: table.time });
  const fault = store.reserve([keyOf('a')], LEASE_MS).catch((thrown: unknown) => thrown);
  for (let ms = 0; ms < 13_000; ms += 50) {
    await new Promise(setImmediate);
    table.time.advance(50);
  }
  expect(await fault).toMatchObject({ code: 'unavailable' });
  expect(table.keys('PutItem')).toHaveLength(3);
  expect(table.keys('DeleteItem')).toHaveLength(3);
});
