import { COLUMNS_MAX, columnsOf, pointerOf, recordOf, sorted, valueAt } from './columns.ts';
import { ZERO, decimalOf, decimalText, shareOf, ticksOf } from './decimal.ts';
import {
  type Row,
  amountOf,
  combineRows,
  csvOf,
  keysOf,
  monthRange,
  selectDrawn,
  startOfLastTwoMonths,
} from './groups.ts';
import { isRejectText, streamOf, topicOf } from './names.ts';
import { jsonText, parseJson } from './text.ts';

const parsed = <Value = object[]>(text: string) => parseJson(text) as Value;

test.each([
  [['2026-01-31', '2026-02-10', '2026-03-01', '2026-03-02'], '2026-02-01'],
  [['2025-06-30', '2025-09-01'], '2025-06-01'],
  [['2026-03-02', '2062-03-02', '2099-01-01'], '2026-03-01'],
  [[], undefined],
])('in March 2026, the explorer of the days %j opens on %s', (days, from) => {
  const rows = days.map((day) => parsed<Row>(`{"time":"${day}T00:00:00+01:00","count":1}`));
  expect(startOfLastTwoMonths(rows, Date.parse('2026-03-15'))).toBe(from);
});

test.each([
  ['UTC', 0, '2025-12-01', '2026-01-01'],
  ['Europe/Berlin', 0, '2026-01-01', '2026-02-01'],
  ['Europe/Berlin', 1, '2025-12-01', '2026-01-01'],
  ['America/New_York', 1, '2025-11-01', '2025-12-01'],
])('just before the new year of UTC, the month in %s that is %i ago is %s to %s', (zone, monthsAgo, from, to) => {
  expect(monthRange(zone, Date.parse('2025-12-31T23:30:00Z'), monthsAgo)).toEqual({ from, to });
});

test.each([
  [{}, ['2026-01-10', '2026-03-15']],
  [{ from: '1970-01-01' }, ['1970-01-01', '2026-01-10', '2026-03-15']],
  [{ from: '1970-01-01', to: '2100-01-01' }, ['1970-01-01', '2026-01-10', '2026-03-15', '2072-03-01']],
])('a misdated event stretches a chart only where the range %j asks for it', (range, drawn) => {
  const days = ['1970-01-01', '2026-01-10', '2026-03-15', '2072-03-01'].map((day) => ({
    day,
    startMs: Date.parse(day),
  }));
  expect(selectDrawn(days, 'day', range, Date.parse('2026-03-15')).map(({ day }) => day)).toEqual(drawn);
});

describe('the grid', () => {
  test('has a column for each member of any record, and for those of an object', () => {
    const records = parsed('[{"a":1.5,"sum":{"x":1},"mixed":{"y":1}},{"b":[1],"sum":{"a/b":2},"mixed":3,"none":{}}]');
    expect(columnsOf(records).members.map(pointerOf)).toEqual(['/a', '/sum/x', '/sum/a~1b', '/mixed', '/b', '/none']);
  });

  test('says how many members have no column', () => {
    const wide = Object.fromEntries(Array.from({ length: COLUMNS_MAX + 2 }, (_, i) => [`m${i}`, { a: 1n, b: 2n }]));
    const { members, omitted } = columnsOf([wide]);
    expect([members.length, members[0], omitted]).toEqual([COLUMNS_MAX, ['m0'], 2]);
  });

  test('shows the record in a lone field body, and the fields of any other document', () => {
    const documents = parsed('[{"body":{"a":1}},{"body":1.5},{"body":{"a":1},"b":2}]');
    expect(jsonText(documents.map(recordOf))).toBe('[{"a":1},{"body":1.5},{"body":{"a":1},"b":2}]');
    expect([valueAt({}, ['constructor']), valueAt(documents[1], ['body', 'rawJSON'])]).toEqual([undefined, undefined]);
  });

  test('sorts numbers exactly, and missing values last in both directions', () => {
    const values = parsed('[null,"b",9007199254740993,0.30000000000000000001,"10",9007199254740992,0.3,"a",-1e2]');
    expect(jsonText(sorted(values, (value) => value, 1))).toBe(
      '[-1e2,0.3,0.30000000000000000001,"10",9007199254740992,9007199254740993,"a","b",null]',
    );
    expect(jsonText(sorted(values, (value) => value, -1))).toBe(
      '[9007199254740993,9007199254740992,"10",0.30000000000000000001,0.3,-1e2,"b","a",null]',
    );
  });
});

test('the rows of a query keep their digits and their text, also with a field that is named like a result', () => {
  const rows = parsed<Row[]>(
    '[{"latest":"=1+1","count":1,"_latest":{"/a/b":-0.10}},{"latest":null,"count":2,"_latest":{"/a/b":null},"missing":{"/a/b":2}}]',
  );
  expect([rows.map(keysOf), decimalText(amountOf(rows[0]!, 'latest./a/b')!)]).toEqual([[['=1+1'], [null]], '-0.10']);
  expect(csvOf(rows)).toEqual({
    escapedCells: 1,
    text: "latest,count,latest./a/b,missing./a/b\r\n'=1+1,1,-0.10,\r\n,2,,2\r\n",
  });
});

test.each([
  ['count', '8'],
  ['sum.n', '9,007,199,254,740,994.90'],
  ['min.n', '-0.2'],
  ['max.n', '9,007,199,254,740,993.10'],
  ['latest.n', '2'],
  ['sum.other', null],
])('the %s of a range is %s', (measure, figure) => {
  const rows = ['{"n":9007199254740993.10}', '{"n":-0.2}', '{"n":2}', '{"n":null}'].map((result) =>
    parsed<Row>(`{"count":2,"sum":${result},"min":${result},"max":${result},"latest":${result}}`),
  );
  const amount = combineRows(rows, measure);
  expect(amount && decimalText(amount)).toBe(figure);
});

test.each([
  ['1437.29', '0 500 1,000 1,500'],
  ['-0.013 0.05', '-0.02 0.00 0.02 0.04 0.06'],
  ['3', '0 1 2 3'],
  ['-40', '-40 -30 -20 -10 0'],
  ['0', '0 1'],
])('the axis for %s has round numbers', (amounts, ticks) => {
  expect(
    ticksOf(amounts.split(' ').map((text) => decimalOf(text)!))
      .map(decimalText)
      .join(' '),
  ).toBe(ticks);
});

test('an amount beyond the range of a double is drawn in its place', () => {
  expect(shareOf(decimalOf('2.5e400')!, ZERO, decimalOf('1e401')!)).toBe(25);
  expect([shareOf(ZERO, ZERO, ZERO), decimalOf('1e1000'), decimalText(decimalOf('-5e-3')!)]).toEqual([
    0,
    null,
    '-0.005',
  ]);
});

test('the stream of a table leads back to it, and no other stream does', () => {
  expect(streamOf('acme', "a.b +é'")).toBe('acme.a%2Eb%20%2B%C3%A9%27');
  expect(topicOf('acme.a%2Eb%20%2B%C3%A9%27')).toEqual({ tenant: 'acme', table: "a.b +é'" });
  expect(['plain', 'a.b.c', 'a.%E0', 'a.b c'].map(topicOf)).toEqual([null, null, null, null]);
});

test('the overview adds up every page of the summary', async () => {
  Object.assign(globalThis, { location: { pathname: '/' } });
  Object.defineProperty(globalThis, 'sessionStorage', { value: { getItem: () => null }, configurable: true });
  const page = (streams: number, parked: number, next: string | null) => {
    const sums = { streams, heads: streams, watermarks: streams, lag_ops: 1, holes: 0, parked, not_folded: 0 };
    const row = { stream: `${streams}`, holes: [], parked, lag_ops: 0, not_folded: 0, head: 1 };
    return Response.json({ ...sums, parked_most: parked, foremost: [row], rejects: [], next });
  };
  const fetched = jest.spyOn(globalThis, 'fetch');
  fetched.mockResolvedValueOnce(page(1000, 2, 'a')).mockResolvedValueOnce(page(5, 3, null));
  const all = await (await import('./summary.ts')).summaryOfAll();
  expect(all).toMatchObject({ streams: 1005n, lag_ops: 2n, parked: 5n, parked_most: 3n, next: null });
  expect(all.foremost.map(({ stream }) => stream)).toEqual(['5', '1000']);
  expect(fetched.mock.calls[1]?.[0]).toContain(encodeURIComponent('?after=a'));
  fetched.mockRestore();
});

test('only the record of a reject counts as one, so that no other table is offered for erasure', () => {
  const reject = `{"id":"${'a'.repeat(64)}","error":"why","text":"1","bytes":1}`;
  expect([reject, '{"id":"7","error":"no income"}', ''].map(isRejectText)).toEqual([true, false, false]);
});
