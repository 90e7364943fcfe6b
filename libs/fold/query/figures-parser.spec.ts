import { readJson } from '@tidemark/wire';
import { aTotal, field } from '../testing/totals.ts';
import { Total } from '../totals/total.ts';
import { FiguresParser } from './figures-parser.ts';

const ODD = '(a|"b\\)+$';
const AMOUNTS = { n: '-1.50', count: '9007199254740993', [ODD]: 0 };
const SEVERAL = { ...aTotal('t', { by: ['a'], sum: ['n', ODD] }), min: [field('count')], max: [field('n')] };

function bodyOf(total: Total, record: object): string {
  const event = { seq: 1n, record: readJson(JSON.stringify(record)), arrivedAt: '2026-03-17T00:00:00Z' };
  const placed = total.place(event)!;
  const group = total.begin(placed);
  total.add(group, event, placed);
  return total.bodyOf(group);
}

test.each([
  aTotal('t', {}),
  aTotal('t', { by: ['a', { kind: 'period', field: field('count'), every: 'day', zone: 'UTC' }] }),
  aTotal('t', { by: ['a'], sum: ['n'] }),
  aTotal('t', { by: ['count'], sum: ['count'] }),
  SEVERAL,
  { ...SEVERAL, latest: [field('n')] },
])('QRY-1: the figures of a body are those of its JSON, also if a name looks like figures (%#)', (rule) => {
  const total = new Total(rule);
  const parser = new FiguresParser(total);
  for (const a of ['acme', { count: 7 }, { count: 7, sum: { n: 7 } }, ',"count":7,"sum":{"n":7}}']) {
    for (const amounts of [AMOUNTS, {}, { ...AMOUNTS, n: 'x', count: 'x' }]) {
      const body = bodyOf(total, { a, ...amounts });
      expect([body, parser.parse(body, 2)]).toEqual([body, total.figuresOf(body, 2)]);
    }
  }
});

test('a body with only a count and amounts is not parsed as JSON', () => {
  const total = new Total(SEVERAL);
  const figuresOf = jest.spyOn(total, 'figuresOf');
  expect(new FiguresParser(total).parse(bodyOf(total, AMOUNTS), 0).count).toBe(1n);
  expect(figuresOf).not.toHaveBeenCalled();
});
