import { runModel } from './run-model.ts';

test('INV-1, INV-3: usage that got a 200 is billed once, or fails an invoice', async () => {
  const output = await runModel('--billing', '--seed=781500');
  expect(output).toContain('1 passed, 0 failed');
  // A change to the actions gives a seed another sequence.
  const mistakes = ['reuse an id', 'retry with a later time', 'post a refused record', 'post a flawed record'];
  const inputs = ['have a batch refused', 'omit the id', 'post a plausible flaw', 'omit a field of the filter'];
  for (const action of [...mistakes, ...inputs, 'change the filter', 'restore'])
    expect(output).toMatch(new RegExp(`^ok .*${action}`, 'm'));
  expect(output).toMatch(/^invoices: [1-9]\d* at once, [1-9]\d* with --accept$/m);
}, 600_000);
