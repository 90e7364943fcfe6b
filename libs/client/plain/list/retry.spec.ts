import { ListWorld } from '../../testing/list-world.ts';
import type { LiveList, TokenSource } from '../index.ts';

let world: ListWorld;
/** When each token was renewed. A token is the number of renewals before it. */
let renewalsMs: number[];
/** The oldest token that is accepted for reads and for pushes. */
let oldest: { GET: number; POST: number };

beforeEach(() => {
  world = new ListWorld();
  renewalsMs = [];
  oldest = { GET: 0, POST: 0 };
});
afterEach(() => world[Symbol.dispose]());

const token: TokenSource = ({ refused }) => {
  if (refused) renewalsMs.push(world.time.monotonic());
  return String(renewalsMs.length);
};

const guardedFetch: typeof fetch = async (url, init) => {
  const sent = Number(new Headers(init?.headers).get('authorization')?.replace('Bearer ', ''));
  return sent < oldest[init?.method as 'GET' | 'POST'] ? new Response('', { status: 403 }) : world.fetch(url, init);
};

async function openWithEdit(passMs: number): Promise<LiveList> {
  const list = world.open({ token, fetch: guardedFetch });
  list.set('a', 'title', 'Tea');
  await world.pass(passMs);
  return list;
}

describe.each([
  ['read', 'GET', 'POST'],
  ['push', 'POST', 'GET'],
] as const)('a list that may not %s', (loop, method, otherMethod) => {
  beforeEach(() => void (oldest[method] = Infinity));

  test('renews its token four times, and then every 20 seconds', async () => {
    await openWithEdit(60_000);
    const pausesMs = renewalsMs.slice(1).map((ms, at) => ms - renewalsMs[at]!);
    expect(pausesMs.map((ms) => ms >= 20_000)).toEqual([false, false, false, true, true]);
  });

  test.each([
    ['30 seconds if a new token has the permission', 5, 30_000],
    ['seconds if its token gets the permission', 0, 5500],
  ])('recovers within %s', async (_, accepted, withinMs) => {
    const list = await openWithEdit(5000);
    expect(list.getSnapshot().errors[loop]).toMatchObject({ status: 403 });
    oldest[method] = accepted;
    await world.pass(withinMs);
    expect(list.getSnapshot()).toMatchObject({ connection: 'online', isLoaded: true, unsent: 0 });
  });

  test('renews each token at once that expires for its other requests', async () => {
    const list = await openWithEdit(5000);
    const otherDevice = world.open({ state: {} });
    for (let nth = 0; nth < 6; nth++) {
      oldest[otherMethod] = renewalsMs.length + 1;
      for (const one of [list, otherDevice]) one.set('a', 'count', nth);
      await world.pass(500);
      expect(renewalsMs).toHaveLength(oldest[otherMethod]);
    }
  });
});

test('a read that finds no change also ends the limit on renewals', async () => {
  const withoutWait: typeof fetch = (url, init) => guardedFetch(String(url).replace('wait=25', 'wait=0'), init);
  world.open({ token, fetch: withoutWait });
  for (oldest.GET = 1; oldest.GET < 8; oldest.GET++) {
    await world.pass(1500);
    expect(renewalsMs).toHaveLength(oldest.GET);
  }
});
