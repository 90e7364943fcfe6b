import { type HttpResponse, json, listenPlainly } from '@tidemark/service-kit/plain';
import { playDemo } from '../start/demo.ts';
import { main } from '../testing/main.ts';

const BASE = 1_798_240_348_633_000;

let printed = '';
let close = async () => {};
beforeEach(() => {
  printed = '';
  const print = (text: unknown, ...rest: unknown[]) => {
    printed += String(text).startsWith('{') ? text : '';
    rest.forEach((done) => typeof done === 'function' && done());
    return true;
  };
  for (const stream of [process.stdout, process.stderr]) jest.spyOn(stream, 'write').mockImplementation(print);
});
afterEach(() => (jest.restoreAllMocks(), close()));

const rows = () =>
  printed
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
const body = (value: object) => json(JSON.stringify(value));
const NOT_FOUND = { status: 404, body: '{}' };

/** Each service is below its name. */
async function serve(answer: (url: URL) => HttpResponse | undefined) {
  const server = await listenPlainly({ host: '127.0.0.1', port: 0 }, async (request) => {
    await request.toArray();
    return answer(new URL(request.url!, 'http://127.0.0.1')) ?? NOT_FOUND;
  });
  close = () => server.close();
  return { relay: `${server.url}/relay`, fold: `${server.url}/fold`, ingest: `${server.url}/ingest` };
}

const mark = (folded_through: number, head: number, lag_ops: number) => ({ folded_through, head, lag_ops });
const RESTORED = body({ jumps: [[1, BASE]] });

test.each<[string, number, object | null, HttpResponse, number | null]>([
  ['without new ops', 10, mark(BASE, BASE, 0), RESTORED, 0],
  ['whose watermark is at the base', BASE + 2, mark(BASE, BASE + 2, 2), RESTORED, 2],
  ['whose watermark is before the jump', BASE + 2, mark(7, BASE + 2, 5), RESTORED, 5],
  ['that grows during the survey', BASE + 3, mark(BASE, BASE + 2, 2), RESTORED, 3],
  ['with old ops and no watermark', 10, null, RESTORED, 10],
  ['with new ops and no watermark', BASE + 2, null, RESTORED, null],
  ['whose view has lost ops', 10, mark(15, BASE, 0), RESTORED, -5],
  ['whose view is ahead in the new timeline', BASE + 2, mark(BASE + 3, BASE + 2, 0), RESTORED, -1],
  ['that is folded from another copy', 10, mark(BASE + 2, BASE + 2, 0), RESTORED, 8 - BASE],
])('LIF-14: status and doctor judge a restored stream %s', async (_, head, folded, jumps, lag) => {
  const routes: Record<string, HttpResponse> = {
    '/relay/readyz': body({ status: 'ok', checks: { op_store: 'ok' } }),
    '/relay/v1/streams': body({ streams: [{ stream: 's', head }], next: null }),
    '/fold/readyz': body({ status: 'ok', checks: { views: 'ok' } }),
    '/fold/v1/fold': body({ pending: 1, lag_ops: 0, oldest_ms: 0, feed_fault: null, stuck: [] }),
    '/fold/v1/fold/streams': body({ streams: folded ? [{ stream: 's', ...folded }] : [], next: null }),
    '/fold/v1/fold/lag/any': jumps,
  };
  const moved = body({ streams: [{ stream: 's', ...mark(BASE + 9, BASE + 9, 0) }], next: null });
  const { relay, fold } = await serve((url) => (url.searchParams.has('prefix') ? moved : routes[url.pathname]));
  for (const command of ['status', 'doctor']) await main([command, '--json', '--relay', relay, '--fold', fold]);
  const [status, doctor] = rows();
  expect([status.streams[0].lag, status.totals.lag]).toEqual([lag, lag && Math.max(0, lag)]);
  expect(JSON.stringify(doctor).includes('s is folded beyond its head')).toBe(lag !== null && lag < 0);
});

test.each([1, 2, 3, 4, 5, 6, 9])('tail --last %i counts back across restores', async (last) => {
  const bases = [BASE, BASE + 1_000_000];
  const seqs = [1, 2, 3, BASE + 1, BASE + 1_000_001, BASE + 1_000_002];
  const op = { envelope_version: 1, lamport: 1, site: 1, target_kind: 'k', target_id: 'i', field: 'f', op_type: 'set' };
  const { relay } = await serve(({ pathname, searchParams }) => {
    if (pathname.endsWith('/head')) return body({ head: seqs.at(-1) });
    if (!pathname.endsWith('/ops')) return undefined;
    const since = Number(searchParams.get('since'));
    const page = seqs.filter((seq) => seq > since).slice(0, Number(searchParams.get('limit')));
    const end = seqs.findLast((seq) => seq <= (bases.find((base) => base >= since) ?? Infinity))!;
    const ops = page.map((seq) => ({ ...op, op_id: `${seq}`, author: 'a', wall_clock: '' }));
    const isLost = since > end && !bases.includes(since);
    return { ...body({ ops, next: page.at(-1) }), headers: isLost ? { 'tidemark-lost-after': `${end}` } : {} };
  });
  await main(['tail', 's', '--last', `${last}`, '--limit', '1', '--json', '--relay', relay]);
  expect(rows()).toMatchObject([{ op_id: `${seqs.slice(-last)[0]}` }]);
});

test.each([
  ['its watermark', BASE, 0],
  ['a seq that the restore has lost', 15, 1],
  ['a seq above the base', BASE + 1, 1],
])('pull --since on an idle restored stream with %s', async (_, since, exitCode) => {
  const { relay } = await serve(({ pathname }) =>
    pathname.endsWith('/head') ? body({ head: 10, bases: [BASE] }) : body({ ops: [], next: since }),
  );
  expect(await main(['pull', 's', '--since', `${since}`, '--relay', relay])).toBe(exitCode);
});

const OWNED = body({ archive: true, rules: true, problems: [] });
const lost = (...problems: string[]) => body({ problems, next: null });

test.each<[string, HttpResponse, HttpResponse, string[], number]>([
  [
    'a problem',
    body({ archive: false, rules: false, problems: ['TIDEMARK_ARCHIVE is not set'] }),
    lost(),
    ['error'],
    1,
  ],
  ['no problem', OWNED, lost(), ['ok'], 0],
  ['a lost segment', OWNED, lost('the archive lacks a file'), ['error'], 1],
  ['only some segments', OWNED, NOT_FOUND, ['skipped'], 2],
])('doctor judges a relay that reports %s of its archive', async (_, answer, lastStep, levels, exitCode) => {
  const routes: Record<string, HttpResponse> = {
    '/relay/readyz': body({ status: 'ok', checks: { op_store: 'ok' } }),
    '/relay/v1/caller': body({ name: null, grants: [] }),
    '/relay/v1/log/retention': answer,
    '/relay/v1/log/lost': body({ problems: [], next: 'a&b' }),
    '/relay/v1/log/lost?after=a%26b': lastStep,
  };
  const { relay } = await serve(({ pathname, search }) => routes[pathname + search]);
  expect(await main(['doctor', '--json', '--relay', relay])).toBe(exitCode);
  const findings: { level: string; what: string }[] = rows()[0].findings;
  expect(findings.filter(({ what }) => /archive/i.test(what)).map(({ level }) => level)).toEqual(levels);
});

test.each([0, BASE])('demo counts the folded ops of a restored log from the watermark %i', async (before) => {
  const results = Array.from({ length: 1000 }, (_, at) => ({ index: at + 1, ok: true, op: '0'.repeat(32) }));
  const urls = await serve(({ pathname, search }) => {
    if (pathname.endsWith('/watermark')) return body({ folded_through: search === '' ? before : BASE + 1000 });
    if (pathname.endsWith('/tables')) return body({ tables: [{ name: 'events', id_field: 'event_id' }] });
    if (pathname.endsWith('/ingest')) return body({ results });
    if (pathname.endsWith('/lag')) return RESTORED;
    return body({ pending: 0, head: BASE + 1000, documents: [] });
  });
  await playDemo(urls, undefined, true);
  expect(rows()).toMatchObject([{ folded: 1000 }]);
});
