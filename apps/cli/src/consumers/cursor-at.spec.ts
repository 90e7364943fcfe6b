import { type HttpResponse, json, listenPlainly } from '@tidemark/service-kit/plain';
import { printedBy } from '../testing/printed.ts';

const at = (hour: number): string => new Date(Date.UTC(2020, 2, 1, hour)).toISOString();
/** Seqs have gaps, and do not fit a number. */
const seqOf = (index: number): bigint => (index < 0 ? 0n : 2n ** 60n + 3n * BigInt(index));

/** Moves a consumer on a stream whose ops have these hours. `gone` is a floor that only pulls report. */
async function move(
  hours: readonly (number | null)[],
  time: string,
  { floor = 0n, gone = 0n, status = 200, flags = [] as string[], isSplit = false } = {},
) {
  const log = hours.map((hour, index) => ({ seq: seqOf(index), wall_clock: hour === null ? '' : at(hour) }));
  let cursor: bigint | undefined;
  const pulledAfter: bigint[] = [];
  const partitions = isSplit ? '[{"stream":"partition","cursor":0}]' : '[]';
  const pull = (since: bigint, limit: number): HttpResponse => {
    pulledAfter.push(since);
    if (since < gone) return { status: 410, body: '{}', headers: { 'tidemark-floor': String(gone) } };
    const ops = log.filter(({ seq }) => seq > since && seq > floor).slice(0, Math.min(limit, 4));
    return { status, body: `{"ops":${JSON.stringify(ops, ['wall_clock'])},"next":${ops.at(-1)?.seq ?? since}}` };
  };
  const server = await listenPlainly(
    { host: '127.0.0.1', port: 0 },
    async ({ url = '' }, body) => {
      const [, since, limit] = /since=(\d+)&limit=(\d+)/.exec(url) ?? [];
      if (since !== undefined) return pull(BigInt(since), Number(limit));
      if (url.endsWith('/head')) return json(`{"head":${seqOf(hours.length - 1)},"floor":${floor}}`);
      if (url.endsWith('/move')) cursor = BigInt(String(body).replace(/\D/g, ''));
      return json(`{"cursor":${cursor ?? seqOf(1)},"lag":0,"partition_rows":${partitions}}`);
    },
    1024,
  );
  const printed = await printedBy(['consumers', 'move', 's', 'crm', time, '--relay', server.url, ...flags]);
  await server.close();
  return { ...printed, cursor, pulledAfter };
}

test.each([0, 1, 2, 3, 4, 9, 10, 11, 12])(
  'a move to hour %d stops before the first event of that time or later',
  async (hour) => {
    const hours = [1, 3, 2, 9, 1, 1, 1, 1, 10, 1, 1, 1, 1, 2, 11, 4, 12];
    expect(await move(hours, at(hour))).toMatchObject({
      code: 0,
      cursor: seqOf(hours.findIndex((one) => one >= hour) - 1),
    });
  },
);

test('a move prints its time in UTC, and says what it skips', async () => {
  expect((await move([1, 2, 3], '2020-03-01 03:00+01:00')).stdout).toBe(
    `crm was moved to ${at(2)}: cursor ${seqOf(0)}, lag 0\n`,
  );
  expect((await move([1, null, 3], at(4))).stdout.trim().split('\n')).toEqual([
    `crm was moved to ${at(4)}: cursor ${seqOf(2)}, lag 0`,
    'the stream has no op of that time or later',
    '1 ops before the cursor have no time in wall_clock',
    `it moved forward from cursor ${seqOf(1)}, and skips the ops between`,
  ]);
});

const refused = (code: number, text: string) => ({ code, cursor: undefined, stderr: expect.stringContaining(text) });

test.each(['floor', 'gone'])('a time among deleted ops is refused, and a later one is not (%s)', async (key) => {
  const deleted = { [key]: seqOf(1) };
  for (const hours of [
    [1, 2],
    [1, 2, 3, 4],
  ])
    expect(await move(hours, at(2), deleted)).toMatchObject(refused(1, `give ${seqOf(1)} instead of the time`));
  expect(await move([1, 2, 3, 4], at(4), deleted)).toMatchObject({
    cursor: seqOf(2),
    stdout: expect.stringContaining('not checked'),
  });
});

test('a bad time, a stream without times and a failed read move nothing', async () => {
  for (const time of ['yesterday', '2020-03-01', '2020-03-01T14:00', '2020-02-30T14:00Z'])
    expect(await move([1], time)).toMatchObject(refused(2, 'a time with Z or an offset'));
  expect(await move([1], '9999-01-01T00:00Z')).toMatchObject(refused(2, 'is in the future'));
  expect(await move([null, null], at(1))).toMatchObject(refused(1, 'the first 2 ops have no time'));
  expect(await move([1], at(2), { status: 503 })).toMatchObject(refused(3, '503'));
});

const since = (index: number) => ({ flags: ['--since', String(seqOf(index))] });

test('with --since a move reads only later ops, and says so', async () => {
  expect(await move([1, 2, 3, 4, 5], at(5), since(2))).toMatchObject({
    cursor: seqOf(3),
    pulledAfter: [seqOf(2), seqOf(2), seqOf(3)],
    stdout: expect.stringContaining(`the ops through seq ${seqOf(2)} were not checked`),
  });
  expect(await move([1, 2, 3, 4, 5], at(5), { ...since(0), gone: seqOf(2) })).toMatchObject({
    cursor: seqOf(3),
    stdout: expect.stringContaining('are deleted'),
  });
});

test('a --since that is too high, invalid or ambiguous moves nothing', async () => {
  for (const index of [1, 2, 9])
    expect(await move([1, 2, 3], at(2), since(index))).toMatchObject(refused(1, 'give a lower --since'));
  expect(await move([1], 'head', since(0))).toMatchObject(refused(2, 'the search for a time'));
  expect(await move([1], at(1), { flags: ['--since', 'monday'] })).toMatchObject(refused(2, 'give a seq'));
  expect(await move([1, 2, 3], at(3), { ...since(0), isSplit: true })).toMatchObject(refused(2, 'its own seqs'));
});
