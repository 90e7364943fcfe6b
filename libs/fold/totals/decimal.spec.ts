import { readJson } from '@tidemark/wire';
import { amountOf, decimalOf, decimalText, isLess, plus } from './decimal.ts';

test.each([
  ['12', '12'],
  ['-0', '0'],
  ['0.00', '0.00'],
  ['0E-8', '0.00000000'],
  ['0E-6176', '0'],
  ['-0.0e-1000', '0'],
  ['0e99999999999999999999', '0'],
  ['901.10', '901.10'],
  ['-0.05', '-0.05'],
  ['1e3', '1000'],
  ['1.25E+1', '12.5'],
  ['-5e-3', '-0.005'],
  ['123456789012345678901234567890', '123456789012345678901234567890'],
  ['"007.50"', '7.50'],
  ['"+3"', '3'],
  ['"-.5"', '-0.5'],
  ['1e999', `1${'0'.repeat(999)}`],
  ['1e-1000', `0.${'0'.repeat(999)}1`],
])('TOT-1: the amount %s is exact', (json, text) => {
  expect(decimalText(amountOf(readJson(json))!)).toBe(text);
});

test.each([
  '1e1000',
  '1e-1001',
  '1e99999999999999999999',
  '"1e5"',
  '"12,50"',
  '" 1"',
  '""',
  '"-"',
  '"5."',
  '"0x10"',
  '"1\\n"',
  'true',
  '[1]',
  '{}',
])('%s is no amount', (json) => expect(amountOf(readJson(json))).toBeNull());

test.each([
  ['0.1', '0.2', '0.3'],
  ['1.10', '2', '3.10'],
  ['-0.25', '0.2', '-0.05'],
  ['9007199254740992', '1', '9007199254740993'],
])('TOT-1: %s + %s is %s', (a, b, sum) => {
  expect(decimalText(plus(decimalOf(a), decimalOf(b)))).toBe(sum);
});

test('amounts are compared by value', () => {
  const less = (a: string, b: string) => isLess(decimalOf(a), decimalOf(b));
  expect([less('9.5', '10'), less('-2', '-1.99'), less('9007199254740992', '9007199254740993')]).toEqual([
    true,
    true,
    true,
  ]);
  expect([less('10', '9.5'), less('1.5', '1.50'), less('1.50', '1.5')]).toEqual([false, false, false]);
});
