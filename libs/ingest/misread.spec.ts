import * as fc from 'fast-check';
import { IngestWorld, NDJSON, ndjson } from './testing/world.ts';
import { ARRAY_IN_LINE, COMMA_AFTER_LINE, SEVERAL_DOCUMENTS, SEVERAL_IN_LINE, misreading } from './misread.ts';

const problemOf = (body: string | Uint8Array) => misreading(Buffer.from(body), () => Promise.resolve());
const AS_JSON = 'invalid json: the record spans several lines: send it as application/json';
const atLine = (line: number) =>
  `invalid json: the record at line ${line} spans several lines: write each on a line of its own, as jq -c does`;
const ORDER = { event_id: 'o-1', items: [{ sku: 'A' }, { sku: 'B' }] };

test('ING-11: nothing is stored of a body with a record that spans several lines', async () => {
  const items = '{"event_id":"o-1","items":[\n{"sku":"A"},\n{"sku":"B"}\n]}';
  const world = new IngestWorld();
  const refused = { status: 400, headers: { 'Tidemark-Outcome': 'not-done' } };
  expect(await world.post(items, NDJSON)).toEqual({ ...refused, body: { error: AS_JSON } });
  expect(await world.post(`${ndjson(600)}\n${items}\n`, NDJSON)).toEqual({ ...refused, body: { error: atLine(602) } });
  expect([await world.queued(), world.counts]).toEqual([[], {}]);
});

test.each([
  ['an array with one object a line', '[\n{"event_id":1},\n{"event_id":2}\n]\n'],
  ['an array with one element', '[\n{"event_id":1}\n]'],
  ['a comma at the beginning of the line', '{"event_id":1\n,"b":{"c":1}\n}'],
  ['a value below its member', '{"event_id":1,"b":\n{"c":1}\n}'],
  ['CRLF, blank lines and a byte order mark', '\uFEFF\r\n{\r\n\r\n  "event_id": 1\r\n}\r\n'],
  ['Latin-1', Buffer.from('{\n"name":"Malmö",\n"items":[\n{"sku":"A"}\n]\n}', 'latin1')],
  ['a value that is no JSON', '{\n"price": NaN,\n"items": [\n{"sku":"A"}\n]\n}'],
  ['an element that is no JSON', '[\n{"event_id":1,"price":NaN},\n{"event_id":2}\n]'],
  ['an end that is missing', '{\n"event_id":1,\n"items":[\n{"sku":"A"},'],
])('ING-11: a record over several lines is found with %s', async (_, body) => {
  expect(await problemOf(body)).toBe(AS_JSON);
});

test('ING-11: of several such records the error names the first, and suggests one line for each', async () => {
  const text = JSON.stringify(ORDER, null, 2);
  expect(await problemOf(`${text}\n${text}\n`)).toBe(atLine(1));
  expect(await problemOf(`{"event_id":1}\n${text}`)).toBe(atLine(2));
});

test('ING-11: any record that is printed with line breaks is found', async () => {
  const record = fc.dictionary(fc.string(), fc.jsonValue(), { minKeys: 1 });
  await fc.assert(
    fc.property(record, async (value) => {
      expect(await problemOf(JSON.stringify(value, null, 1))).toBe(AS_JSON);
      expect(await problemOf(`${JSON.stringify(value)}\n{"event_id":1}`)).toBeNull();
    }),
  );
});

test('ING-11: a line that is torn at any byte, and any other broken line, fails alone among whole ones', async () => {
  const torn = JSON.stringify(ORDER);
  const cuts = Array.from(torn, (_, end) => torn.slice(0, end));
  for (const bad of [...cuts, '{', '}', '[', ']', '[]', '{}}', '"a"', '{"a":1},', ',', 'null', 'nope', '"b":2}']) {
    expect([bad, await problemOf(`{"event_id":1}\n${bad}\n{"event_id":2}\n{"event_id":3}`)]).toEqual([bad, null]);
    expect([bad, await problemOf(`{"event_id":1}\n${bad}`)]).toEqual([bad, null]);
  }
  expect(await problemOf('{"event_id":\nnope\n{"event_id":2}')).toBeNull();
});

test('ING-11: other requests run while a body of broken lines is checked', async () => {
  let pauses = 0;
  const pause = async () => void pauses++;
  expect(await misreading(Buffer.from('{:\n'.repeat(1025)), pause)).toBeNull();
  expect(pauses).toBe(4);
});

const LINES = ['{"event_id":"a"}', '{"event_id":"b"}'];

test.each([
  ['NDJSON without its line breaks', LINES.join(''), SEVERAL_IN_LINE],
  ['NDJSON with a blank for each line break', LINES.join(' '), SEVERAL_IN_LINE],
  ['NDJSON with the line breaks of an old Mac', LINES.join('\r'), SEVERAL_IN_LINE],
  ['arrays without line breaks', '[{"a":1}][{"a":2}]', SEVERAL_IN_LINE],
  ['an array on one line', `\uFEFF[${LINES.join()}]\r\n`, ARRAY_IN_LINE],
])('ING-11: NDJSON that is %s is refused as a whole, with what to do', async (_, body, error) => {
  const world = new IngestWorld();
  expect(await world.post(body, NDJSON)).toMatchObject({ status: 400, body: { error } });
  expect(world.counts).toEqual({});
});

test('ING-11: a body with a single line is refused as a whole only if it holds several records', async () => {
  for (const line of ['{"a":"}{"}', '{"a":{}}', '[', '[1', '{"a":1}}{', '1', '']) {
    expect([line, await problemOf(line)]).toEqual([line, null]);
  }
});

test('ING-11: among whole lines an array, or several values on a line, fail alone, with what to do', async () => {
  const bad = [LINES.join(' '), `[${LINES.join()}]`, '{"a":1},'];
  const { status, body } = await new IngestWorld().post([...LINES, ...bad].join('\n'), NDJSON);
  expect([status, body.succeeded]).toEqual([200, 2]);
  expect(body.results.slice(2).map(({ error }: { error: string }) => error)).toEqual([
    SEVERAL_IN_LINE,
    ARRAY_IN_LINE,
    COMMA_AFTER_LINE,
  ]);
});

test('ING-11: several documents as application/json are named as the problem, whatever their size', async () => {
  const many = ndjson(60_000);
  expect(many.length).toBeGreaterThan(1 << 20);
  for (const body of [LINES.join('\n'), LINES.join(''), `[${LINES[0]}]\n[${LINES[1]}]`, many]) {
    expect(await new IngestWorld().post(body)).toMatchObject({ status: 400, body: { error: SEVERAL_DOCUMENTS } });
  }
});

test('ING-11b: a text that is too large for the queue and not a record has the error of its kind', async () => {
  const long = 'x'.repeat(1 << 20);
  const answer = await new IngestWorld().post(`{"a":1}\n["${long}"]\n{"a":"${long}"}\n{"a":NaN,"b":"${long}"}`, NDJSON);
  expect(answer.body.results.slice(1).map(({ error }: { error: string }) => error)).toEqual([
    ARRAY_IN_LINE,
    expect.stringMatching(/^the record's event of \d+ bytes exceeds the queue's limit/),
    'invalid json: expected a value at offset 5',
  ]);
});

test('ING-11: joined files keep their byte order marks, and the records after them are read', async () => {
  const world = new IngestWorld();
  const { body } = await world.post(LINES.map((line) => `\uFEFF${line}\n`).join(''), NDJSON);
  expect(body).toMatchObject({ succeeded: 2, failed: 0 });
  expect((await world.queued()).map(({ data }) => data)).toEqual(LINES);
});
