import {
  type FaultProxy,
  serverTests,
  startFaultProxy,
  type Rule,
  callsOf,
  first,
} from '@tidemark/tools-services/testing';
import { type Views, type RefusedChanges, type RegisterChange, type ViewChange, NO_REVISIONS } from '../port.ts';
import { foldPassingLabels } from '../testing/index.ts';
import { dynamoViews } from './index.ts';
import {
  STREAM,
  adds,
  bodyOf,
  change,
  remove,
  show,
  tags,
  type SpecTable,
  specClient,
  specTable,
} from '../testing/dynamodb/table.ts';

const dynamodbTest = serverTests('dynamodb');

interface Scene extends SpecTable {
  readonly views: Views;
  readonly proxy: FaultProxy;
  /** Requests since the last look. */
  requests(): Readonly<Record<string, number>>;
}

function applyTest(title: string, run: (scene: Scene) => Promise<void>): void {
  dynamodbTest(title, async ({ endpoint }) => {
    const proxy = await startFaultProxy(endpoint);
    try {
      const spec = await specTable(endpoint);
      const views = dynamoViews({ client: specClient(proxy.endpoint, 1), table: spec.table });
      await show(views);
      proxy.traffic();
      await run({ ...spec, views, proxy, requests: () => proxy.traffic().requests });
    } finally {
      await proxy.close();
    }
  });
}

applyTest('FLD-1: changes of one document are one request, of several one each', async ({ views, requests }) => {
  await views.apply(STREAM, 1, [change('a', 1), ...adds('a', tags(20)), remove('a', 'tag-000')]);
  expect(requests()).toEqual({ UpdateItem: 1 });
  await views.apply(STREAM, 1, [change('a', 2), change('b', 2), change('c', 2), change('c', 3)]);
  expect(requests()).toEqual({ UpdateItem: 3 });
  expect(await bodyOf(views, 'c')).toBe('3');
});

applyTest('FLD-1: a repeat of everything is one refused request per document', async ({ views, requests }) => {
  const all = [change('a', 1), ...adds('a', tags(20)), remove('a', 'tag-000'), change('b', 1)];
  await views.apply(STREAM, 1, all);
  requests();
  await views.apply(STREAM, 1, all);
  expect(requests()).toEqual({ UpdateItem: 2 });
});

applyTest('FLD-1: of a group that is partly older the rest is sent again, alone', async ({ views, requests }) => {
  await views.apply(STREAM, 1, [change('a', 5)]);
  requests();
  await views.apply(STREAM, 1, [change('a', 4), ...adds('a', ['x'])]);
  expect(requests()).toEqual({ UpdateItem: 2 });
  expect(await bodyOf(views, 'a')).toBe('5');
  const labels = (await views.document(STREAM, 'events', 'a'))?.fields.get('labels');
  expect([...(labels?.members.keys() ?? [])]).toEqual(['x']);
});

applyTest('FLD-1: a group has no more cells than an expression has room for', async ({ views, requests }) => {
  await views.apply(STREAM, 1, adds('a', tags(141)));
  expect(requests()).toEqual({ UpdateItem: 3 });
  await views.apply(
    STREAM,
    1,
    tags(141).map((tag) => remove('a', tag)),
  );
  expect(await views.document(STREAM, 'events', 'a')).toBeNull();
});

applyTest('FLD-1: an add that comes after its remove is not stored, and takes no room', async ({ views, item }) => {
  await views.apply(STREAM, 1, [remove('a', 'x')]);
  await views.apply(STREAM, 1, [change('a', 1), ...adds('a', ['x'])]);
  const names = Object.keys((await item(STREAM, '0000000001#events#a')) ?? {}).sort();
  expect(names).toEqual(['body#', 'labels#x', 'sk', 'stream_id']);
  expect((await item(STREAM, '0000000001#events#a'))?.['labels#x']).toEqual({ M: { s: { S: 'set' }, x: { N: '9' } } });
});

dynamodbTest('FLD-1: a document stays small, however much was removed from it', async ({ endpoint }) => {
  const { client, table, item } = await specTable(endpoint);
  await foldPassingLabels(dynamoViews({ client, table }));
  const document = (await item(STREAM, '0000000001#events#e1')) ?? {};
  expect(Object.keys(document).length).toBeLessThan(1000);
});

applyTest('FLD-5: workers that write one document together lose nothing', async ({ views, client, table }) => {
  const workers = [views, dynamoViews({ client, table }), dynamoViews({ client, table })];
  await Promise.all(
    workers.map((worker, at) => worker.apply(STREAM, 1, [change('a', at + 1), ...adds('a', [`of-${at}`, 'shared'])])),
  );
  expect(await bodyOf(views, 'a')).toBe('3');
  const labels = (await views.document(STREAM, 'events', 'a'))?.fields.get('labels');
  expect([...(labels?.members.keys() ?? [])].sort()).toEqual(['of-0', 'of-1', 'of-2', 'shared']);
});

function sizeTest(title: string, run: (views: Views, proxy: FaultProxy) => Promise<void>): void {
  dynamodbTest(title, async ({ endpoint }) => {
    const proxy = await startFaultProxy(endpoint);
    try {
      const { table } = await specTable(endpoint);
      const views = dynamoViews({ client: specClient(proxy.endpoint, 1), table });
      await show(views);
      await run(views, proxy);
    } finally {
      await proxy.close();
    }
  });
}

const big = (id: string, lamport: number, bytes: number, parts: Partial<RegisterChange> = {}) =>
  change(id, lamport, { value: JSON.stringify('x'.repeat(bytes - 2)), ...parts });

const TOO_LARGE = {
  code: 'too_large',
  message: expect.stringMatching(/^document "events" "a", field "(body|labels)": .* 409600 bytes of an item$/),
};

sizeTest('FLD-6: a value beyond 400 KB is refused before anything of its call is sent', async (views, proxy) => {
  proxy.traffic();
  await expect(views.apply(STREAM, 1, [change('b', 1), big('a', 1, 409_600)])).rejects.toMatchObject(TOO_LARGE);
  expect(proxy.traffic().requests).toEqual({});
  expect(await bodyOf(views, 'b')).toBeUndefined();
});

sizeTest('FLD-6: a document that outgrows 400 KB by small steps stays as it was', async (views) => {
  const part = (at: number) =>
    big('a', 1, 100_000, { field: 'labels', shape: 'list', member: `m${at}`, rule: 'lower' });
  for (const at of [0, 1, 2, 3]) await views.apply(STREAM, 1, [part(at)]);
  await expect(views.apply(STREAM, 1, [part(4)])).rejects.toMatchObject(TOO_LARGE);
  await expect(views.apply(STREAM, 1, [big('a', 1, 50_000), ...adds('a', ['x'])])).rejects.toMatchObject(TOO_LARGE);
  const document = await views.document(STREAM, 'events', 'a');
  expect([...document!.fields.get('labels')!.members.keys()].sort()).toEqual(['m0', 'm1', 'm2', 'm3']);
  expect(document!.fields.has('body')).toBe(false);
  await views.apply(STREAM, 1, [change('a', 1)]);
  expect(await bodyOf(views, 'a')).toBe('1');
});

sizeTest('FLD-6: what fits no item together is sent in parts, the first of which are stored', async (views) => {
  const part = (member: string) => big('a', 1, 150_000, { field: 'labels', shape: 'set', member, rule: 'lower' });
  await expect(views.apply(STREAM, 1, ['a', 'b', 'c'].map(part))).rejects.toMatchObject(TOO_LARGE);
  const members = async () => (await views.document(STREAM, 'events', 'a'))!.fields.get('labels')!.members;
  expect([...(await members()).keys()].sort()).toEqual(['a', 'b']);
  const { kind, id, field, shape } = part('');
  await views.apply(STREAM, 1, [{ effect: 'remove', kind, id, field, shape, member: 'a', seq: 9n }]);
  await views.apply(STREAM, 1, ['a', 'b', 'c'].map(part));
  expect([...(await members()).keys()].sort()).toEqual(['b', 'c']);
});

sizeTest('FLD-6: a field beyond the name of an attribute is too large', async (views) => {
  const field = 'f'.repeat(65_535);
  await expect(views.apply(STREAM, 1, [change('a', 1, { field })])).rejects.toMatchObject({
    code: 'too_large',
    message: expect.stringContaining('its field and member take more than 65535 bytes'),
  });
  await views.apply(STREAM, 1, [change('a', 1, { field: field.slice(1) })]);
});

const refusalOf = (call: Promise<void>) =>
  call.then(
    () => null,
    (thrown: unknown) => thrown as RefusedChanges,
  );

sizeTest('FLD-6: one refusal tells of every change that a full document has no room for', async (views, proxy) => {
  await views.apply(STREAM, 1, [big('a', 1, 405_000)]);
  const titles = Array.from({ length: 200 }, (_, at) => big('a', at, 6000 + at, { field: 'title' }));
  const [small, other] = [change('a', 1000, { field: 'status' }), change('b', 1)];
  proxy.traffic();
  const refusal = await refusalOf(views.apply(STREAM, 1, [...titles, small, other]));
  expect(proxy.traffic().requests).toEqual({ UpdateItem: 2, GetItem: 1 });
  expect(
    [...refusal!.refused.keys()].sort(
      (a, b) => titles.indexOf(a as RegisterChange) - titles.indexOf(b as RegisterChange),
    ),
  ).toEqual(titles);
  expect(refusal!.left).toEqual([small]);
  expect(await bodyOf(views, 'b')).toBe('1');
});

sizeTest('FLD-6: of many small changes that do not fit together those are refused that find no room', async (views) => {
  await views.apply(STREAM, 1, [big('a', 1, 405_000)]);
  const label = (member: string, at: number) =>
    change('a', at, { field: 'labels', shape: 'set', member, rule: 'lower' });
  let left: readonly ViewChange[] = tags(60).map(label);
  let refused = 0;
  while (left.length > 0) {
    const refusal = await refusalOf(views.apply(STREAM, 1, left));
    refused += refusal?.refused.size ?? 0;
    left = refusal?.left ?? [];
  }
  const labels = (await views.document(STREAM, 'events', 'a'))!.fields.get('labels')!.members.size;
  expect([labels + refused, labels > 20, refused > 0]).toEqual([60, true, true]);
});

/** As AWS answers, which judges the size of what is written before the condition. */
const itemSize: Rule = async () => {
  const message = 'Item size to update has exceeded the maximum allowed size';
  const body = JSON.stringify({ __type: 'com.amazon.coral.validate#ValidationException', message });
  return { kind: 'answer', status: 400, body: Buffer.from(body) };
};

sizeTest(
  'FLD-6: a change that is older than what is stored takes no room from those beside it',
  async (views, proxy) => {
    await views.apply(STREAM, 1, [big('a', 5, 200_000)]);
    const isFirst = first(1, callsOf('UpdateItem'));
    proxy.add((call, forward) => (isFirst(call) ? itemSize(call, forward) : forward(call)));
    await views.apply(STREAM, 1, [big('a', 4, 300_000), big('a', 4, 150_000, { field: 'title' })]);
    const { fields } = (await views.document(STREAM, 'events', 'a'))!;
    expect([...fields].map(([name, { members }]) => [name, members.get('')!.version.lamport])).toEqual(
      expect.arrayContaining([
        ['body', 5n],
        ['title', 4n],
      ]),
    );
  },
);

sizeTest('FLD-6: what replaces a part of a full document is stored beside what has no room there', async (views) => {
  const chunk = (member: string, seq: number) =>
    big('a', seq, 150_000, { field: 'chunks', shape: 'list', member, rule: 'lower' });
  await views.apply(STREAM, 1, [chunk('old', 1), chunk('kept', 2)]);
  const { kind, id, field, shape, member } = chunk('old', 1);
  const replacing = [chunk('new', 9), { effect: 'remove', kind, id, field, shape, member, seq: 9n } as const];
  const title = big('a', 10, 120_000, { field: 'title' });
  const refusal = await refusalOf(views.apply(STREAM, 1, [title, ...replacing]));
  expect([...refusal!.refused.keys()]).toEqual([title]);
  await views.apply(STREAM, 1, refusal!.left);
  const chunks = (await views.document(STREAM, 'events', 'a'))!.fields.get('chunks')!.members;
  expect([...chunks.keys()].sort()).toEqual(['kept', 'new']);
});

sizeTest('FLD-6: a document that is full of removes which cannot be forgotten says what helps', async (views) => {
  const removes = Array.from({ length: 420 }, (_, at) => remove('a', `${'tag'.repeat(320)}-${at}`));
  const refusal = await refusalOf(views.apply(STREAM, 1, removes));
  expect(refusal?.message).toMatch(
    /with \d{6} bytes of removed members that are kept until the stream is rebuilt, would/,
  );
});

sizeTest('FLD-6: a member that is removed makes room', async (views) => {
  const part = (member: string) => big('a', 1, 300_000, { field: 'labels', shape: 'set', member, rule: 'lower' });
  await views.apply(STREAM, 1, [part('old')]);
  await expect(views.apply(STREAM, 1, [part('new')])).rejects.toMatchObject(TOO_LARGE);
  const { kind, id, field, shape, member } = part('old');
  await views.apply(STREAM, 1, [{ effect: 'remove', kind, id, field, shape, member, seq: 9n }]);
  await views.apply(STREAM, 1, [part('new')]);
  const document = await views.document(STREAM, 'events', 'a');
  expect([...document!.fields.get('labels')!.members.keys()]).toEqual(['new']);
});

sizeTest('FLD-6: a name beyond a sort key is too large, and a read of it finds nothing', async (views) => {
  const id = 'é'.repeat(600);
  await expect(views.apply(STREAM, 1, [change(id, 1)])).rejects.toMatchObject({
    code: 'too_large',
    message: expect.stringContaining('its name takes more than 1024 bytes of a key'),
  });
  expect(await views.document(STREAM, 'events', id)).toBeNull();
  await views.apply(STREAM, 1, [change('a', 1), change('ê', 1)]);
  expect((await views.documents(STREAM, 'events', id, 10)).documents.map((found) => found.id)).toEqual(['ê']);
  await expect(
    views.saveMark('s'.repeat(1001), 1, (await views.mark(STREAM))!.watermark, 0, NO_REVISIONS),
  ).rejects.toMatchObject({
    code: 'invalid',
  });
});
