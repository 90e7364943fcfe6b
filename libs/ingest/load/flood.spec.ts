import { setImmediate } from 'node:timers/promises';
import { ManualCpu } from '../testing/manual-cpu.ts';
import { Backlog } from './backlog.ts';
import type { PostProgress } from './begun-post.ts';
import { Load } from './load.ts';
import { Speed } from './speed.ts';

/** A flooded ingest whose posts begin at once. 32 of them take `postMs` at a time. */
async function floodedLoad(postMs = 100, hasRefused = true) {
  const { time, cpu } = new ManualCpu();
  const isFlooded = jest.spyOn(cpu.connections, 'isFlooded', 'get').mockReturnValue(true);
  jest.spyOn(cpu.smallPosts, 'wait').mockResolvedValue();
  const load = new Load(time, null, cpu);
  const inStores: PostProgress[] = [];
  const enter = async (posts: number, tenants = ['a', 'b']) => {
    for (let nth = 0; nth < posts; nth++)
      load.enter(tenants[nth % tenants.length]!, 1, (progress) => progress && inStores.push(progress));
    await setImmediate();
  };
  const serve = async (posts: number, ms = postMs) => {
    await enter(posts);
    time.advance(ms);
    for (const progress of inStores.splice(0)) {
      progress.advance(1);
      progress.end();
    }
  };
  for (let nth = 0; nth < 20; nth++) await serve(32);
  if (hasRefused) jest.spyOn(Backlog.prototype, 'isRefusing').mockReturnValue(true);
  /** On a new connection, and on an open one. */
  const refuses = (tenant = 'a') => [load.refuses(tenant, false, false), load.refuses(tenant, false, true)];
  return { time, load, isFlooded, inStores, enter, serve, refuses };
}

afterEach(() => jest.restoreAllMocks());

describe('OPS-4: in a flood of connections, ingest', () => {
  test.each([
    ['near', 1, 3300],
    ['far', 300, 66],
  ])('refuses posts once it has enough for %s stores, first those on new connections', async (_, postMs, enough) => {
    const { enter, refuses } = await floodedLoad(postMs);
    await enter(0.5 * enough);
    expect(refuses()).toEqual([false, false]);
    await enter(0.5 * enough);
    expect(refuses()).toEqual([true, false]);
    await enter(enough);
    expect(refuses()).toEqual([true, true]);
  });

  test('keeps 32 posts, however low the rate has been', async () => {
    const { enter, serve, refuses } = await floodedLoad();
    for (let nth = 0; nth < 20; nth++) await serve(1);
    await enter(32);
    expect(refuses()).toEqual([false, false]);
    await enter(1);
    expect(refuses()).toEqual([true, false]);
  });

  test('refuses only the tenant that has most of the posts', async () => {
    const { enter, refuses } = await floodedLoad();
    await enter(200, ['a', 'a', 'a', 'b']);
    expect([refuses('a'), refuses('b'), refuses('new')].flat()).toEqual([true, true, false, false, false, false]);
  });

  test('begins no refusals during a pause of the stores, or for 30 seconds after it', async () => {
    const paused = await floodedLoad(100, false);
    await paused.enter(2100);
    paused.time.advance(3000);
    expect(paused.refuses()).toEqual([false, false]);

    const { time, enter, serve, refuses } = await floodedLoad(100, false);
    await serve(32, 3000);
    for (let nth = 0; nth < 298; nth++) await serve(32);
    await enter(2100);
    expect(refuses()).toEqual([false, false]);
    time.advance(200);
    expect(refuses()).toEqual([true, true]);
  });

  test.each([
    ['2,000 posts', 1, 2000],
    ['2 seconds of work', 0.5, 1000],
  ])('begins to refuse only beyond %s, and ends with the flood', async (_, recordsPerMs, posts) => {
    const { isFlooded, inStores, enter, refuses } = await floodedLoad(1, false);
    await enter(posts);
    jest.spyOn(Speed.prototype, 'recordsPerMs', 'get').mockReturnValue(recordsPerMs);
    expect([refuses(), inStores[0]!.isOverloaded()]).toEqual([[false, false], false]);
    await enter(1);
    expect([refuses(), inStores[0]!.isOverloaded()]).toEqual([[true, true], true]);
    isFlooded.mockReturnValue(false);
    expect(refuses()).toEqual([false, false]);
  });
});
