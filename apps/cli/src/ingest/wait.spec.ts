import { listenPlainly } from '@tidemark/service-kit/plain';
import type { Table } from '../reading/table.ts';
import { waitForTotals, waitUntilFolded, warningsAbout } from './wait.ts';
import { Api } from '../kit/api.ts';
import { retrying } from '../kit/retrying-api.ts';
import { EXIT } from '../kit/terminal.ts';

let close = async () => {};
afterEach(async () => {
  jest.restoreAllMocks();
  await close();
});

type Step = [route: string, status: number, body: object];

/** Starts services that expect exactly these requests. */
async function serve(...steps: Step[]): Promise<{ relay: Api; fold: Api }> {
  const server = await listenPlainly({ host: '127.0.0.1', port: 0 }, async ({ url }) => {
    const step = steps.shift();
    if (step === undefined || !url!.includes(step[0])) return { status: 400, body: `unexpected ${url}` };
    const [, status, body] = step;
    return { status, headers: { 'retry-after': '0' }, body: JSON.stringify(body) };
  });
  close = () => server.close();
  return { relay: new Api('relay', server.url), fold: new Api('fold', server.url) };
}

async function waitAt(...steps: Step[]): Promise<bigint> {
  const { relay, fold } = await serve(...steps);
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

const UNTIL_HEAD: Step[] = [
  ['min_op=last', 504, { folded_through: 1 }],
  ['/v1/intake?', 200, { pending: 0 }],
  ['/head', 200, { head: 9 }],
];

test('--wait retries each of its requests after a 503', async () => {
  const stderr = jest.spyOn(process.stderr, 'write').mockReturnValue(true);
  const table: Table = { name: 'calls', id_field: 'id', totals: { usage: { by: [] } } };
  const mark = { folded_through: 9, revisions: { '(totals)': 0 }, build: null };
  const steps: Step[] = [
    ...UNTIL_HEAD,
    ['min_seq=9', 200, mark],
    ['/watermark', 200, mark],
    ['/watermark', 200, mark],
    ['/parked', 200, { parked: [], next: null }],
    ['/documents/usage', 200, { documents: [] }],
  ];
  const apis = await serve(...steps.flatMap((step): Step[] => [[step[0], 503, { error: 'busy' }], step]));
  const [relay, fold] = [retrying(apis.relay), retrying(apis.fold)];

  expect(await waitUntilFolded(relay, fold, '0.calls', () => {}, { stored: 'last', duplicate: null })).toBe(9n);
  await waitForTotals(fold, '0.calls', 9n, table, () => {});
  expect(await warningsAbout(fold, '0.calls', table, true)).toEqual([]);
  expect(stderr.mock.calls.map(([line]) => line)).toEqual(steps.map(() => expect.stringMatching(/retrying.*busy/)));
});

test.each([0, 1, 2, 3])('without retries, as in the demo, a 503 after %i requests ends the wait', async (count) => {
  await expect(waitAt(...UNTIL_HEAD.slice(0, count), ['/', 503, { error: 'stopping' }])).rejects.toThrow('stopping');
});

describe('with 40 seconds between the responses of the fold-worker', () => {
  async function waitSlowly(...steps: Step[]): Promise<bigint> {
    const { relay, fold } = await serve(...steps);
    let nowMs = 0;
    jest.spyOn(performance, 'now').mockImplementation(() => nowMs);
    const passTime = () => void (nowMs += 40_000);
    return waitUntilFolded(relay, fold, '0.calls', passTime, { stored: 'last', duplicate: null });
  }
  const late = (seq: number): Step => ['min_seq=9', 504, { folded_through: seq }];

  test('--wait fails when the fold has stood still for a minute', async () => {
    await expect(waitSlowly(...UNTIL_HEAD, late(1), late(1), late(1))).rejects.toMatchObject({
      exitCode: EXIT.unavailable,
      message: expect.stringContaining('the fold of 0.calls does not advance to seq 9'),
    });
  });

  test('--wait continues while the fold advances', async () => {
    const done: Step = ['min_seq=9', 200, { folded_through: 9 }];
    expect(await waitSlowly(...UNTIL_HEAD, late(1), late(2), late(3), done)).toBe(9n);
  });
});

test('--wait with a token that may only read waits for the op of the last duplicate', async () => {
  const denied: Step = ['/v1/intake?', 403, { error: 'no grant' }];
  const { relay, fold } = await serve(denied, ['min_op=last', 504, { folded_through: 1 }], denied, [
    'min_op=last',
    200,
    { folded_through: 2 },
  ]);
  expect(await waitUntilFolded(relay, fold, '0.calls', () => {}, { stored: null, duplicate: 'last' })).toBe(2n);
});
