import type { Op } from '@tidemark/wire';
import type { PushOutcome } from './push.ts';
import { connectRelay } from './relay-client.ts';
import type { CallOptions, ServiceOptions } from './service.ts';
import { httpResponse, broken, idsIn, opsOf, type Script, ScriptedService, type Seen } from './testing/service.ts';

const NDJSON = { 'content-type': 'application/x-ndjson' };
const isJoined = ({ url }: Seen) => url.endsWith('/v1/pushes');
const settled = async () => void (await new Promise(setImmediate));

/** A client, and a relay behind `gateway`, which answers a request itself or leaves it to the relay (undefined). */
class Scene {
  readonly streams: Record<string, string[]> = {};
  readonly service: ScriptedService;
  readonly #client;
  gateway: (request: Seen) => ReturnType<Script> | undefined = () => undefined;

  constructor(options: Partial<ServiceOptions> = {}) {
    this.service = new ScriptedService((request) => {
      const own = this.gateway(request);
      return own === undefined ? this.relay(request) : own;
    }, options);
    this.#client = connectRelay(this.service.options);
  }

  /** With a client that has found out that the relay takes joined pushes. */
  static async joining(options: Partial<ServiceOptions> = {}): Promise<Scene> {
    const scene = new Scene(options);
    await scene.pushAll('x1', 'y1');
    await settled();
    scene.service.seen.length = 0;
    return scene;
  }

  /** The op ids of each request; those of a joined one in brackets. */
  get requests(): string[] {
    return this.service.seen.map((seen) => (isJoined(seen) ? `[${idsIn(seen.body)}]` : `${idsIn(seen.body)}`));
  }

  /** An op goes to the stream that the first letter of its id names. */
  push(ops: string | readonly Op[], options: CallOptions = {}): Promise<PushOutcome> {
    const all = typeof ops === 'string' ? opsOf(...ops.split(',')) : ops;
    return this.#client.push(all[0]!.opId[0]!, all, options);
  }

  pushAll(...pushes: (string | readonly Op[])[]): Promise<PushOutcome[]> {
    return this.service.ended(Promise.all(pushes.map((ops) => this.push(ops))));
  }

  relay(request: Seen): Response {
    if (isJoined(request)) return httpResponse(200, this.lines(request).join(''), NDJSON);
    const { appended, seq, repeated } = this.#store(request.body);
    return httpResponse(200, `{"appended":${appended}}`, {
      'tidemark-seq': `${seq}`,
      'tidemark-repeated': `${repeated}`,
    });
  }

  lines({ body }: Seen): string[] {
    const pushes = body.split('\n').slice(0, -1);
    return pushes.map((push, at) => `${JSON.stringify({ line: at + 1, status: 200, ...this.#store(push) })}\n`);
  }

  #store(push: string) {
    const ids = idsIn(push) as string[];
    const stream = (this.streams[ids[0]![0]!] ??= []);
    const fresh = ids.filter((id) => !stream.includes(id));
    stream.push(...fresh);
    return { appended: ids.length, seq: stream.indexOf(ids.at(-1)!) + 1, repeated: ids.length - fresh.length };
  }
}

const pushed = (highestSeq: bigint, stored = 1, repeated = 0) => ({ kind: 'pushed', stored, highestSeq, repeated });
const kinds = (outcomes: readonly PushOutcome[]) => [...new Set(outcomes.map(({ kind }) => kind))];
const numbered = (stream: string, count: number) => Array.from({ length: count }, (_, n) => `${stream}${n}`);
const sized = (id: string, bytes: number): Op => ({ ...opsOf(id)[0]!, value: 'v'.repeat(bytes) });

test('pushes that follow each other go alone, and the relay is not asked for more', async () => {
  const scene = new Scene();
  for (const id of ['a1', 'b1']) await scene.pushAll(id);
  expect(scene.requests).toEqual(['a1', 'b1']);
});

test('RLY-24: concurrent pushes share a request, and each has its own outcome', async () => {
  const scene = await Scene.joining();
  const outcomes = await scene.pushAll('a1,a2', 'b1', 'a3', 'x1');
  expect(outcomes).toEqual([pushed(2n, 2), pushed(1n), pushed(3n), pushed(1n, 1, 1)]);
  expect(scene.requests).toEqual(['[a1,a2,b1,a3,x1]']);
  expect(scene.service.seen[0]?.headers).toEqual(NDJSON);
});

test('RLY-24: a request has at most 32 pushes, and a large push goes alone', async () => {
  const scene = await Scene.joining();
  await scene.pushAll(...numbered('a', 34), [sized('a34', 70_000)], 'a35');
  expect(scene.requests).toEqual([`[${numbered('a', 32)}]`, '[a32,a33]', 'a34', 'a35']);
});

const ANSWERS: [string, (request: Seen) => ReturnType<Script>][] = [
  ...[204, 400, 401, 403, 404, 405, 413, 415, 422, 429, 500, 502].map((status): (typeof ANSWERS)[number] => [
    `status ${status}`,
    () => httpResponse(status, 'no such route'),
  ]),
  ['a page to sign in', () => httpResponse(200, '<html>\nSign in\n</html>')],
  ['an empty 200', () => httpResponse(200)],
  ['the request itself', ({ body }) => httpResponse(200, body, NDJSON)],
  ['a broken connection', () => broken()],
  ['nothing', () => null],
];

describe.each(ANSWERS)('RLY-24: behind a gateway that answers joined pushes with %s', (_, answerOf) => {
  test.each([
    ['from the start', async () => new Scene()],
    ['from some time on', () => Scene.joining()],
  ])('%s, each is stored once', async (_when, start) => {
    const scene = await start();
    scene.gateway = (request) => (isJoined(request) ? answerOf(request) : undefined);
    const outcomes = await scene.pushAll('a1', 'b1', 'a2', 'a3', 'b2');
    expect(outcomes).toEqual([1n, 1n, 2n, 3n, 2n].map((seq) => pushed(seq)));
    expect(scene.streams).toMatchObject({ a: ['a1', 'a2', 'a3'], b: ['b1', 'b2'] });
  });
});

test('a relay without the route costs no attempt, and is asked ever less often, until it has it', async () => {
  const scene = new Scene({ retry: { attemptsMax: 1 } });
  scene.gateway = (request) => (isJoined(request) ? httpResponse(503, '', { 'retry-after': '3600' }) : undefined);
  const pushAfter = async (ms: number) => {
    scene.service.time.advance(ms);
    expect(kinds(await scene.pushAll('a1', 'b1'))).toEqual(['pushed']);
    await settled();
    return scene.service.seen.splice(0).filter(isJoined).length;
  };
  expect([await pushAfter(0), await pushAfter(1000), await pushAfter(1000), await pushAfter(1000)]).toEqual([
    1, 1, 0, 1,
  ]);
  scene.gateway = () => undefined;
  await pushAfter(4000);
  await scene.pushAll('a2', 'b2');
  expect(scene.requests).toEqual(['[a2,b2]']);
});

test.each([
  ['takes joined pushes', () => Scene.joining()],
  ['does not', async () => new Scene()],
])('RLY-24: a push that hangs or is repeated holds up no later one, with a relay that %s', async (_, start) => {
  const scene = await start();
  const stop = new AbortController();
  const earlier: Promise<PushOutcome>[] = [];
  for (const [id, failure] of [
    ['a1', null],
    ['a2', httpResponse(503)],
  ] as const) {
    scene.gateway = ({ body }) => (body === '' ? httpResponse(404) : failure);
    earlier.push(scene.push(id, stop));
    await settled();
  }
  scene.gateway = () => undefined;
  expect(await Promise.all([scene.push('a3'), scene.push('a4')])).toEqual([pushed(1n), pushed(2n)]);
  stop.abort();
  expect(kinds(await Promise.all(earlier))).toEqual(['interrupted']);
});

test('RLY-23: a refused push fails alone, and one that may succeed is repeated after its wait', async () => {
  const scene = await Scene.joining();
  const lines = [
    '{"line":4,"status":200,"appended":1,"seq":9223372036854775807,"repeated":0}',
    '{"line":1,"status":403,"outcome":"not-done","error":"no grant"}',
    '{"line":2,"status":422,"outcome":"not-done","error":"a NUL"}',
    '{"line":3,"status":503,"outcome":"unknown","error":"late","retry_after":5}',
  ];
  scene.gateway = (request) => (isJoined(request) ? httpResponse(200, `${lines.join('\n')}\n`) : undefined);
  expect(await scene.pushAll('a1', 'b1', 'c1', 'd1')).toMatchObject([
    { kind: 'interrupted', unknown: 0, error: { status: 403, message: 'status 403: no grant' } },
    { kind: 'op_refused', op: { opId: 'b1' }, error: { status: 422 } },
    pushed(1n),
    pushed(2n ** 63n - 1n),
  ]);
  expect([scene.requests, scene.service.waits]).toEqual([['[a1,b1,c1,d1]', 'c1'], [5000]]);
});

test.each([
  ['is cut', (line: string) => line.slice(0, -1)],
  ['is missing', () => ''],
  ['counts other ops', (line: string) => line.replace('"appended":1', '"appended":2')],
  ['has the number of no push', (line: string) => line.replace('"line":2', '"line":3')],
])('a push whose line %s does not count as stored, and stays unknown', async (_, change) => {
  const scene = await Scene.joining();
  scene.gateway = (request) => {
    if (!isJoined(request)) return httpResponse(403);
    const [first, second] = scene.lines(request);
    return httpResponse(200, first + change(second!));
  };
  expect(await scene.pushAll('a1', 'b1')).toMatchObject([pushed(1n), { kind: 'interrupted', stored: 0, unknown: 1 }]);
});

test('RLY-24: an aborted push ends at once and alone; its request ends when nobody waits for it', async () => {
  const scene = await Scene.joining();
  let lines!: ReadableStreamDefaultController<Uint8Array>;
  scene.gateway = () => new Response(new ReadableStream({ start: (controller) => void (lines = controller) }));
  const [early, first, last] = [new AbortController(), new AbortController(), new AbortController()];
  const pushes = [scene.push('a1', early), scene.push('a2', first), scene.push('a3'), scene.push('b1', last)];
  early.abort();
  expect(await pushes[0]).toMatchObject({ kind: 'interrupted', unknown: 0, error: { message: 'aborted' } });
  await settled();
  first.abort();
  expect(await pushes[1]).toMatchObject({ kind: 'interrupted', unknown: 1, error: { message: 'aborted' } });
  expect(scene.requests).toEqual(['[a2,a3,b1]']);
  lines.enqueue(new TextEncoder().encode('{"line":2,"status":200,"appended":1,'));
  lines.enqueue(new TextEncoder().encode('"seq":2,"repeated":0}\n'));
  expect(await pushes[2]).toEqual(pushed(2n));
  scene.gateway = () => null;
  const both = Promise.all([scene.push('c1', last), scene.push('d1', last)]);
  await settled();
  expect(scene.service.lastSignal?.aborted).toBe(false);
  last.abort();
  expect(kinds(await both)).toEqual(['interrupted']);
  expect(scene.service.lastSignal?.aborted).toBe(true);
});

test('a token that has expired is replaced, whether the request or only a push of it is refused', async () => {
  let tokens = 0;
  const scene = await Scene.joining({ token: ({ refused }) => `t${refused ? ++tokens : tokens}` });
  const denied = '{"line":1,"status":403,"outcome":"not-done","error":"no grant"}\n';
  scene.gateway = ({ headers }) =>
    headers.authorization === 'Bearer t0' ? httpResponse(200, denied + denied.replace('1', '2')) : undefined;
  expect(kinds(await scene.pushAll('a1', 'b1'))).toEqual(['pushed']);
  expect([scene.requests, tokens]).toEqual([['[a1,b1]', '[a1,b1]'], 1]);
  scene.gateway = ({ headers }) => (headers.authorization === 'Bearer t1' ? httpResponse(401) : undefined);
  expect(kinds(await scene.pushAll('a2', 'b2'))).toEqual(['pushed']);
});

describe('an uplink that carries only so many bytes within the time limit', () => {
  const ops = numbered('a', 40).map((id) => sized(id, 5000 - id.length));
  const sizes = (scene: Scene) => scene.service.seen.splice(0).map(({ body }) => idsIn(body).length);

  test('gets smaller batches until all is stored, and larger ones again when it is fast', async () => {
    const scene = new Scene();
    scene.gateway = ({ body }) => {
      if (body.length > 20_000) return null;
      scene.service.time.advance(20_000);
      return undefined;
    };
    expect(await scene.pushAll(ops)).toEqual([pushed(40n, 40)]);
    expect(scene.streams.a).toEqual(numbered('a', 40));
    expect(sizes(scene).slice(0, 4)).toEqual([40, 10, 2, 2]);
    scene.gateway = () => undefined;
    await scene.pushAll(ops);
    expect(sizes(scene).slice(0, 4)).toEqual([2, 4, 8, 16]);
  });

  test('leaves the whole first batch unknown if the push gives up, and the next push begins small', async () => {
    const scene = new Scene({ retry: { attemptsMax: 2 } });
    scene.gateway = ({ body }) => (body.length > 20_000 ? null : undefined);
    expect(await scene.pushAll(ops)).toMatchObject([{ kind: 'interrupted', stored: 0, unknown: 40 }]);
    await scene.pushAll(ops);
    expect(sizes(scene).slice(0, 3)).toEqual([40, 10, 2]);
  });
});
