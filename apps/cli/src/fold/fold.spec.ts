import { json, listenPlainly } from '@tidemark/service-kit/plain';
import { printedBy } from '../testing/printed.ts';

test('fold remove fails for a kind that no stream has', async () => {
  const server = await listenPlainly({ host: '127.0.0.1', port: 0 }, async () =>
    json('{"removed":0,"kept":0,"next":null}'),
  );
  const { code, stdout, stderr } = await printedBy(['fold', 'remove', 'vists', '--fold', server.url]).finally(() =>
    server.close(),
  );
  expect(code).toBeGreaterThan(0);
  expect(stdout + stderr).toMatch(/nothing was removed, because no stream has this projection/);
  expect(stdout + stderr).not.toContain('1 removed');
});
