import { json, listenPlainly } from '@tidemark/service-kit/plain';
import { printedBy } from '../testing/printed.ts';

async function run(args: string[], response: object) {
  const server = await listenPlainly({ host: '127.0.0.1', port: 0 }, async () => json(JSON.stringify(response)));
  return printedBy(['fold', ...args, '--fold', server.url]).finally(() => server.close());
}

test('fold remove succeeds for a kind that no stream has, and does not count it as removed', async () => {
  const none = { removed: 0, kept: 0, next: null };
  const { code, stdout } = await run(['remove', 'vists'], none);
  expect([code, stdout]).toEqual([0, expect.stringMatching(/^vists: nothing was removed, .*\n0 removed\n$/)]);
  const { stdout: line } = await run(['remove', 'vists', '--json'], none);
  expect(JSON.parse(line)).toEqual({ of: 'vists', removed: false, streams: 0 });
});

test('fold remove counts a kind that it has removed', async () => {
  const { stdout } = await run(['remove', 'visits'], { removed: 2, kept: 0, next: null });
  expect(stdout).toBe('visits: removed from 2 streams\n1 removed\n');
});

test.each([
  ['cannot be rebuilt', false, 1],
  ['is already being rebuilt', true, 0],
])('fold rebuild --all names a stream that %s', async (why, running, expected) => {
  const skipped = [{ stream: '0.a', reason: `stream "0.a" ${why}`, running }];
  const { code, stderr } = await run(['rebuild', '--all'], { streams: 0, skipped, next: null });
  expect([code, stderr]).toEqual([expected, expect.stringContaining(`not begun: stream "0.a" ${why}`)]);
});
