import { formatVoidCommand, type IdRules } from './void-command.ts';

const ARRIVAL = '2026-03-01T23:59:59.999Z';
const commandOf = (table: IdRules | undefined, value: string, domain = 'event', stream = 'acme.sales') =>
  formatVoidCommand(stream, { domain, value, wall_clock: ARRIVAL }, table);

test('a void selects the id and the millisecond of the arrival', () => {
  expect(commandOf({ id_field: 'event_id' }, '{"type":"paid","event_id":"e9"}')).toBe(
    `tidemark table void sales --where '{"/event_id":"e9"}' --arrived-from ${ARRIVAL} ` +
      `--arrived-to 2026-03-02T00:00:00.000Z --reason 'fails a projection' --tenant acme`,
  );
});

test.each<[IdRules, string, string]>([
  [{ id_field: 'no' }, '{"no":9007199254740993,"a":1}', '{"/no":9007199254740993}'],
  [{ id_field: 'no' }, '{"quantity":1,"no":1}', '{"/no":1}'],
  [{ id_field: '/data/a~1b' }, '{"a":1,"data":{"a/b":"x"}}', '{"/data/a~1b":"x"}'],
  [{ id_field: 'a/b' }, '{"a":{"b":1},"a/b":2}', '{"/a~1b":2}'],
  [{ id_field: ['org', 'no'] }, '{"org":"api","no":7,"price":1.10}', '{"/org":"api","/no":7}'],
  [{ id_field: 'no', partition_key: 'org' }, '{"price":1.10,"org":"api","no":7}', '{"/org":"api","/no":7}'],
  [{ id_field: 'id' }, `{"id":"it's\u00a0so"}`, `{"/id":"it'\\''s\\u00a0so"}`],
])('with %j the filter has the fields of the id', (table, value, where) => {
  expect(commandOf(table, value)).toContain(`--where '${where}' `);
});

test.each<IdRules | undefined>([
  undefined,
  { id_field: 'whole-row' },
  { id_field: ['org', 'note'] },
  { id_field: 'org', dedupe: false },
])('with %j the event has no known id, so the filter has all short fields', (table) => {
  const value = `{"org":"api","price":1.10,"tags":[],"note":null,"long":"${'x'.repeat(300)}"}`;
  expect(commandOf(table, value)).toContain(`--where '{"/org":"api","/price":1.10}' `);
});

test('there is no command for a pushed op, or for a record that no filter selects', () => {
  expect(commandOf({ id_field: 'id' }, '{"id":"a"}', 'wallet')).toBeNull();
  expect(commandOf({ id_field: 'id' }, '{"id":"a"}', 'event', 'groceries')).toBeNull();
  expect(commandOf({ id_field: 'id' }, '{"lines":[1]}')).toBeNull();
});
