import { json, listenPlainly } from '@tidemark/service-kit/plain';
import { printedBy } from '../testing/printed.ts';

afterEach(() => jest.restoreAllMocks());

const WORKER = { pending: 0, lag_ops: 0, oldest_ms: 0, refused: 0, feed_fault: null, stuck: [] };
const HEALTHY: Record<string, object> = {
  '/readyz': { status: 'ok', checks: { views: 'ok' } },
  '/v1/caller': { name: null, grants: [] },
  '/v1/stats': { instance: 'a', counters: {} },
  '/v1/fold': WORKER,
  '/v1/fold/streams': { streams: [], next: null },
  '/v1/fold/parked': { streams: [], next: null },
  '/v1/fold/totals': { streams: [], next: null },
  '/v1/fold/summary': { rejects: [], next: null },
  '/v1/fold/lag/any': {},
  '/v1/table-files': { folder: '/t', problems: [], rules: {} },
};

/** Runs doctor through a balancer that gives each connection to the next replica. */
async function doctor(replicas: Record<string, object>[]) {
  const chosen = new Map<unknown, Record<string, object>>();
  const server = await listenPlainly({ host: '127.0.0.1', port: 0 }, async ({ socket, url = '' }) => {
    if (!chosen.has(socket)) chosen.set(socket, replicas[chosen.size % replicas.length]!);
    const body = chosen.get(socket)![url.split('?')[0]!];
    return body ? json(JSON.stringify(body)) : { status: 404, body: '{}' };
  });
  return printedBy(['doctor', '--strict', '--fold', server.url]).finally(() => server.close());
}

test.each<[string, string, object, number]>([
  ['(2 replicas)', '/readyz', {}, 0],
  ['0 errors, 0 warnings', '/readyz', { status: 'draining' }, 0],
  ['no indexes', '/readyz', { warnings: ['no indexes'] }, 1],
  ['views: unavailable', '/readyz', { checks: { views: 'unavailable' } }, 1],
  ['is not ready', '/readyz', { status: 'not ready' }, 1],
  ['feed is failing', '/v1/fold', { feed_fault: 'timed out' }, 1],
  ['s is stuck', '/v1/fold', { stuck: [{ stream: 's', kind: 'fault', message: 'denied' }] }, 1],
  ['7 ops pending', '/v1/fold', { pending: 1, lag_ops: 7, oldest_ms: 90_000 }, 1],
  ['0/tables/t.json', '/v1/table-files', { problems: ['0/tables/t.json: not JSON'] }, 1],
  ['up to 4 ops', '/v1/stats', { counters: { truncated: 4 } }, 0],
])('doctor reports "%s" whichever replica responds first', async (text, route, change, code) => {
  const other: Record<string, object> = { ...HEALTHY, '/v1/stats': { instance: 'b', counters: {} } };
  other[route] = { ...other[route], ...change };
  const expected = { code, stdout: expect.stringContaining(text) };
  expect(await doctor([HEALTHY, other])).toMatchObject(expected);
  expect(await doctor([other, HEALTHY])).toMatchObject(expected);
});

test('doctor keeps its findings when a relay that has lost its store drops requests', async () => {
  const server = await listenPlainly({ host: '127.0.0.1', port: 0 }, async ({ socket, url }) => {
    if (url !== '/readyz') socket.destroy();
    return json('{"status":"ok","checks":{"op_store":"unavailable"}}');
  });
  expect(await printedBy(['doctor', '--relay', server.url]).finally(() => server.close())).toMatchObject({
    code: 1,
    stdout: expect.stringMatching(/v1\/log\/retention[^]*store: unavailable/),
  });
});
