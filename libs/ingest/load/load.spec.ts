import { setImmediate } from 'node:timers/promises';
import { Fault } from '@tidemark/kernel';
import { IngestWorld, NDJSON, ndjson } from '../testing/world.ts';
import { TICK_MS } from './line.ts';

/** A service whose claims wait until the test resumes them. */
function createService() {
  const world = new IngestWorld();
  const claims: (() => void)[] = [];
  const reserveNow = world.dedupe.reserve.bind(world.dedupe);
  const reserveLater: typeof reserveNow = async (...args) => {
    await new Promise<void>((resume) => claims.push(resume));
    return reserveNow(...args);
  };
  const reserve = jest.spyOn(world.dedupe, 'reserve').mockImplementation(reserveLater);
  const statuses: number[] = [];
  let sent = 0;
  const post = () => world.post(`{"event_id":"e${sent++}"}`).then(({ status }) => statuses.push(status));
  /** Returns the statuses of the posts that end in this time. */
  const run = async (ms: number, postsPerTick = 0, claimsPerTick = 0) => {
    for (let passedMs = 0; passedMs < ms; passedMs += TICK_MS) {
      for (let nth = 0; nth < postsPerTick; nth++) void post();
      for (const resume of claims.splice(0, claimsPerTick)) resume();
      await setImmediate();
      world.time.advance(TICK_MS);
    }
    await setImmediate();
    return statuses.splice(0);
  };
  return { world, reserve, reserveLater, run };
}

const DOWN = new Fault('unavailable', 'no response');

test('OPS-4: a post is refused after 15 seconds and claims no id, so its retry is stored', async () => {
  const { world, reserve, run } = createService();
  expect(await run(TICK_MS, 9)).toEqual([]);
  expect(await run(14_800)).toEqual([]);
  expect(await run(TICK_MS)).toEqual([503]);
  expect(await run(TICK_MS, 0, Infinity)).toEqual(Array(8).fill(200));
  expect(reserve).toHaveBeenCalledTimes(8);
  reserve.mockRestore();
  expect((await world.post('{"event_id":"e8"}')).body).toEqual({ ok: true });
});

test.each([200, 1000])('OPS-4: a post of %i records that fails or throws gives its place back', async (records) => {
  const { world, reserve } = createService();
  // Time stands still during a post, so one that has to wait never ends.
  const post = () => {
    world.time.advance(60_000);
    return world.post(ndjson(records), NDJSON);
  };
  reserve.mockRejectedValue(DOWN);
  for (let nth = 0; nth < 3; nth++) expect((await post()).status).toBe(503);
  const log = jest.spyOn(world.lines, 'push').mockImplementation(() => {
    throw new Error('broken logger');
  });
  for (let nth = 0; nth < 3; nth++) await expect(post()).rejects.toThrow('broken logger');
  log.mockRestore();
  reserve.mockRestore();
  expect((await post()).body).toMatchObject({ succeeded: records });
});

test.each(['hangs', 'fails'])('OPS-4: after a minute in which a store %s, the rate soon returns', async (outage) => {
  const { reserve, reserveLater, run } = createService();
  await run(5000, 4, 4);
  if (outage === 'fails') reserve.mockRejectedValue(DOWN);
  expect(await run(60_000, 4, 0)).toContain(503);
  reserve.mockImplementation(reserveLater);
  // The retries triple the load.
  await run(10_000, 12, 4);
  const statuses = await run(5000, 12, 4);
  expect(statuses.filter((status) => status === 200)).toHaveLength(200);
});

test.each([
  ['until none waits', 4, 400],
  ['for at most eight times its last window', 0, 1600],
])('OPS-4: a large post yields to small posts %s', async (_, claimsPerTick, yieldMs) => {
  const { world, run } = createService();
  const large = await world.service.load.enter('0', 1000);
  await run(200, 18);
  const startMs = world.time.monotonic();
  const waitedMs = large?.nextWindow(256).then(() => world.time.monotonic() - startMs);
  await run(2000, 0, claimsPerTick);
  expect(await waitedMs).toBe(yieldMs);
});

test('OPS-4: an overload of large posts refuses no small post', async () => {
  const { world, run } = createService();
  const { load } = world.service;
  for (let secs = 0; secs < 17; secs++) {
    await run(1000);
    for (let nth = 0; nth < 3; nth++) void load.enter('0', 1000);
  }
  expect([load.refuses('0', 100_000), load.refuses('0', 100)]).toEqual([true, false]);
  expect(await load.enter('0', 256)).not.toBeNull();
  expect(load.refuses('0', 100_000)).toBe(false);
});
