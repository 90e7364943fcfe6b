/** Values, filters and deletion as an application meets them: through the plain client. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import {
  type DocumentsPage,
  type FoldClient,
  type RelayClient,
  type Writer,
  connectFold,
  connectRelay,
  writer,
} from '@tidemark/libs-client/plain';
import { ServiceProcess } from '../testing/service-process.ts';

const entry = (opType: string, read: string, write: object) => ({
  when: { op_type: opType },
  read: { value: read },
  writes: [{ kind: 'good', id: '{target_id}', ...write }],
});

/** `size` and `sizes` have an index; `weight` and `weights` get the same values without one. */
const SHOP = {
  revision: 0,
  documents: {
    good: {
      size: { merge: 'last', indexed: true },
      sizes: { merge: 'set', indexed: true },
      weight: 'last',
      weights: 'set',
      sold: 'counter',
      status: 'latest',
    },
  },
  ops: [
    entry('set', 'json', { set: { size: '{value}', weight: '{value}' } }),
    entry('add', 'json', { add: { sizes: '{value}', weights: '{value}', status: '{value}' } }),
    entry('count', 'integer', { count: { sold: '{value}' } }),
    { when: { op_type: 'delete' }, writes: [{ kind: 'good', id: '{target_id}', delete: true }] },
  ],
};

let folder: string;
let relay: RelayClient;
let fold: FoldClient;
let hasIndexes: boolean;
const services: ServiceProcess[] = [];

beforeEach(() => void (folder = mkdtempSync(path.join(os.tmpdir(), 'tidemark-documents-'))));
afterEach(async () => {
  await Promise.all(services.splice(0).map((service) => service.destroy()));
  rmSync(folder, { recursive: true });
});

export async function runOn(stores: Record<string, string>): Promise<void> {
  const FOLD_REDUCERS = path.join(folder, 'reducers.json');
  writeFileSync(FOLD_REDUCERS, JSON.stringify({ version: 1, domains: { shop: SHOP } }));
  const env = { ...stores, TIDEMARK_DATA: folder, RELAY_ADDR: '127.0.0.1:0', FOLD_ADDR: '127.0.0.1:0', FOLD_REDUCERS };
  const start = async (name: 'relay' | 'fold-worker') => {
    const service = new ServiceProcess(name, env);
    services.push(service);
    return { url: (await service.listening()).url };
  };
  hasIndexes = stores.FOLD_VIEWS !== 'dynamodb';
  relay = connectRelay(await start('relay'));
  fold = connectFold(await start('fold-worker'));
  if (hasIndexes) await services.at(-1)!.logs(({ message }) => message === 'indexes are ready');
  const checks = [oddValues, ranges, oddBounds, mergedFields, events, writeAfterDeletion, wrongClock];
  for (const check of checks) await check(check.name);
}

async function folded(stream: string, me: Writer): Promise<void> {
  const { highestSeq, refused, error } = await me.push(relay, stream);
  expect([refused, error]).toEqual([[], null]);
  await fold.documents(stream, 'none', { minSeq: highestSeq });
}

/** The ids on all pages. */
async function found(stream: string, where: Record<string, unknown>, limit = 7): Promise<string[]> {
  const ids: string[] = [];
  let after: string | null = null;
  do {
    const page: DocumentsPage = await fold.documents(stream, 'good', { where, limit, after });
    ids.push(...page.documents.map(({ id }) => id));
    after = page.next;
  } while (after !== null);
  return ids;
}

async function oddValues(stream: string): Promise<void> {
  const me = writer();
  const deepest: unknown = JSON.parse('['.repeat(512) + ']'.repeat(512));
  const values = ['', '12', 'null', 'a\0\r\n\u2028😀', 1e21, 5e-324, null, false, { a: [{}] }, deepest];
  const names = [' ', '#', '%2F', '+', '?a=b', '\\', '__proto__', 'a/b', 'é'.repeat(100), '😀'];
  names.forEach((name, nth) => me.set('a/b', name, name, values[nth]));
  await folded(stream, me);
  const written = names.map((name, nth) => JSON.stringify({ [name]: values[nth] }));
  const single = await Promise.all(names.map((name) => fold.document(stream, 'a/b', name)));
  const list = await fold.documents(stream, 'a/b');
  const { value: snapshot } = await fold.changes(stream, 'a/b').next();
  for (const documents of [single, list.documents, snapshot?.documents])
    expect(documents?.map((document) => JSON.stringify(document?.fields))).toEqual(written);
}

async function ranges(stream: string): Promise<void> {
  const me = writer({ domain: 'shop' });
  const goods = Array.from({ length: 150 }, (_, n) => ({ id: `g${100 + n}`, size: ((n * 37) % 150) / 2 }));
  for (const { id, size } of goods) me.set('good', id, '', size);
  for (const { id } of goods.splice(20, 10)) me.delete('good', id);
  me.write({ targetKind: 'good', targetId: 'g101', field: '', opType: 'add', value: '7' });
  await folded(stream, me);
  const meant = goods.filter(({ size }) => size >= 2.5 && size < 70).map(({ id }) => id);
  expect(await found(stream, { size: { gte: 2.5, lt: 70 } })).toEqual(meant);
  expect(await found(stream, { size: { gte: 2.5, lt: 70 } }, 110)).toEqual(meant);
  expect(await found(stream, { weight: { gt: 2, lte: 69.5 } })).toEqual(meant);
  expect(await found(stream, { size: { gte: 2.5 }, weight: { lt: 70 } })).toEqual(meant);
  // The narrower of two indexes is used: it has no further document, so the first page is known to be the last.
  const page = await fold.documents(stream, 'good', { where: { size: { gte: 0 }, sizes: 7 }, limit: 1 });
  expect(page).toMatchObject({ documents: [{ id: 'g101' }], next: hasIndexes ? null : 'g101' });
}

/** An index changes the speed, never the result. */
async function oddBounds(stream: string): Promise<void> {
  const me = writer({ domain: 'shop' });
  const bounds = ['', '1', 'B', 'a', '\uffff', '😀', true, false, 0, 1, -1, 0.1, 2 ** 60, 1e20, 1e23, 5e-324, 1.7e308];
  const digits = ['1.0', '-0', '0.10000000000000001', '100000000000000000001', '1152921504606847000.0'];
  const texts = [...bounds.map((bound) => JSON.stringify(bound)), ...digits, 'null', '[1]', '"\\u0061"'];
  for (const text of texts) me.setText('good', text, '', text);
  await folded(stream, me);
  for (const bound of bounds)
    for (const test of ['eq', 'gt', 'gte', 'lt', 'lte']) {
      if (['lt""', 'ltfalse', 'gttrue'].includes(test + JSON.stringify(bound))) {
        await expect(found(stream, { size: { [test]: bound } })).rejects.toMatchObject({ status: 400 });
        continue;
      }
      const by = async (field: string) => [test, bound, await found(stream, { [field]: { [test]: bound } }, 100)];
      expect(await by('size')).toEqual(await by('weight'));
    }
}

/** A filter tests what the document shows. */
async function mergedFields(stream: string): Promise<void> {
  for (const value of ['1', '20']) {
    const till = writer({ domain: 'shop' });
    till.saw((await fold.documents(stream, 'good')).documents);
    for (const opType of ['add', 'count']) till.write({ targetKind: 'good', targetId: 'a', field: '', opType, value });
    await folded(stream, till);
  }
  const met = [{ sold: 21 }, { status: 20 }, { sizes: 1 }, { weights: { gt: 2, lt: 30 } }];
  const unmet = [{ sold: 20 }, { status: 1 }, { sizes: { gt: 2, lt: 10 } }, { weights: { gt: 2, lt: 10 } }];
  const results = await Promise.all([...met, ...unmet].map((where) => found(stream, where)));
  expect(results).toEqual([...met.map(() => ['a']), ...unmet.map(() => [])]);
}

async function events(stream: string): Promise<void> {
  const me = writer({ domain: 'event' });
  me.setText('good', 'a', 'body', '{"type":"paid","order":{"id":9007199254740993},"tags":["bio","rye"]}');
  me.setText('good', 'b', 'body', '{"type":"paid","order":{"id":9007199254740992},"size":3}');
  await folded(stream, me);
  const filters = [{ type: 'paid' }, { '/order/id': 9007199254740993n }, { tags: 'rye' }, { size: 3 }];
  expect(await Promise.all(filters.map((where) => found(stream, where)))).toEqual([['a', 'b'], ['a'], ['a'], ['b']]);
  expect(await fold.documents(stream, 'good', { where: { 'body.type': 'paid' } })).toMatchObject({
    documents: [],
    warning: 'where: no document has "body.type", so write "type"',
  });
}

/** Another client, whose clock is an hour ahead, deletes a document. Whoever has seen that can create it again. */
async function writeAfterDeletion(stream: string): Promise<void> {
  const pushAhead = async (opType: string) => {
    const lamport = Date.now() + 3_600_000 + (opType === 'delete' ? 1000 : 0);
    const op = {
      opId: opType,
      lamport,
      site: 1,
      targetKind: 'item',
      targetId: 'a',
      field: 'title',
      opType,
      value: '1',
    };
    await fold.documents(stream, 'none', { minSeq: (await relay.push(stream, [op])).highestSeq });
  };
  await pushAhead('set');
  const live = fold.changes(stream, 'item');
  await live.next();
  await pushAhead('delete');
  const pages = {
    change: (await live.next()).value,
    snapshot: (await fold.changes(stream, 'item', { limit: 9 }).next()).value,
    prefix: (await fold.changes(stream, 'item', { prefix: 'a' }).next()).value,
    list: await fold.documents(stream, 'item'),
  };
  const [single, unaware] = [writer(), writer()];
  expect(await fold.document(stream, 'item', 'a', { seenBy: single })).toBeNull();
  const writers = new Map(Object.entries({ single, unaware }));
  for (const [way, page] of Object.entries(pages)) {
    const me = writer();
    if (page) me.saw(page);
    writers.set(way, me);
  }
  for (const [way, me] of writers) {
    me.set('item', 'a', way, true);
    await folded(stream, me);
  }
  const { fields = {} } = (await fold.document(stream, 'item', 'a')) ?? {};
  expect(Object.keys(fields)).toEqual(['change', 'list', 'prefix', 'single', 'snapshot']);
}

/** The relay's own answers tell the writer its time. */
async function wrongClock(stream: string): Promise<void> {
  const wrong = writer({ clock: { now: () => Date.now() + 365 * 86_400_000, monotonic: () => 0 } });
  wrong.set('item', 'a', 'title', 'Salt');
  await folded(stream, wrong);
  const document = await fold.document(stream, 'item', 'a');
  expect(Math.abs(Number(document?.lamport) - Date.now())).toBeLessThan(600_000);
}
