import { type IdField, SENDER_ID_FIELDS, type SenderFormat } from '@tidemark/tables';
import { headersOf } from '../testing/world.ts';
import { readRecords } from './formats.ts';

type Given = Record<string, string | string[]>;

/** The texts of the records, `!error: text` for a refused one; or the status and error of the request. */
async function read(format: SenderFormat, headers: Given, body: string | Uint8Array, idField?: IdField) {
  const decoded = await readRecords(format, {
    headers: headersOf(headers),
    body: Buffer.from(body),
    idField: idField ?? SENDER_ID_FIELDS[format],
    pause: async () => {},
  });
  if (decoded.kind === 'refused') return `${decoded.status} ${decoded.error}`;
  const records = decoded.kind === 'single' ? [decoded.record] : [...decoded.records];
  return records.map((raw) => (raw.kind === 'text' ? raw.text : `!${raw.error}: ${Buffer.from(raw.bytes).toString()}`));
}

const JSON_TYPE = { 'content-type': 'application/json' };
const FORM = { 'content-type': 'application/x-www-form-urlencoded' };

describe('json', () => {
  const keyed = (key: string | string[]) => ({ ...JSON_TYPE, 'idempotency-key': key });

  test.each([
    ['k', '{"n":1.10}', ['{"n":1.10,"event_id":"k"}']],
    ['"k\\"1"', '{}', ['{"event_id":"k\\"1"}']],
    ['k', '{"event_id":null,"n":1}', ['{"event_id":"k","n":1}']],
    ['k', '{"event_id":""}', ['{"event_id":"k"}']],
    ['k', '{"event_id":7}', ['{"event_id":7}']],
    ['k', '[{},{"event_id":"a"},1,{}]', ['{"event_id":"k/1"}', '{"event_id":"a"}', '1', '{"event_id":"k/4"}']],
    ['k', '{"n":', ['{"n":']],
  ])('SND-2: the key %s and %s', async (key, body, records) => {
    expect(await read('json', keyed(key), body)).toEqual(records);
  });

  test('a key cannot fill an id of several fields, and does no harm to a record that has them', async () => {
    expect(await read('json', keyed('k'), '[{"source":1,"id":2},{"id":2}]', SENDER_ID_FIELDS.cloudevents)).toEqual([
      '{"source":1,"id":2}',
      expect.stringMatching(/^!the record has no id, .*: {"id":2}$/),
    ]);
  });

  test.each<[Given, string, RegExp]>([
    [keyed(''), '{}', /^400 .*Idempotency-Key must have 1 to 255/],
    [keyed('k'.repeat(256)), '{}', /^400 .*Idempotency-Key must have 1 to 255/],
    [keyed(['a', 'b']), '{}', /^400 .*Idempotency-Key is sent more than once/],
    [FORM, 'a=1', /^415 Content-Type/],
    [JSON_TYPE, '[{}', /^400 invalid json/],
    [{ 'content-type': 'application/x-ndjson' }, '{\n"a":1\n}', /^400 .*several lines/],
    [JSON_TYPE, '{"batch":[{}],"writeKey":"t"}', /^400 the request has the format segment/],
    [JSON_TYPE, '{"batch":[],"sentAt":"t"}', /^400 the request has the format segment/],
    [{ ...JSON_TYPE, 'ce-specversion': '1.0' }, '{}', /^400 the request has the format cloudevents/],
    [{ 'content-type': 'application/cloudevents+json' }, '{}', /^400 the request has the format cloudevents/],
    [{ ...JSON_TYPE, 'stripe-signature': 't=1' }, '{}', /^400 the request has the format stripe/],
  ])('%j with %j is refused', async (headers, body, refusal) => {
    expect(await read('json', headers, body)).toMatch(refusal);
  });
});

describe('cloudevents', () => {
  const CE = { 'ce-specversion': '1.0', 'ce-source': 's', 'ce-id': 'a' };
  const binary = async (headers: Given, body: string | Uint8Array = '') =>
    JSON.parse((await read('cloudevents', { ...CE, ...headers }, body))[0]!) as Record<string, unknown>;

  test('a binary event is rebuilt with all attributes in one order, and its data digit for digit', async () => {
    expect(await read('cloudevents', { ...CE, ...JSON_TYPE, 'ce-ext': 'x' }, '{"n": 9007199254740993}')).toEqual([
      '{"datacontenttype":"application/json","ext":"x","id":"a","source":"s","specversion":"1.0","data":{"n": 9007199254740993}}',
    ]);
  });

  test.each([
    ['a%20%E2%82%AC', 'a €'],
    ['%2520', '%20'],
    ['"a\\"%22"', 'a""'],
    ['100%', '100%'],
    ['%C0%A0', '%C0%A0'],
    ['\u00c3\u00a9', 'é'],
    ['\u00e9', 'é'],
  ])('SND-3: the header %s is the id %s', async (header, id) => {
    expect((await binary({ 'ce-id': header }))['id']).toBe(id);
  });

  test.each<[string, string | Uint8Array, object]>([
    ['text/plain; charset=utf-8', '12', { data: '12' }],
    ['application/vnd.x+json', '12', { data: 12 }],
    ['application/json', 'hello', { data: 'hello' }],
    ['application/json', '1,"id":"other"', { data: '1,"id":"other"' }],
    ['application/octet-stream', 'ab', { data_base64: 'YWI=' }],
    ['text/plain', Uint8Array.of(0xff), { data_base64: '/w==' }],
    ['application/json', '', {}],
  ])('data of the type %s: %j', async (type, body, data) => {
    const attributes = { specversion: '1.0', source: 's', id: 'a', datacontenttype: type };
    expect(await binary({ 'content-type': type }, body)).toEqual({ ...attributes, ...data });
  });

  test('SND-1: broken JSON data makes a reject that has the attributes', async () => {
    expect(await read('cloudevents', { ...CE, ...JSON_TYPE }, '{"n":')).toEqual([
      expect.stringMatching(/^!data: invalid json.*"id":"a".*"data":"{\\"n\\":"}$/),
    ]);
  });

  test('structured events are as they were sent, whatever the headers say', async () => {
    const batch = { ...CE, 'content-type': 'application/cloudevents-batch+json; charset=utf-8' };
    expect(await read('cloudevents', batch, '[{"id": 1},{"id":2}]')).toEqual(['{"id": 1}', '{"id":2}']);
  });

  test.each<[Given, RegExp]>([
    [JSON_TYPE, /^415 the table takes the format cloudevents/],
    [FORM, /^415 the table takes the format cloudevents/],
    [{ 'content-type': 'application/cloudevents+avro' }, /^415 .*only as JSON/],
    [{ ...CE, 'ce-id': '' }, /^400 the header ce-id is missing/],
    [{ 'ce-specversion': '1.0', 'ce-id': 'a' }, /^400 the header ce-source is missing/],
    [{ ...CE, 'ce-id': ['a', 'b'] }, /^400 the header ce-id is sent more than once/],
    [{ ...CE, 'ce-data': '1' }, /^400 .*is not an attribute/],
  ])('%j is refused', async (headers, refusal) => {
    expect(await read('cloudevents', headers, '{}')).toMatch(refusal);
  });
});

describe('segment', () => {
  test('SND-5: the records are the events, without the envelope and without a write key', async () => {
    const body = '{"writeKey":"t","batch":[{"n":1e400}, {"writeKey" : "t\\"t","n":2},"\\ud800"],"sentAt":"now"}';
    expect(await read('segment', FORM, body)).toEqual(['{"n":1e400}', '{"writeKey":null,"n":2}', '"\\ud800"']);
  });

  test.each(['{"batch":[]}', '{"batch":{}}', '{"messageId":"a"}', '[{}]', 'a=1', ''])(
    '%j has no events',
    async (body) => {
      expect(await read('segment', {}, body)).toMatch(/^400 the body has no events/);
    },
  );

  test.each(['{"batch":[{}],"batch":[{}]}', '{"batch":[{}]', '{"batch":[{}]}{}'])('%s is refused', async (body) => {
    expect(await read('segment', {}, body)).toMatch(/^400 invalid json/);
  });
});

describe('webhooks', () => {
  const GITHUB = { 'x-github-delivery': 'd', 'x-github-event': 'push' };
  const BODY = '{\n  "n": 1.0\n}\n';

  test.each<[SenderFormat, Given, string]>([
    ['standard-webhooks', { 'webhook-id': 'm' }, `{"id":"m","body":${BODY}}`],
    ['standard-webhooks', { 'svix-id': 'm', 'svix-signature': 's' }, `{"id":"m","body":${BODY}}`],
    ['github', GITHUB, `{"id":"d","event":"push","body":${BODY}}`],
    ['stripe', {}, BODY],
  ])('%s with %j', async (format, headers, record) => {
    expect(await read(format, headers, BODY)).toEqual([record]);
    expect(await read(format, { ...headers, ...FORM }, 'payload=1')).toMatch(
      /^415 .*choose the content type application\/json/,
    );
    expect(await read(format, headers, '')).toBe('400 empty body');
    expect(await read(format, headers, Uint8Array.of(0xff))).toEqual([expect.stringMatching(/^!.*not UTF-8/)]);
  });

  test('a body cannot add members to its record', async () => {
    expect(await read('github', GITHUB, '1,"event":"other"')).toEqual([expect.stringMatching(/^!invalid json/)]);
  });

  test('a delivery needs its id', async () => {
    expect(await read('github', {}, '{}')).toBe('400 the header X-GitHub-Delivery is missing');
  });
});
