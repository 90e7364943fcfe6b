import { guessPayerField } from './payer.ts';

const DAY = ['time', 'day', 'UTC'];

test.each([
  [[DAY, 'org'], 'org'],
  [['model', DAY, '/data/customerId'], '/data/customerId'],
  [['model', 'org'], 'model,org'],
  [[DAY], undefined],
])('a total by %j is billed by %s', (by, suggestion) => {
  expect(guessPayerField(JSON.stringify({ by }))).toBe(suggestion);
});
