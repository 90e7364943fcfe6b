import { setImmediate } from 'node:timers/promises';
import type { Deduplicator } from '@tidemark/dedupe';
import { Fault } from '@tidemark/kernel';
import type { IngestResponse } from '../response.ts';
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
