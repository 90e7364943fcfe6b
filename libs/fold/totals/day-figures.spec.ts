import { SeededRandom } from '@tidemark/kernel/testing';
import { aTotal } from '../testing/totals.ts';
import { DayFigures } from './day-figures.ts';
import { decimalText } from './decimal.ts';
import { Total } from './total.ts';

const total = new Total(aTotal('usage', { by: ['customer'], sum: ['a', 'b'] }));
const figures = new DayFigures(total);

test.each(['1 2.50 0', '3 -0.5 n m2=3', '4 1 1.0 m1=1 m2=2 u0=4 u2=1'])('the stored day "%s" stays as it is', (day) => {
  expect(figures.write(figures.parse(day))).toBe(day);
});

test('the counters of a stored day name their members by number', () => {
  expect(figures.parse('3 1 n m2=3 u0=1')).toMatchObject({
    missing: new Map([['b', 3n]]),
    unreadable: new Map([['customer', 1n]]),
  });
});

test.each([
  ['1 2.5 1;;2 0.25 3.0;', '3 2.75 4.0'],
  ['1 0.1 0.00;1 0.2 0', '2 0.3 0.00'],
  ['1 -1 1;1 3 n m2=1', '2 2 1 m2=1'],
  ['1 9007199254740990 0;1 1 0', '2 9007199254740991 0'],
  ['1 9007199254740991 0;1 2 0', '2 9007199254740993 0'],
  ['1 9007199254740993 0', '1 9007199254740993 0'],
  ['1 9007199254740991 1;1 0.1 0.0000000000000001', '2 9007199254740991.1 1.0000000000000001'],
  ['1 0 0;1 0.000000000000000000001 0', '2 0.000000000000000000001 0'],
  ['9007199254740993 1 1', '9007199254740993 1 1'],
])('QRY-9: the days "%s" add up to exactly "%s"', (days, sum) => {
  expect(figures.write(figures.addUp(days, 1, 32)!)).toBe(sum);
});

test.each(['', '-'])('only the wanted days are added, with the sign "%s"', (sign) => {
  const days = [1, 2, 4, 8].map((amount) => `1 ${sign}${amount} 0`).join(';');
  expect(figures.write(figures.addUp(days, 2, 4)!)).toBe(`2 ${sign}6 0`);
  expect(figures.write(figures.addUp(days, 4, 32)!)).toBe(`1 ${sign}8 0`);
  expect([figures.addUp(days, 5, 32), figures.addUp(days, 2, 2)]).toEqual([null, null]);
});

test('a month of very long amounts is added to its last day', () => {
  const days = [`1 ${'9'.repeat(4100)} 0`, '1 1 0', '1 2 0'].join(';');
  expect(figures.write(figures.addUp(days, 2, 32)!)).toBe('2 3 0');
});

test.each(['', ';;'])('the days "%s" have no events', (days) => {
  expect(figures.addUp(days, 1, 32)).toBeNull();
});

test('QRY-9: days of up to 18 digits add up as their decimals do', () => {
  const random = new SeededRandom(1);
  const upTo = (end: number): number => Math.floor(random.fraction() * end);
  for (let turn = 0; turn < 2000; turn++) {
    const [digitsMax, scaleMax] = [1 + upTo(18), 1 + upTo(18)];
    const amount = (): string => {
      const digits = Array.from({ length: 1 + upTo(digitsMax) }, () => upTo(10));
      return decimalText({ units: BigInt(digits.join('')), scale: upTo(scaleMax) });
    };
    const days = Array.from({ length: 1 + upTo(5) }, () => `${1 + upTo(9)} ${amount()} ${amount()}`);
    const sum = total.noFigures();
    for (const day of days) total.merge(sum, figures.parse(day));
    expect([days, figures.write(figures.addUp(days.join(';'), 1, 32)!)]).toEqual([days, figures.write(sum)]);
  }
});
