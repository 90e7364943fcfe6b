import { type HttpResponse, json, listenPlainly } from '@tidemark/service-kit/plain';
import { systemClock, systemSleeper } from '@tidemark/service-kit/system';
import { printedBy } from '../testing/printed.ts';

const LARGE = '9007199254740993';
const CRM =
  `{"stream":"a/b","name":"crm","kind":"webhook","owner":null,"cursor":${LARGE},"head":${LARGE},"lag":0,"moved_at":"T",` +
  '"holder":null,"failure":{"at":"F","reason":"status 500\\u001b[2J","attempts":2},' +
  `"parked":[{"after":1,"last":${LARGE},"id":"msg_1","status":422,"at":"P","retry":true}]}`;
const HELD = CRM.replace('"holder":null', '"holder":{"worker":"relay-1","until":"U"}');
const splitWith = (row: string): string =>
  `${CRM.slice(0, -1)},"partitions":2,"partition_rows":[${row.replace('a/b', 'a~1of2')}]}`;
const MISSING: HttpResponse = { status: 404, body: '{"error":"none"}' };

/** Runs the command against a relay that gives these answers in turn. */
async function consumers(line: string, ...answers: HttpResponse[]) {
  const asked: string[] = [];
  const server = await listenPlainly(
    { host: '127.0.0.1', port: 0 },
    async ({ method, url }, body) => {
      asked.push(`${method} ${url} ${body}`.trim());
      return answers.shift() ?? MISSING;
    },
    1024,
  );
  const printed = await printedBy(['consumers', ...line.split(' ').filter(Boolean), '--relay', server.url]);
  await server.close();
  return { ...printed, asked };
}

test('the list goes on after an empty page, keeps every digit, and escapes a reason', async () => {
  const { stdout } = await consumers(
    '',
    json('{"consumers":[],"next":"x"}'),
    json(`{"consumers":[${CRM}],"next":null}`),
  );
  expect(stdout).toBe(
    `a/b  crm  webhook  cursor ${LARGE} since T  lag 0  no holder  1 parked  attempt 2 failed at F: status 500\\u001b[2J\n` +
      '1 consumer or webhook\n',
  );
  expect((await consumers('show a/b crm', json(CRM))).stdout).toContain(
    `parked   ${LARGE}: the ops after 1 got status 422 at P, as msg_1; a retry is waiting\n`,
  );
});

test('seqs reach the relay with every digit', async () => {
  const route = '/v1/streams/a%2Fb/consumers/crm';
  expect((await consumers(`move a/b crm 0${LARGE}`, json(CRM))).asked).toEqual([
    `POST ${route}/move {"cursor":${LARGE},"old_stream":true}`,
  ]);
  expect((await consumers('retry a/b crm all', json(CRM), json(CRM))).asked[1]).toBe(
    `POST ${route}/parked/${LARGE}/retry`,
  );
});

test('what was not done does not look like success', async () => {
  expect(await consumers('')).toMatchObject({
    code: 5,
    stdout: '',
    stderr: expect.stringContaining('404'),
  });
  expect(await consumers('remove s typo')).toMatchObject({ code: 5, asked: ['GET /v1/streams/s/consumers/typo'] });
  expect(await consumers('drop s crm 7')).toMatchObject({ code: 5, stdout: '0 dropped, 1 not\n' });
  expect(await consumers('create 0.s crm --from head --owner me', json(CRM))).toMatchObject({
    stdout: `crm already exists, and was not changed: cursor ${LARGE}, lag 0\n`,
    asked: ['PUT /v1/streams/0.s/consumers/crm {"from":"head","owner":"me"}'],
  });
  const onEmptyStream = { status: 201, body: CRM.replaceAll(LARGE, '0') };
  expect((await consumers('create a/b crm --from 0', MISSING, MISSING, onEmptyStream)).stdout).toContain(
    'a/b has no ops yet',
  );
});

test.each(['show s', 'create s n', 'create s n --from x', 'move s n', 'move s n 1.5', 'retry s n', 'drop s n all'])(
  '%s is refused before anything is sent',
  async (line) => expect(await consumers(line)).toMatchObject({ code: 2, asked: [] }),
);

test('PAR-7: retry all reaches the parked batches of the partitions', async () => {
  const { asked, code } = await consumers('retry a/b crm all', json(splitWith(CRM)), json(CRM), json(CRM));
  expect([code, asked.length, asked[2]]).toEqual([0, 3, `POST /v1/streams/a~1of2/consumers/crm/parked/${LARGE}/retry`]);
});

test('a move of a split table to 0 moves its partitions, unless it has --old-stream', async () => {
  const responses = [json(splitWith(CRM)), json(CRM)];
  expect((await consumers('move a/b crm 0', ...responses)).asked).toHaveLength(2);
  expect((await consumers('move a/b crm 0 --old-stream', ...responses)).asked).toHaveLength(1);
});

test('show says why a resend was not sent', async () => {
  const { stdout } = await consumers('show s crm', json(CRM.replace('"retry":true', '"unsent":"a filter"')));
  expect(stdout).toContain('the ops after 1 were not sent (a filter) at P');
});

describe('remove', () => {
  const DELETION = 'DELETE /v1/streams/s/consumers/crm';
  const forSecs = (secs: number, row: string): HttpResponse[] => Array(2 * secs).fill(json(row));
  let nowMs: number;

  beforeEach(() => {
    nowMs = 0;
    jest.spyOn(systemClock, 'monotonic').mockImplementation(() => nowMs);
    jest.spyOn(systemSleeper, 'sleep').mockImplementation(async (ms) => void (nowMs += ms));
  });
  afterEach(() => jest.restoreAllMocks());

  test.each([
    ['a webhook that no relay runs', '', 12, forSecs(15, CRM)],
    ['the webhook of a relay that has died', '', 42, [...forSecs(31, HELD), ...forSecs(15, CRM)]],
    ['a running webhook', '--force', 0, forSecs(1, HELD)],
    ['a consumer', '', 0, forSecs(1, HELD.replace('webhook', 'consumer'))],
  ])('deletes %s with the options "%s" after %d seconds', async (_, options, secs, responses) => {
    const { code, asked } = await consumers(`remove s crm ${options}`, ...responses);
    expect([code, asked.at(-1), nowMs]).toEqual([0, DELETION, secs * 1000]);
  });

  test.each([
    ['a second relay takes over', [...forSecs(11, CRM), ...forSecs(30, HELD)]],
    ['a relay runs in one partition', forSecs(40, splitWith(HELD))],
  ])('refuses a webhook that %s', async (_, responses) => {
    const { code, asked, stderr } = await consumers('remove s crm', ...responses);
    expect([code, stderr]).toEqual([1, expect.stringContaining('nothing was removed: a relay still runs crm')]);
    expect(asked).not.toContain(DELETION);
  });
});

test("resend says when no relay runs the webhook, and which op a split table's name means", async () => {
  const { asked, stdout } = await consumers(`resend s crm ${LARGE} 2`, json(HELD), json(splitWith(CRM)));
  expect(asked[0]).toBe(`POST /v1/streams/s/consumers/crm/resend/${LARGE}`);
  expect(stdout).toContain(`${LARGE}: will be sent again, and`);
  expect(stdout).toContain('2: the op from before the split will be sent again once a relay runs the webhook');
});
