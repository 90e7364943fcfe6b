import * as rules from './ledger.ts';
import { type UsageLedger, type Row, type Usage, addInvoice, addRecord, newLedger } from './ledger.ts';

const rowOf = ({ period, customer, digit }: Usage): Row => ({ period, customer, amount: 10n ** BigInt(digit) });

/** A ledger with one sound record, and the row that bills it. */
function begin(): { ledger: UsageLedger; row: Row } {
  const ledger = newLedger();
  return { ledger, row: rowOf(addRecord(ledger, { customer: 'acme' })) };
}

test('the ledger notices a record that is missing, billed twice, or billed to another customer', () => {
  const errorsOf = (rowsOf: (row: Row) => Row[]): string => {
    const { ledger, row } = begin();
    return addInvoice(ledger, rowsOf(row)).join();
  };
  expect(errorsOf((row) => [row])).toBe('');
  expect(errorsOf(() => [])).toMatch(/is not billed/);
  expect(errorsOf((row) => [row, row])).toMatch(/is billed 2 times/);
  expect(errorsOf((row) => [row, { ...row, customer: 'globex' }])).toMatch(/nobody sent 1 for globex/);
});

test('a row without a customer does not bill its record', () => {
  const { ledger, row } = begin();
  const flawed = addRecord(ledger, { customer: null, flaw: 'no customer' });
  expect(addInvoice(ledger, [row, rowOf(flawed)])).toEqual([expect.stringMatching(/1e1 .* is not billed/)]);
});

test('an accepted failure excuses neither a sound record nor a later flaw', () => {
  const { ledger } = begin();
  addRecord(ledger, { customer: 'acme', flaw: 'unreadable time' });
  addRecord(ledger, { customer: 'acme', flaw: 'reused id', period: 1 });
  expect(rules.countTroubles(ledger)).toBe(1);
  rules.acceptFailure(ledger);
  expect(addInvoice(ledger, [])).toEqual([expect.stringMatching(/1e0 .* is not billed/)]);

  addRecord(ledger, { customer: 'acme', flaw: 'unreadable time' });
  expect(addInvoice(ledger, []).map((error) => /1e\d/.exec(error)?.[0])).toEqual(['1e0', '1e2', '1e3']);
});

test('an accepted flaw, a late event and a flaw of a later period are no mishaps', () => {
  const { ledger, row } = begin();
  addRecord(ledger, { customer: 'acme', flaw: 'amount as text' });
  expect(rules.findMishaps(ledger)).toHaveLength(1);
  rules.acceptFailure(ledger);
  addInvoice(ledger, [row]);

  addRecord(ledger, { customer: 'acme', period: 0 });
  addRecord(ledger, { customer: 'acme', flaw: 'amount as text', period: 2 });
  expect(rules.findMishaps(ledger)).toEqual([]);
});

test.each([
  [null, 1],
  [['globex'], 0],
])('an undated record that is sent again under the filter %j must be reported %d times', (filter, troubles) => {
  const { ledger } = begin();
  addRecord(ledger, { customer: 'acme', flaw: 'unset clock' });
  rules.restore(ledger);
  rules.acceptFailure(ledger);
  addInvoice(ledger, []);
  ledger.filter = filter;
  rules.resendLost(ledger);
  expect(rules.countTroubles(ledger)).toBe(troubles);
});

test('a new filter is a mishap only if it leaves usage out', () => {
  const { ledger, row } = begin();
  addInvoice(ledger, [row]);
  ledger.filter = ['acme'];
  expect(rules.findMishaps(ledger)).toEqual([]);
  addRecord(ledger, { customer: 'globex' });
  expect(rules.findMishaps(ledger)).toHaveLength(1);
});
