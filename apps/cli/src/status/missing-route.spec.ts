import { json, listenPlainly } from '@tidemark/service-kit/plain';
import { EXIT } from '../kit/terminal.ts';
import { printedBy } from '../testing/printed.ts';

afterEach(() => jest.restoreAllMocks());

test('status fails if the fold-worker lacks its routes, instead of showing no problems', async () => {
  const server = await listenPlainly({ host: '127.0.0.1', port: 0 }, async ({ url }) =>
    url === '/readyz' ? json('{"status":"ok","checks":{"views":"ok"}}') : { status: 404, body: '{"error":"no route"}' },
  );
  const { code, stderr } = await printedBy(['status', '--fold', server.url]).finally(() => server.close());
  expect(stderr).toMatch(/^fold-worker: .*no route/m);
  expect(code).toBe(EXIT.notFound);
});
