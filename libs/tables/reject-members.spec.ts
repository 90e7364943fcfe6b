import { LENIENT_RULES } from './table-file.ts';
import { parseTenant, tableFileName } from './tenant-settings.ts';

const totals = {
  usage: { where: { status: 'ok' }, by: ['customer', { field: 'time', every: 'day' }], sum: ['/data/tokens'] },
};

function parse(tables: Record<string, object>) {
  const files = Object.entries(tables).map(
    ([name, members]) => [tableFileName(name), { kind: 'text', text: JSON.stringify(members) }] as const,
  );
  return parseTenant('0', new Map(files), LENIENT_RULES);
}

test.each([
  ['kept', { calls: { totals } }],
  ['no_totals', { calls: {} }],
  ['off', { calls: { totals, keep_rejects: false } }],
  ['name_taken', { calls: { totals }, calls_rejected: {} }],
])('ING-15: the tenant is valid, and the state of the rejects is %s', (state, tables) => {
  const parsed = parse(tables);
  expect(parsed.kind === 'good' && parsed.settings.tables.get('calls')?.rejects).toBe(state);
});

test.each(['sent_at', 'time', '/data/attempt'])('a repeat may differ in %s', (field) => {
  expect(parse({ calls: { totals, ignore_in_repeats: [field] } }).kind).toBe('good');
});

test.each(['customer', 'data', '/data/tokens', 'status'])(
  'ING-15: a repeat may not differ in %s, which is usage',
  (field) => {
    expect(parse({ calls: { totals, ignore_in_repeats: [field] } })).toEqual({
      kind: 'bad',
      problems: [expect.stringContaining('ignore_in_repeats: the total usage reads')],
    });
  },
);

test('an invalid filter is reported beside ignored fields', () => {
  const calls = { totals: { usage: { by: [], where: { a: { near: 1 } } } }, ignore_in_repeats: ['sent_at'] };
  expect(parse({ calls })).toEqual({ kind: 'bad', problems: [expect.stringContaining('where')] });
});

test('an invalid field is reported, and not compared with the totals', () => {
  expect(parse({ calls: { totals, ignore_in_repeats: ['$.a'] } })).toEqual({
    kind: 'bad',
    problems: [expect.stringContaining('ignore_in_repeats[0]')],
  });
});
