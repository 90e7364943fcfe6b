import { randomBytes } from 'node:crypto';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { repairView, withBuiltIn } from '@tidemark/fold';
import { ManualTime } from '@tidemark/kernel/testing';
import type { OpStore } from '@tidemark/op-store';
import { connectSqliteInline } from '@tidemark/op-store/sqlite/testing';
import { anOp } from '@tidemark/op-store/testing';
import { json, listenPlainly } from '@tidemark/service-kit/plain';
import { FIRST_EPOCH, NOTHING_FOLDED, type Views, NO_REVISIONS } from '@tidemark/views';
import Sqlite from 'better-sqlite3';
import { main } from '../testing/main.ts';
import { openScratchViews } from '../wiring.ts';

let folder: string;
let opStore: OpStore;
let views: Views;
let printed: string;

const set = (n: number, targetId = `d${n}`) =>
  anOp({
    opId: `op${n}`,
    lamport: BigInt(n),
    domain: 'notes',
    targetKind: 'item',
    targetId,
    field: 'title',
    opType: 'set',
    value: `right ${n}`,
  });

/** The stream `s` has the documents d1 to d3; d3 is deleted. */
beforeEach(async () => {
  folder = mkdtempSync(path.join(tmpdir(), 'tidemark-verify-spec-'));
  jest.replaceProperty(process, 'env', { TIDEMARK_DATA: folder });
  const clock = new ManualTime();
  ({ opStore } = await connectSqliteInline(path.join(folder, 'relay.sqlite'), clock));
  await opStore.append('s', [set(1), set(2), set(3), { ...set(4, 'd3'), field: '', opType: 'delete' }]);
  views = await openScratchViews(folder);
  const reducers = withBuiltIn([]);
  const revisions = { ...NO_REVISIONS, reducers: new Map(reducers.map(({ domain, revision }) => [domain, revision])) };
  await views.saveMark('s', FIRST_EPOCH, NOTHING_FOLDED, 0, revisions);
  await repairView({ opStore, views, reducers, clock }, 's');
  const print = (text: unknown, ...rest: unknown[]) => {
    printed += String(text);
    for (const done of rest) if (typeof done === 'function') done();
    return true;
  };
  for (const stream of [process.stdout, process.stderr]) jest.spyOn(stream, 'write').mockImplementation(print);
});

afterEach(async () => {
  jest.restoreAllMocks();
  await closeStores();
  rmSync(folder, { recursive: true });
});

const closeStores = () => Promise.all([opStore.close(), views.close()]);
const change = (file: string, sql: string) => new Sqlite(path.join(folder, file)).exec(sql).close();
const shown = async () => (await views.documents('s', 'item', null, 9)).documents;

async function tidemark(line: string): Promise<[code: number, printed: string]> {
  printed = '';
  return [await main(line.split(' ')), printed];
}
const saying = (text: string) => expect.stringContaining(text);

describe('LIF-17: verify --views --repair', () => {
  const REPAIR = 'log verify --views --repair';

  it.each([
    ['the value of an op', 'relay.sqlite', `UPDATE stream_rows SET value = 'damaged' WHERE seq = 2`, 2],
    ['the target of an op', 'relay.sqlite', `UPDATE stream_rows SET target_id = 'other' WHERE seq = 2`, 2],
    ['an op that deletes', 'relay.sqlite', `UPDATE stream_rows SET target_id = 'other' WHERE seq = 4`, 3],
    ['a value of the view', 'views.sqlite', `UPDATE cells SET value = '"damaged"' WHERE seq = 2`, 2],
  ])('keeps the view if %s has changed, because it cannot tell which side did', async (_, file, sql, seq) => {
    change(file, sql);
    const before = await shown();
    const [code, said] = await tidemark(REPAIR);
    expect([code, await shown()]).toEqual([1, before]);
    expect(said).toContain(`unknown whether the view or an op has changed: look at seq ${seq}\n`);
    expect(said).toMatch(/not repaired: .*tidemark fold rebuild/);
    expect(said).not.toContain('--repair rebuilds');
  });

  it('puts back what the view has lost', async () => {
    const before = await shown();
    change('views.sqlite', 'DELETE FROM cells WHERE seq = 1');
    expect(await tidemark(REPAIR)).toEqual([0, saying('repaired: 1')]);
    expect(await shown()).toEqual(before);
  });

  it('keeps a view that has lost one document, if an op of another is damaged and has a successor', async () => {
    change('views.sqlite', 'DELETE FROM cells WHERE seq = 1');
    change('relay.sqlite', `UPDATE stream_rows SET value = 'damaged' WHERE seq = 2`);
    await opStore.append('s', [{ ...set(5, 'd2'), field: 'colour' }]);
    const before = await shown();
    expect(await tidemark(REPAIR)).toEqual([1, saying('look at seq 2')]);
    expect(await shown()).toEqual(before);
  });
});

describe('LIF-17: verify does not pass', () => {
  it('a stream without a view', async () => {
    await opStore.append('new', [set(1)]);
    for (const line of ['log verify --views', 'log verify --views new'])
      expect(await tidemark(line)).toEqual([2, saying('new  not checked: it has no view')]);
    expect(await tidemark('log verify --views s')).toEqual([0, saying('not checked: 0')]);
  });

  it('a view whose ops were removed, before or after they were folded', async () => {
    await opStore.erase('s');
    await opStore.append('s', [set(5)]);
    expect(await tidemark('log verify')).toEqual([0, saying('1 ops through seq 5')]);
    expect(await tidemark('log verify --views')).toEqual([2, saying('not checked: its documents have outlived')]);
    change('views.sqlite', 'UPDATE marks SET floor = 4');
    expect(await tidemark('log verify --views')).toEqual([2, saying('not checked: its view lacks ops up to seq 4')]);
  });

  it('a document that differs and has a parked op', async () => {
    change('views.sqlite', 'DELETE FROM cells WHERE seq = 1');
    const { epoch } = (await views.mark('s'))!;
    await views.park('s', epoch, { seq: 1n, opId: 'op1', reason: 'too large', parkedAtMs: 0, attempts: 1 });
    expect(await tidemark('log verify --views')).toEqual([2, saying('["item","d1"]  not checked: a parked op')]);
  });

  it('a log that lacks its first op without an erasure', async () => {
    change('relay.sqlite', 'DELETE FROM stream_rows WHERE seq = 1');
    expect(await tidemark('log verify')).toEqual([1, saying('seq 1: the ops from here to 1 are missing')]);
  });

  it('but not a log whose streams were all erased', async () => {
    const ofRelay = await connectSqliteInline(path.join(folder, 'relay.sqlite'), new ManualTime());
    await ofRelay.lifetime.enable();
    await ofRelay.opStore.erase('s').finally(() => ofRelay.opStore.close());
    expect(await tidemark('log verify')).toEqual([0, saying('not checked: 0')]);
  });

  it('a log without streams', async () => {
    change('relay.sqlite', 'DELETE FROM stream_rows');
    change('views.sqlite', 'DELETE FROM marks');
    expect(await tidemark('log verify')).toEqual([2, saying('the log  not checked: it has no streams')]);
  });

  it.each(['relay.sqlite', 'views.sqlite', 'queue/queue.sqlite'])(
    'an empty or overwritten %s, and leaves it as it is',
    async (name) => {
      await closeStores();
      mkdirSync(path.join(folder, 'queue'));
      const file = path.join(folder, name);
      for (const [bytes, problem] of [
        [Buffer.alloc(0), 'is empty'],
        [randomBytes(8192), 'is damaged'],
      ] as const) {
        writeFileSync(file, bytes);
        expect(await tidemark('log verify')).toEqual([1, saying(`${file} ${problem}`)]);
        expect(readFileSync(file).equals(bytes)).toBe(true);
      }
    },
  );

  it('a queue whose first pages are whole', async () => {
    mkdirSync(path.join(folder, 'queue'));
    change('queue/queue.sqlite', 'CREATE TABLE messages (body); INSERT INTO messages VALUES (1)');
    const file = path.join(folder, 'queue/queue.sqlite');
    writeFileSync(file, readFileSync(file).fill(0xff, statSync(file).size / 2));
    expect(await tidemark('log verify')).toEqual([1, saying(`${file} is damaged`)]);
  });
});

test('doctor exits with 2 if a service that it asks does not show everything', async () => {
  const server = await listenPlainly({ host: '127.0.0.1', port: 0 }, async ({ url }) => {
    if (url === '/readyz') return json('{"status":"ok","checks":{"op_store":"ok"}}');
    return url === '/v1/caller' ? json('{"name":"ana","grants":[]}') : { status: 403, body: '{"error":"denied"}' };
  });
  const ended = await tidemark(`doctor --relay ${server.url}`).finally(() => server.close());
  expect(ended).toEqual([2, expect.stringMatching(/does not show you[^]*\n0 errors/)]);
});
