import { judge, parseAccepted } from './accept.ts';

test('INV-3: --accept limits the sum of the warnings of a cause', () => {
  const warnings = [2n, 1n].map((count) => ({ cause: 'rejects', count, message: '' }));
  expect(judge(warnings, parseAccepted('rejects=2')).failure).toMatchObject({ accept: 'rejects=3' });
  expect(judge(warnings, parseAccepted('rejects=3')).failure).toBeNull();
});
