import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { anOp } from '@tidemark/op-store/testing';
import { type HttpResponse, json, listenPlainly } from '@tidemark/service-kit/plain';
import { encodePage } from '@tidemark/wire';
import { printedBy } from '../testing/printed.ts';

let lake: string;
beforeEach(() => void (lake = mkdtempSync(path.join(os.tmpdir(), 'tidemark-export-'))));
afterEach(() => rmSync(lake, { recursive: true }));

const EVENT = {
  domain: 'event',
  targetKind: 'calls',
  field: 'body',
  opType: 'set',
  value: '{}',
  wallClock: '2026-01-01',
};

function page(seqs: readonly number[], next: number): HttpResponse {
  const ops = seqs.map((seq) => anOp({ ...EVENT, opId: String(seq) }));
  return json(encodePage(ops, BigInt(next)).toString());
}

async function exported(ends: object, pull: (since: number, limit: number) => HttpResponse, ...options: string[]) {
  const server = await listenPlainly({ host: '127.0.0.1', port: 0 }, async ({ url = '' }) => {
    if (url === '/v1/tables?for=read') return json('{"tables":[{"name":"calls"}]}');
    const query = new URLSearchParams(url.split('?')[1]);
    return url.endsWith('/head')
      ? json(JSON.stringify(ends))
      : pull(Number(query.get('since')), Number(query.get('limit')));
  });
  const args = ['export', 'calls', lake, '--relay', server.url, '--ingest', server.url, ...options];
  return printedBy(args).finally(() => server.close());
}

test('pages that end among unused seqs, or are empty there, lose no event and shift no seq', async () => {
  const pull = (since: number, limit: number) => {
    const seqs = [1, 3, 40, 42, 90].filter((seq) => seq > since && seq <= since + 10).slice(0, limit);
    return page(seqs, seqs.length === limit ? seqs.at(-1)! : Math.min(since + 10, 95));
  };
  const { stdout } = await exported({ head: 95, erased_through: 0 }, pull, '--rows', '3');
  expect(stdout).toBe('0.calls: added 5 events; total: 5, files: 2, through seq 90\n');
  expect(
    readdirSync(path.join(lake, '0.calls'))
      .map((name) => Number.parseInt(name))
      .sort(),
  ).toEqual([1, 41]);
});

test('EXP-7: only the ranges that are gone are skipped, not all ops below the floor', async () => {
  const gone = (floor: number) => ({
    status: 410,
    body: '{"error":"gone"}',
    headers: { 'tidemark-floor': `${floor}` },
  });
  const pull = (since: number) => [page([1], 1), gone(2), page([3], 3), gone(4), page([5], 5), page([], 5)][since]!;
  const { stdout } = await exported({ head: 5, floor: 4, erased_through: 0 }, pull, '--skip-missing', '--json');
  expect(JSON.parse(stdout)).toMatchObject({ events: 3, gaps: 2, through: 5 });
});

test('EXP-5: events that are erased while they are read reach no file', async () => {
  const ends = { head: 1, erased_through: 0 };
  expect(await exported(ends, () => page([++ends.erased_through], 1))).toMatchObject({ code: 0 });
  expect(readdirSync(lake)).toEqual([]);
});

test('a relay that cannot report erasures is refused', async () => {
  expect(await exported({ head: 1 }, () => page([1], 1))).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('too old'),
  });
});

test("a stream's name is refused with the name of its table", async () => {
  const server = await listenPlainly({ host: '127.0.0.1', port: 0 }, async () => json('{"tables":[{"name":"calls"}]}'));
  const result = await printedBy(['export', '0.calls', lake, '--ingest', server.url]).finally(() => server.close());
  expect(result).toMatchObject({ code: 5, stderr: '0.calls is a stream: use the table name, calls\n' });
});
