import { withBuiltIn } from '@tidemark/fold';
import { until } from '@tidemark/kernel/testing';
import { anOp, writeLayout } from '@tidemark/op-store/testing';
import { OpenApiCheck } from '@tidemark/service-kit/testing';
import type { FoldRules } from '@tidemark/tables';
import { type Op, memberField } from '@tidemark/wire';
import document from '../../../docs/protocol/fold.openapi.json' with { type: 'json' };
import { STREAM, startFold } from './testing/fold.ts';

const [FIRST, SECOND, LAYOUT] = [`${STREAM}~1of2`, `${STREAM}~2of2`, `${STREAM}~layout`];
const totals = [{ name: 'sums', where: null, by: [], sum: [memberField('n')], min: [], max: [] }];
const FILES = new Map<string, FoldRules>([[STREAM, { table: 'events', revision: 1, indexed: [], totals }]]);
const check = new OpenApiCheck(document);
let restore: (base: bigint) => void;
let fold: Awaited<ReturnType<typeof startFold>>;

beforeEach(async () => {
  const tables = {
    rulesOf: (stream: string) => FILES.get(stream) ?? null,
    all: () => FILES,
    watch: () => ({ close() {} }),
  };
  const erasure = async (stream: string) => ({
    erasedThrough: await fold.opStore.floor(stream),
  });
  const timelines = { base: 0n, refresh: async () => {}, jumps: async () => [], erasure };
  restore = (base) => void (timelines.base = base);
  fold = await startFold(withBuiltIn([]), undefined, timelines, tables);
  await append(STREAM, 'old');
});
afterEach(() => fold.close());

async function append(stream: string, id: string, more: Partial<Op> = {}): Promise<void> {
  const event = { domain: 'event', targetKind: 'events', field: 'body', opType: 'set', value: '{"n":1.50}' };
  await fold.opStore.append(stream, [anOp({ ...event, opId: id, targetId: id, lamport: 1n, ...more })]);
  fold.changes.announce(stream, await fold.opStore.head(stream));
}

async function split(): Promise<void> {
  await writeLayout(fold.opStore, STREAM, 2);
  fold.changes.announce(LAYOUT, 1n);
  await append(FIRST, 'a');
  await append(FIRST, 'b');
  await fold.worker.tick();
}

async function ask(route: string, method = 'GET'): Promise<Record<string, unknown>> {
  if (method === 'GET') await check.ask(fold.url, method, `/v1/streams/${route}`);
  const response = await fetch(`${fold.url}/v1/streams/${route}`, { method });
  const warning = response.headers.get('tidemark-warning');
  return { status: response.status, ...(warning && { warning }), ...((await response.json()) as object) };
}

const MARKS = { folded_through: 1, partitions: [2, 0] };

test("PAR-6: reads on the table's name cover all its streams, and those on a partition's only that", async () => {
  await split();
  expect(await (await fetch(`${fold.url}/v1/streams/${STREAM}/documents/sums/all`)).text()).toBe(
    '{"stream":"0.events","kind":"sums","id":"all","fields":{"body":{"count":3,"sum":{"n":4.50}}},"versions":{},' +
      '"folded_through":1,"partitions":[2,0]}',
  );
  const documents = [{ stream: FIRST }, { stream: FIRST }, { stream: STREAM }];
  expect(await ask(`${STREAM}/documents/events`)).toMatchObject({ documents, ...MARKS });
  expect(await ask(`${STREAM}/documents/events?prefix=b`)).toMatchObject({ documents: [{ id: 'b' }], next: null });
  const rows = [{ count: 3, sum: { n: 4.5 } }];
  expect(await ask(`${STREAM}/totals/sums`)).toEqual({
    status: 200,
    rows,
    more: false,
    scope: {},
    warnings: [],
    undated: 0,
    groups_read: 2,
    definition: '{"by":[],"sum":["n"]}',
    ...MARKS,
  });
  expect(await ask(`${STREAM}/watermark`)).toMatchObject({ ...MARKS, revisions: { '(totals)': 1 } });
  expect(await ask(`${STREAM}/documents/smus`)).toMatchObject({ warning: expect.stringContaining('totals are sums') });
  expect(await ask(`${FIRST}/totals/sums?min_seq=2`)).toMatchObject({ rows: [{ count: 2 }], last_seq: 2 });
  expect(await ask(`${LAYOUT}/documents`)).toMatchObject({ kinds: [] });
  expect((await fold.operator.streams(null, 9)).streams.map(({ table }) => table)).toEqual([STREAM, STREAM, STREAM]);
});

test.each([
  ['changes/events', 'poll the documents'],
  ['watermark?min_seq=1', 'min_seq=head'],
  ['totals/sums?min_seq=0', 'min_seq=head'],
  ['parts/events/a', 'in a partition'],
  ['documents/notes', 'written by a reducer'],
  ['documents/notes/x', 'written by a reducer'],
])("PAR-6: %s is refused on the table's name, and works on a partition", async (route, fix) => {
  await append(FIRST, 'x', { domain: 'other', targetKind: 'notes' });
  await split();
  expect(await ask(`${STREAM}/${route}`)).toMatchObject({ status: 409, error: expect.stringContaining(fix) });
  expect(await ask(`${FIRST}/${route}`)).toMatchObject({ status: 200 });
});

test('PAR-6: a subscriber from before the split is refused after it', async () => {
  await fold.worker.tick();
  const { next } = await ask(`${STREAM}/changes/events`);
  await split();
  expect(await ask(`${STREAM}/changes/events?since=${encodeURIComponent(String(next))}`)).toMatchObject({
    status: 409,
  });
});

test("PAR-5: min_seq=head waits for every stream, where one watermark or a batch's last op would not", async () => {
  expect(await ask(`${STREAM}/watermark?min_seq=head`)).toMatchObject({ status: 504, heads: [1] });
  await split();
  await append(SECOND, 'slow');
  expect(await ask(`${STREAM}/totals/sums?min_op=b`)).toMatchObject({ rows: [{ count: 3 }] });
  expect(await ask(`${STREAM}/totals/sums?min_op=slow`)).toMatchObject({ status: 504, ...MARKS });
  expect(await ask(`${STREAM}/totals/sums?min_seq=head`)).toMatchObject({ status: 504, ...MARKS, heads: [1, 2, 1] });
  expect(await ask(`${STREAM}/lag`)).toMatchObject({ lag_ops: 1 });
  const [waited] = await Promise.all([ask(`${STREAM}/totals/sums?min_seq=head&wait=20`), fold.worker.tick()]);
  expect(waited).toMatchObject({ rows: [{ count: 4 }] });
});

test('after a restore, min_seq=head waits for a partition with ops, and not for an empty one', async () => {
  await writeLayout(fold.opStore, STREAM, 2);
  await append(FIRST, 'a');
  restore(1000n);
  Object.assign(fold.opStore, { heads: async () => [1000n, 1000n, 1000n] });
  expect(await ask(`${STREAM}/watermark?min_seq=head`)).toMatchObject({ status: 504, heads: [1000, 1000, 0] });
});

test('FLD-8: min_op finds the event that splits its table', async () => {
  jest.spyOn(fold.worker, 'waitFor').mockImplementationOnce(() => split().then(() => ({ reached: true, mark: null })));
  const response = await fetch(`${fold.url}/v1/streams/${STREAM}/documents/events/b?min_op=b&wait=20`);
  expect(await response.json()).toMatchObject({ stream: FIRST, id: 'b' });
});

test('a record that is deleted in its partition is missing from the table', async () => {
  await append(FIRST, 'a', { opId: 'deletion', domain: 'other', opType: 'delete', lamport: 7n });
  await split();
  expect(await ask(`${STREAM}/documents/events/a`)).toMatchObject({ status: 404, deleted_lamport: 7 });
});

test('PAR-6: the parked ops of all streams are listed, also if their seqs are equal', async () => {
  for (const stream of [STREAM, FIRST, SECOND]) await append(stream, 'bad', { value: '{' });
  await split();
  expect(await ask(`${STREAM}/parked?limit=1`)).toMatchObject({
    parked: [{ stream: FIRST }, { stream: SECOND }],
    next: 1,
  });
  expect(await ask(`${STREAM}/parked?after=1`)).toMatchObject({ parked: [{ seq: 2 }], next: null });
});

test('PAR-6: a rebuild covers all streams, and says so if it began only in some', async () => {
  await split();
  await ask(`${FIRST}/rebuild`, 'POST');
  expect(await ask(`${STREAM}/watermark`)).toMatchObject({ build: { epoch: 2 } });
  expect((await ask(`${STREAM}/rebuild`, 'POST')).error).toMatch(/began in 1 of the table's 2 streams, but .*1of2/);
  while ((await ask(`${STREAM}/watermark`)).build) await fold.worker.tick();
  expect(await ask(`${STREAM}/rebuild`, 'POST')).toMatchObject({ status: 202, epoch: 3 });
  expect(await fold.views.build(FIRST)).toMatchObject({ epoch: 3 });
});

test('PAR-8: DELETE erases all streams of the table or none, and keeps later events', async () => {
  await split();
  await fold.opStore.erase(STREAM);
  for (const stream of [STREAM, FIRST, LAYOUT]) expect(await ask(stream, 'DELETE')).toMatchObject({ status: 409 });
  expect(await ask(`${STREAM}/totals/sums`)).toMatchObject({ rows: [{ count: 3 }] });
  await fold.opStore.erase(FIRST);
  await append(SECOND, 'later');
  await fold.worker.tick();
  await until(async () => (await ask(`${STREAM}?through=1`, 'DELETE')).status !== 202);
  expect(await ask(`${STREAM}/documents/events`)).toMatchObject({ documents: [{ id: 'later' }] });
  expect(await ask(`${STREAM}/totals/sums`)).toMatchObject({ rows: [{ count: 1 }] });
});
