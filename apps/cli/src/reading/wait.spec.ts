import { listenPlainly } from '@tidemark/service-kit/plain';
import { waitUntilFolded } from '../ingest/wait.ts';
import { Api } from '../kit/api.ts';
import { EXIT } from '../kit/terminal.ts';

let close = async () => {};
afterEach(() => close());

/** Waits for an upload at services that expect exactly these requests. */
async function waitAt(...steps: [route: string, status: number, body: object][]): Promise<bigint> {
  const server = await listenPlainly({ host: '127.0.0.1', port: 0 }, async ({ url }) => {
    const [route, status, body] = steps.shift()!;
    return url!.includes(route) ? { status, body: JSON.stringify(body) } : { status: 400, body: `unexpected ${url}` };
  });
  close = () => server.close();
  const [relay, fold] = [new Api('relay', server.url), new Api('fold', server.url)];
  return waitUntilFolded(relay, fold, '0.calls', () => {}, { stored: 'last', duplicate: null });
}

const marks = (...partitions: number[]) => ({ folded_through: 1, partitions });

test('PAR-5: --wait goes beyond the last op, until each partition has reached the head that it had', async () => {
  const folded = await waitAt(
    ['min_op=last', 200, marks(1, 0)],
    ['/v1/intake/0', 200, { pending: 0, oldest_ms: 0 }],
    ['min_seq=head', 504, { ...marks(1, 0), heads: [1, 5, 5] }],
    ['min_seq=head', 504, { ...marks(50, 4), heads: [1, 60, 60] }],
    ['min_seq=head', 504, { ...marks(70, 5), heads: [1, 90, 90] }],
  );
  expect(folded).toBe(76n);
});

test('PAR-6: --wait fails if it may not see the queues of the partitions', async () => {
  await expect(
    waitAt(['min_op=last', 200, marks(1, 0)], ['/v1/intake/0', 403, { error: 'no grant' }]),
  ).rejects.toMatchObject({
    exitCode: EXIT.denied,
    message: expect.stringMatching(/the events are stored.*needs observe/),
  });
});
