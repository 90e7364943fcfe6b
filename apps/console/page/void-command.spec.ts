import { formatVoidCommand } from './void-command.ts';

const ARRIVAL = '2026-03-01T23:59:59.999Z';
const commandOf = (id: string, value: string, domain = 'event', stream = 'acme.sales') =>
  formatVoidCommand(stream, { domain, target_id: id, value, wall_clock: ARRIVAL });

test('a void selects the id and the millisecond of the arrival', () => {
  expect(commandOf('e9', '{"type":"paid","event_id":"e9"}')).toBe(
    `tidemark table void sales --where '{"/event_id":"e9"}' --arrived-from ${ARRIVAL} ` +
      `--arrived-to 2026-03-02T00:00:00.000Z --reason 'fails a projection' --tenant acme`,
  );
});

test.each([
  ['9007199254740993', '{"no":9007199254740993,"a":1}', '{"/no":9007199254740993}'],
  ['x', '{"a":1,"data":{"a/b":"x"}}', '{"/data/a~1b":"x"}'],
  ['["api","7"]', '{"org":"api","no":7,"price":1.10,"tags":[],"note":null}', '{"/org":"api","/no":7,"/price":1.10}'],
  ['of-a-header', `{"long":"${'x'.repeat(300)}","paid":true}`, '{"/paid":true}'],
  ["it's", `{"id":"it's"}`, `{"/id":"it'\\''s"}`],
])('the filter for the id %s has its field, or else all short ones', (id, value, where) => {
  expect(commandOf(id, value)).toContain(`--where '${where}' `);
});

test('there is no command for a pushed op, or for a record that no filter selects', () => {
  expect(commandOf('a', '{"id":"a"}', 'wallet')).toBeNull();
  expect(commandOf('a', '{"id":"a"}', 'event', 'groceries')).toBeNull();
  expect(commandOf('a', '{"lines":[1]}')).toBeNull();
});
