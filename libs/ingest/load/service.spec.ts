import { setImmediate } from 'node:timers/promises';
import type { Deduplicator } from '@tidemark/dedupe';
import { Fault } from '@tidemark/kernel';
import type { IngestResponse } from '../response.ts';
import { fixedTables, openTable } from '../tables.ts';
import { IngestWorld, NDJSON } from '../testing/world.ts';

describe('OPS-4: the service', () => {
  /** A service whose store of ids responds only when `step` lets it. Each post has its own ids. */
  function slowService() {
    const waiting: ((failure?: Fault) => void)[] = [];
    const reserved = new Set<string>();
    const reserve: Deduplicator['reserve'] = async (keys) => {
      for (const { id } of keys) reserved.add(id);
      const failure = await new Promise<Fault | undefined>((resolve) => waiting.push(resolve));
      if (failure !== undefined) throw failure;
      return keys.map((key) => ({ status: 'duplicate', key, occurrence: 0 }));
    };
    const world = new IngestWorld({ deduplicator: { reserve, commit: async () => {}, release: async () => {} } });
    const responses: IngestResponse[] = [];
    let posts = 0;
    /** Sends posts, lets half a second pass, and ends so many calls. */
    const step = async (newPosts: number, records: number, calls: number, failure?: Fault) => {
      for (let nth = 0; nth < newPosts; nth++, posts++) {
        const body = Array.from({ length: records }, (_, at) => `{"event_id":"${posts}-${1000 + at}"}`).join('\n');
        void world.post(body, NDJSON).then((response) => responses.push(response));
      }
      await setImmediate();
      world.time.advance(500);
      for (const resume of waiting.splice(0, calls)) resume(failure);
      await setImmediate();
    };
    const finish = async () => {
      while (responses.length < posts) await step(0, 0, Infinity);
    };
    const refuses = () => ({
      small: world.service.load.refuses('0', false),
      large: world.service.load.refuses('0', true),
    });
    return { step, finish, refuses, responses, reserved, waiting };
  }

  const NONE = { small: false, large: false };

  test.each([
    [1, 1, { small: true, large: true }],
    [1024, 6, { small: false, large: true }],
  ])(
    'refuses a lasting load of posts of %i records, and claims no id of a refused post',
    async (records, calls, atPeak) => {
      const { step, finish, refuses, responses, reserved } = slowService();
      const verdicts = [];
      for (let nth = 0; nth < 30; nth++) {
        await step(3, records, calls);
        verdicts.push(refuses());
      }
      expect(verdicts.filter(({ small, large }) => small || large).at(-1)).toEqual(atPeak);
      await finish();
      expect(refuses()).toEqual(NONE);
      const refused = responses.filter(({ status }) => status !== 200);
      expect(refused.length).toBeGreaterThan(0);
      for (const { headers } of refused)
        expect(headers).toEqual({ 'Retry-After': '1', 'Tidemark-Outcome': 'not-done' });
      expect(reserved.size).toBe((responses.length - refused.length) * records);
    },
  );

  test('keeps posts out of a store that has paused, and then stores them all', async () => {
    const { step, finish, responses, waiting } = slowService();
    await step(1, 1, 1);
    for (let nth = 0; nth < 6; nth++) await step(3, 1, 0);
    // Those of the first second count as a burst.
    expect(waiting).toHaveLength(9);
    await finish();
    expect(responses.map(({ status }) => status)).toEqual(Array(19).fill(200));
  });

  test('holds a post for 8 seconds at most, also if nothing else happens', async () => {
    const { step, waiting } = slowService();
    await step(1, 1, 1);
    for (let nth = 0; nth < 4; nth++) await step(3, 1, 0);
    const inStore: number[] = [];
    for (let nth = 0; nth < 15; nth++) {
      await step(0, 0, 0);
      inStore.push(waiting.length);
    }
    expect(inStore.slice(-3)).toEqual([9, 9, 12]);
  });

  test('holds no post back once the store fails', async () => {
    const { step, waiting } = slowService();
    await step(1, 1, 1);
    for (let nth = 0; nth < 6; nth++) await step(3, 1, 0);
    await step(0, 0, 1, new Fault('unavailable', 'no response'));
    expect(waiting).toHaveLength(17);
  });

  test('does not take the failures of a store for its speed', async () => {
    const { step, refuses, responses } = slowService();
    for (let nth = 0; nth < 20; nth++) await step(3, 1, 1, new Fault('unavailable', 'no response'));
    expect(refuses()).toEqual(NONE);
    expect(responses.filter(({ isOverloaded }) => isOverloaded)).toEqual([]);
  });
});

describe('OPS-4: batches for an ordered table', () => {
  const STEP_MS = 20;

  /** For so many seconds, sends two batches and two single events a second to a queue with so many publishes a step. */
  async function run(secs: number, publishesPerStep: number) {
    const waiting: (() => void)[] = [];
    const world = new IngestWorld({
      tables: fixedTables({ 0: [{ ...openTable('events'), ordered: true }] }),
      broker: {
        bodyBytesMax: 1e6,
        leaseTerm: async () => 0n,
        leaseOwner: async () => null,
        publish: () => new Promise((resolve) => waiting.push(() => resolve({ kind: 'stored', seq: 1n }))),
      },
    });
    const ends: { status: number; ms: number }[] = [];
    const post = (records: number) => {
      const sinceMs = world.time.monotonic();
      void world
        .post('{"amount":1}\n'.repeat(records), NDJSON)
        .then(({ status }) => ends.push({ status, ms: world.time.monotonic() - sinceMs }));
    };
    for (let atMs = 0; atMs < 1000 * secs; atMs += STEP_MS) {
      if (atMs % 500 === 0) for (const records of [1, 200]) post(records);
      await setImmediate();
      world.time.advance(STEP_MS);
      for (const respond of waiting.splice(0, publishesPerStep)) respond();
    }
    return ends;
  }

  test('do not wait if only their round trips make them slow', async () => {
    const ends = await run(20, Infinity);
    expect(ends.length).toBeGreaterThan(65);
    expect(ends.filter(({ status, ms }) => status !== 200 || ms > 4500)).toEqual([]);
  });

  test('are refused beyond the capacity of their queue, and the others end in time', async () => {
    const ends = await run(40, 3);
    const batchesInTime = ends.filter(({ status, ms }) => status === 200 && ms >= 4000 && ms < 10_000);
    // The queue can take 30 of them.
    expect(batchesInTime.length).toBeGreaterThan(0.75 * 30);
    expect(ends.some(({ status }) => status === 503)).toBe(true);
  });
});

/** A service whose posts all begin at once, with this progress. */
function withProgress(isOverloaded: boolean) {
  const world = new IngestWorld();
  const progress = {
    isOverloaded: () => isOverloaded,
    takeTurn: jest.fn(),
    advance: jest.fn(),
    fail: jest.fn(),
    end: jest.fn(),
  };
  jest.spyOn(world.service.load, 'enter').mockImplementation((_tenant, _records, onTurn) => onTurn(progress));
  return { world, progress };
}

test.each([
  [false, true, 200],
  [true, false, 200],
  [true, true, 503],
])('OPS-4: if the sender has left (%s) in an overload (%s), its post ends with %i', async (hasLeft, isOver, status) => {
  const { world, progress } = withProgress(isOver);
  expect(await world.post('{"event_id":"a"}', { hasSenderLeft: () => hasLeft })).toMatchObject({ status });
  expect(await world.queuedIds()).toEqual(status === 200 ? ['a'] : []);
  expect(progress.end).toHaveBeenCalledTimes(1);
});

test('OPS-4: the service reports whether the sender of a stored post had left', async () => {
  const { world, progress } = withProgress(false);
  for (const hasLeft of [false, true]) await world.post('{}', { hasSenderLeft: () => hasLeft });
  expect(progress.end.mock.calls).toEqual([[false], [true]]);
});
