import { json, listenPlainly } from '@tidemark/service-kit/plain';
import { printedBy } from '../testing/printed.ts';

afterEach(() => jest.restoreAllMocks());

/** Runs the command against a relay with so many streams. */
async function tidemark(line: string, count: number) {
  const orders: (string | null)[] = [];
  const server = await listenPlainly({ host: '127.0.0.1', port: 0 }, async (request) => {
    const { pathname, searchParams: query } = new URL(request.url!, 'http://127.0.0.1');
    if (pathname === '/readyz') return json('{"status":"ok","checks":{"op_store":"ok"}}');
    if (pathname !== '/v1/streams') return { status: 404, body: '{"error":"none"}' };
    orders.push(query.get('order'));
    const after = Number(query.get('after'));
    const length = Math.min(Number(query.get('limit')), count - after);
    const streams = Array.from({ length }, (_, nth) => ({ stream: `${after + nth + 1}`, head: 1 }));
    return json(JSON.stringify({ streams, next: after + length < count ? `${after + length}` : null }));
  });
  return { ...(await printedBy([...line.split(' '), '--relay', server.url]).finally(() => server.close())), orders };
}

describe.each(['status', 'doctor'])('%s', (command) => {
  test('stops after 5,000 streams, says so, and keeps its exit code', async () => {
    const { code, stdout, orders } = await tidemark(command, 1_000_000);
    expect(stdout).toContain('only the first 5000 streams were read');
    expect(orders).toEqual(Array(10).fill('store'));
    expect(code).toBe((await tidemark(command, 1)).code);
  });

  test.each(['--all', '--json'])('reads every stream with %s', async (flag) => {
    const { stdout, orders } = await tidemark(`${command} ${flag}`, 6000);
    expect(stdout).not.toContain('only the first');
    expect(orders).toHaveLength(12);
  });
});
