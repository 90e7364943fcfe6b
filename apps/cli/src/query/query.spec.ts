import { type HttpResponse, json, listenPlainly } from '@tidemark/service-kit/plain';
import { printedBy } from '../testing/printed.ts';

afterEach(() => jest.restoreAllMocks());

/** By the end of the path. Responses are sent in turn, and the last one repeats. */
type Routes = Record<string, HttpResponse[]>;

async function query(options: string, routes: Routes) {
  const seen: string[] = [];
  const server = await listenPlainly({ host: '127.0.0.1', port: 0 }, async ({ url = '' }) => {
    seen.push(url.replace(/^\/v1\/(streams\/0.calls\/)?/, ''));
    const [, left = []] = Object.entries(routes).find(([end]) => url.split('?')[0]!.endsWith(end)) ?? [];
    return (left.length > 1 ? left.shift() : left[0]) ?? { status: 404, body: '{"error":"none"}' };
  });
  const line = `query calls usage --fold ${server.url} --relay ${server.url} ${options}`;
  return { ...(await printedBy(line.trim().split(' ')).finally(() => server.close())), seen };
}

const like = expect.stringMatching;

test('prints every digit, keeps text as text, and spells fields as the table file does', async () => {
  const long = 'x'.repeat(60);
  const rows = ['=1+1', '', null, long].map(
    (key) => `{"/d/c":${JSON.stringify(key)},"id":"1","count":1,"sum":{"/d/n":-9007199254740993.10}}`,
  );
  const routes = {
    '/usage': [json(`{"rows":[${rows}],"more":true,"undated":2}`, { 'tidemark-warning': 'no time: 2' })],
  };
  const lines = ["'=1+1", '""', '', long].map((key) => `${key},1,1,-9007199254740993.10\r\n`);
  expect(await query('--csv --arrived-to 00:00+01:00', routes)).toEqual({
    code: 0,
    stdout: `/d/c,id,count,sum./d/n\r\n${lines.join('')}`,
    stderr: '4 rows; --limit left out more\nwarning: no time: 2\n',
    seen: ['totals/usage?arrived_to=00%3A00%2B01%3A00'],
  });
  expect(await query('--json', routes)).toMatchObject({ stdout: `${rows.join('\n')}\n`, stderr: like(/no time: 2/) });
  expect((await query('', routes)).stdout).toMatch(
    /^\/d\/c +id +count +sum.\/d\/n\n=1\+1 [^]*x{60} +1 +1 +-9007199254740993.10\n$/,
  );
});

test('an empty invoice has a CSV header, and a hint about its cutoff', async () => {
  const routes = { '/usage': [json('{"rows":[],"columns":["a,b","count"],"more":false,"undated":0}')] };
  expect(await query('--csv --arrived-to 2024-10-02', routes)).toMatchObject({
    stdout: '"a,b",count\r\n',
    stderr: like(/imported after it/),
  });
  const late = await query('--json --arrived-from 2024-09-02 --arrived-to 2024-10-02', routes);
  expect(late).toMatchObject({ code: 0, stdout: '', stderr: '' });
});

test('QRY-2: ignores no option, and fails for an unknown total', async () => {
  for (const options of ['--by a --by b', '--csv --json', '--form x'])
    expect(await query(options, {})).toMatchObject({ code: 2, seen: [] });
  expect(await query('--wait', {})).toMatchObject({ code: 5, stdout: '' });
  const refused = await query('--wait --to=', { '/usage': [{ status: 400, body: '{"error":"to: expected a date"}' }] });
  expect(refused).toMatchObject({ code: 2, seen: ['totals/usage?to='] });
});

describe('QRY-5: --wait', () => {
  const result = (count: number) =>
    json(JSON.stringify({ rows: [{ count }], folded_through: count, cutoff: '2020-04-18T04:00:00.000Z' }));
  const queue = (time: string, pending = 0) =>
    json(JSON.stringify({ pending, oldest_ms: pending * 1e9 }), { date: `Sat, 18 Apr 2020 ${time} GMT` });
  const behind = { status: 504, body: '{"folded_through":0}' };
  const healthy = (): Routes => ({
    '/usage': [result(1), result(5)],
    '/intake/0': [queue('04:01:00')],
    '/head': [json('{"head":5}')],
    '/watermark': [behind, json('{}')],
    '/lag': [json('{"lag_ops":3}')],
  });

  test('waits for the rebuild of a changed total', async () => {
    const old = json('{"rows":[{"count":9}],"rebuilding":true}');
    const marks = [json('{}'), json('{"build":{"folded_through":2}}'), json('{"build":null}')];
    const routes = { ...healthy(), '/usage': [old, old, result(5)], '/watermark': marks };
    expect(await query('--wait --json', routes)).toMatchObject({ code: 0, stdout: '{"count":5}\n' });
  });

  test("waits for the cutoff on the relay's clock, then for the queue, and then for the fold", async () => {
    const intake = [queue('04:00:59'), queue('04:01:00'), queue('04:01:00', 4), queue('04:01:00')];
    const { seen, stdout, stderr } = await query('--wait --json', { ...healthy(), '/intake/0': intake });
    expect(stdout).toBe('{"count":5}\n');
    expect(stderr).not.toContain('warning');
    expect(seen.slice(1, 10)).toEqual([
      ...Array(4).fill('intake/0'),
      'dead-letters/0?limit=500',
      'head',
      ...Array(2).fill('watermark?min_seq=5&wait=2'),
      'totals/usage?min_seq=5&wait=25',
    ]);
  });

  test("names the table's dead letters", async () => {
    const letters = json('{"dead_letters":[{"id":7,"table":"calls"},{"id":8,"table":"other"}],"next":null}');
    const { stderr } = await query('--wait --json', { ...healthy(), '/dead-letters/0': [letters] });
    expect(stderr).toContain('warning: 1 dead letters of calls are not included (7)');
  });

  test.each<[what: string, routes: Routes, code: number, reason: RegExp]>([
    ['a distant cutoff', { '/intake/0': [queue('02:59:59')] }, 2, /more than an hour away/],
    ['no permission', { '/intake/0': [{ status: 403, body: 'needs observe' }] }, 4, /observe/],
    ['a relay without intake', { '/intake/0': [] }, 1, /RELAY_INTAKE=on/],
    ['a stuck queue', { '/intake/0': [4, 5, 6].map((pending) => queue('04:01:00', pending)) }, 3, /is not draining/],
    ['a stuck fold', { '/watermark': [behind] }, 3, /does not advance/],
    ['unknown dead letters', { '/dead-letters/0': [{ status: 503, body: '' }] }, 3, /503/],
  ])('prints nothing with %s', async (_what, routes, code, reason) => {
    let nowMs = 0;
    jest.spyOn(performance, 'now').mockImplementation(() => (nowMs += 61_000));
    expect(await query('--wait', { ...healthy(), ...routes })).toMatchObject({
      code,
      stdout: '',
      stderr: like(reason),
    });
  });
});
