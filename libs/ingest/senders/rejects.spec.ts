import { hash } from 'node:crypto';
import { gzipSync } from 'node:zlib';
import type { SenderFormat } from '@tidemark/tables';
import { encodeEvent } from '@tidemark/wire';
import { type TableSettings, fixedTables } from '../tables.ts';
import { githubHeaders, senderTable } from '../testing/index.ts';
import { IngestWorld, ndjson } from '../testing/world.ts';

const DAY_MS = 86_400_000;
const tables = fixedTables({ '0': [{ ...senderTable('t', 'json'), requireId: true, retentionMs: DAY_MS }] });

let world: IngestWorld;
beforeEach(() => void (world = new IngestWorld({ tables })));

const send = (body: string | Uint8Array, type = 'application/json') =>
  world.receive('t', body, { 'content-type': type });
const sendLines = (body: string | Uint8Array) => send(body, 'application/x-ndjson');
const eventsOf = async (table: string) => (await world.queued()).filter((event) => event.table === table);
const rejects = async () =>
  (await eventsOf('t_rejected')).map(({ data }) => JSON.parse(data) as { text: string; bytes: number; error: string });

test('SND-1: a bad record is kept once with its reason, the good ones are stored, and the answer is a 200', async () => {
  const body = '[{"event_id":"a"},{"é":1.0},{"event_id":"b"}]';
  expect(await send(body)).toMatchObject({ status: 200, body: { succeeded: 2, failed: 1 } });
  expect(await send(body)).toMatchObject({ status: 200, body: { duplicates: 2, failed: 1 } });
  expect(await eventsOf('t')).toHaveLength(2);
  expect(await rejects()).toEqual([
    { id: hash('sha256', '{"é":1.0}'), error: 'missing dedupe id field "event_id"', text: '{"é":1.0}', bytes: 10 },
  ]);
  expect(world.details.filter((line) => line.includes('kept'))).toEqual(['0/t kept: missing_id']);
  expect(world.counts).toEqual({ stored: 2, duplicate: 2, rejected: 2, missing_id: 2 });
});

test('SND-1: a single record gets the answer of a batch, also when it is bad', async () => {
  expect(await send('{"event_id":"a"}')).toMatchObject({ status: 200, body: { total: 1, succeeded: 1 } });
  expect(await send('{"event_id":')).toMatchObject({ status: 200, body: { total: 1, failed: 1 } });
  expect(await rejects()).toMatchObject([{ text: '{"event_id":' }]);
});

test('SND-1: each window keeps its own bad records, also lines that are not UTF-8 and look alike', async () => {
  await sendLines(Buffer.concat([Buffer.from(`1\n${ndjson(600)}2\n`), Uint8Array.of(0xfe, 0x0a, 0xff)]));
  expect((await rejects()).map(({ text }) => text)).toEqual(['1', '2', '\uFFFD', '\uFFFD']);
});

test('SND-1: a record that only the queue finds too large is kept', async () => {
  world.endPublish(1, 'too_large');
  expect((await send('{"event_id":"a"}')).status).toBe(200);
  expect(await rejects()).toMatchObject([{ error: 'the queue refused the record as too large' }]);
});

test.each(['x', '\u0001', '😀', '"'])('a reject of two million %j stays below 300 KB', async (character) => {
  const body = `{"s":"${character.repeat(2_000_000)}"}`;
  await send(body);
  const [event] = await eventsOf('t_rejected');
  expect(encodeEvent(event!).length).toBeLessThan(300_000);
  expect(encodeEvent(event!).length).toBeGreaterThan(250_000);
  const [reject] = await rejects();
  expect([body.startsWith(reject!.text), reject!.bytes]).toEqual([true, Buffer.byteLength(body)]);
});

test.each([
  ['full', 503, 'partly'],
  ['unknown', 500, 'unknown'],
  ['too_large', 500, 'unknown'],
] as const)(
  'SND-1: if the queue answers a reject with %s, the request fails, and its repeat mends it',
  async (end, status, outcome) => {
    const body = `1\n${ndjson(300)}`;
    world.endPublish(256, end);
    expect(await sendLines(body)).toMatchObject({ status, headers: { 'Tidemark-Outcome': outcome } });
    await world.time.advance(31_000);
    expect(await sendLines(body)).toMatchObject({ status: 200, body: { succeeded: 45, duplicates: 255 } });
    expect(await rejects()).toHaveLength(1);
  },
);

test('a reject is remembered as long as the ids of its table', async () => {
  await send('1');
  await world.time.advance(2 * DAY_MS);
  await send('1');
  expect(await rejects()).toHaveLength(2);
});

test('SND-5: a reject has no write key, even if it is a broken envelope', async () => {
  await send('{"batch":[{}],"writeKey":"the-tok');
  expect(await rejects()).toMatchObject([{ text: '{"batch":[{}],"writeKey":null' }]);
});

test('/v1/ingest keeps no rejects for a table without totals', async () => {
  expect((await world.post('[{}]', { table: 't' })).body).toMatchObject({ failed: 1 });
  expect((await world.post('{}', { table: 't_rejected' })).status).toBe(404);
  expect(await world.queued()).toEqual([]);
});

test('ING-14, SND-1: too many failed records end the request with a 400, and those so far are kept', async () => {
  world = new IngestWorld({ tables, failedRecordsMax: 1, windowRecordsMax: 2 });
  expect(await sendLines('x\ny\nz')).toMatchObject({ status: 400, headers: { 'Tidemark-Outcome': 'partly' } });
  expect((await rejects()).map(({ text }) => text)).toEqual(['x', 'y']);
});

test('SND-1: a request fails if a record cannot be kept whole, and the operator still sees a reject', async () => {
  const record = (length: number) => `{"s":"${'x'.repeat(length)}"}`;
  const refusal = { status: 413, body: { error: expect.stringMatching(/not stored.*missing dedupe id/) } };
  for (const body of [record(400_000), `[${record(400_000)}]`]) expect(await send(body)).toMatchObject(refusal);
  expect(await rejects()).toHaveLength(1);
  expect((await send(record(280_000))).status).toBe(200);
  expect(await send(`[${record(400_000)},{"event_id":"a"}]`)).toMatchObject({
    ...refusal,
    headers: { 'Tidemark-Outcome': 'partly' },
  });
  expect(await eventsOf('t')).toHaveLength(1);
});

describe('a duplicate with other content', () => {
  const tableBy = (...path: string[]) => ({
    ...senderTable('t', 'github'),
    idField: { text: `/${path.join('/')}`, path },
  });
  const deliver = (id: string, type: string) => {
    const body = JSON.stringify({ order: 1, type });
    return world.receive('t', body, githubHeaders(id, body));
  };
  const DUPLICATE = { status: 200, body: { duplicates: 1, failed: 0 } };

  test('SND-1: is kept once if the table overrides the id, unless only the id of the delivery differs', async () => {
    world = new IngestWorld({ tables: fixedTables({ '0': [tableBy('body', 'order')] }) });
    await deliver('a', 'created');
    for (const [id, type] of [
      ['a', 'created'],
      ['b', 'created'],
      ['c', 'paid'],
      ['c', 'paid'],
    ] as const)
      expect(await deliver(id, type)).toMatchObject(DUPLICATE);
    expect(await rejects()).toMatchObject([
      { text: expect.stringContaining('paid'), error: expect.stringContaining('/body/order') },
    ]);
  });

  test('SND-1: is also kept if both are in one batch', async () => {
    world = new IngestWorld({
      tables: fixedTables({ '0': [{ ...senderTable('t', 'json'), idField: tableBy('n').idField }] }),
    });
    expect(await send('[{"n":1},{"n":1,"a":2}]')).toMatchObject(DUPLICATE);
    expect(await rejects()).toMatchObject([{ text: '{"n":1,"a":2}' }]);
  });

  test("is a retry under the sender's own id, however the table spells it", async () => {
    world = new IngestWorld({ tables: fixedTables({ '0': [tableBy('id')] }) });
    await deliver('a', 'created');
    expect(await deliver('a', 'paid')).toMatchObject(DUPLICATE);
    expect(await rejects()).toEqual([]);
  });

  test('is not seen in a repeat whose id has the fingerprint of the whole record, as 0.2.0 stored it', async () => {
    let now = fixedTables({ '0': [{ ...tableBy('body', 'order'), sender: null }] });
    world = new IngestWorld({ tables: { ...now, tenant: (id) => now.tenant(id) } });
    await world.post('{"id":"a","event":"push","body":{"order":1,"type":"created"}}', { table: 't' });
    now = fixedTables({ '0': [tableBy('body', 'order')] });
    expect(await deliver('a', 'created')).toMatchObject(DUPLICATE);
    expect(await rejects()).toEqual([]);
  });
});

describe('a body that is refused as a whole', () => {
  const BROKEN = '[{"event_id":"a"},{"event_id":"b","n":NaN}]';
  const JSON_TYPE = 'application/json';
  const serve = (format: SenderFormat, keeping: Partial<TableSettings> = { rejects: 'kept' }) => {
    world = new IngestWorld({ tables: fixedTables({ '0': [{ ...senderTable('t', format), ...keeping }] }) });
  };

  test.each<[string, SenderFormat, string, string | Buffer]>([
    ['an array with NaN', 'json', JSON_TYPE, BROKEN],
    ['an array that is cut off', 'json', JSON_TYPE, '[{"event_id":"a"},'],
    ['two arrays', 'json', JSON_TYPE, '[{"event_id":"a"}][{"event_id":"b"}]'],
    ['a text in Latin-1', 'json', JSON_TYPE, Buffer.from('[{"event_id":"é"}]', 'latin1')],
    ['NDJSON with a record on two lines', 'json', 'application/x-ndjson', '{"event_id":\n"a"}'],
    ['an array that is sent as NDJSON', 'json', 'application/x-ndjson', '[{"event_id":"a"}]'],
    ['a batch of CloudEvents with NaN', 'cloudevents', 'application/cloudevents-batch+json', BROKEN],
  ])('%s gets a 400, and is one reject however often it is sent', async (_, format, type, body) => {
    serve(format);
    const response = await send(body, type);
    expect(response).toMatchObject({ status: 400, headers: { 'Tidemark-Outcome': 'not-done' } });
    expect(await send(body, type)).toEqual(response);
    expect(await rejects()).toMatchObject([{ text: body.toString(), error: response.body.error }]);
    expect(await eventsOf('t')).toEqual([]);
  });

  test('a large one still gets a 400, and its beginning is kept', async () => {
    serve('json');
    const body = BROKEN + ' '.repeat(400_000);
    expect((await send(body)).status).toBe(400);
    const [reject] = await rejects();
    expect(reject).toMatchObject({ text: expect.stringContaining(BROKEN), bytes: body.length });
    expect(reject!.text.length).toBeLessThan(300_000);
  });

  test.each(['full', 'unknown'] as const)('the status is 503 if the publish of its reject ends as %s', async (end) => {
    serve('json');
    world.endPublish(1, end);
    expect((await send(BROKEN)).status).toBe(503);
    await world.time.advance(31_000);
    expect((await send(BROKEN)).status).toBe(400);
    expect(await rejects()).toHaveLength(1);
  });

  test.each<[string, SenderFormat, string | Buffer]>([
    ['a broken envelope of Segment', 'segment', `{'writeKey':'the-token',"batch":${BROKEN}}`],
    ['an envelope that is not UTF-8', 'segment', Buffer.from('{writeKey:"the-token","batch":["é"]}', 'latin1')],
    ['UTF-16', 'json', Buffer.from('\uFEFF[{"writeKey":"the-token"}]', 'utf16le')],
    ['gzip without its header', 'json', gzipSync('[{"writeKey":"the-token"}]')],
    ['a whole envelope for another format', 'json', '{"writeKey":"the-token","batch":[]}'],
  ])('SND-5: %s leaves a reject each time, without the body and its write key', async (_, format, body) => {
    serve(format);
    for (const ms of [0, 1]) {
      await world.time.advance(ms);
      expect((await send(body)).status).toBe(400);
    }
    expect(await rejects()).toMatchObject([{ text: '' }, { text: '' }]);
    expect(JSON.stringify(await world.queued())).not.toContain('the-token');
  });

  test('nothing is kept of an empty body, on /v1/ingest, or in a table without totals', async () => {
    serve('json');
    expect((await send(' ')).status).toBe(400);
    expect((await world.post(BROKEN, { table: 't' })).status).toBe(400);
    expect(await world.queued()).toEqual([]);
    serve('json', {});
    expect((await send(BROKEN)).status).toBe(400);
    expect(await world.queued()).toEqual([]);
  });
});
