import { rulesWithoutRollups } from './rollup-rules.ts';
import { deriveRollups, withoutRollups, type WrittenTotal } from './rollups.ts';
import { LENIENT_RULES } from './table-file.ts';
import { parseTenant } from './tenant-settings.ts';

const at = (every: 'minute' | 'hour' | 'day' | 'month') => ({ field: 'at', every, zone: 'Europe/Berlin' });

describe('the rollups of a total', () => {
  it('keep its conditions and figures, begin with the period, and lack own', () => {
    const shared = { where: { paid: true }, sum: ['tokens'], latest: ['seats'] };
    const total = { ...shared, by: ['customer', at('day'), 'model'], own: { customer: { claim: 'org' } } };
    expect(deriveRollups('usage', total)).toStrictEqual({
      'usage--rollup-month': { ...shared, by: [at('month'), 'customer', 'model'] },
      'usage--rollup-all': { ...shared, by: [at('day')] },
    });
  });

  it('are by month and by day for hours, and lengthen the arrival too', () => {
    expect(deriveRollups('usage', { by: [at('hour'), { every: 'day' }] })).toStrictEqual({
      'usage--rollup-month': { by: [at('month'), { every: 'month' }] },
      'usage--rollup-day': { by: [at('day'), { every: 'day' }] },
    });
  });

  it('include a summary by hour at least, which keeps the arrival', () => {
    const rollups = deriveRollups('usage', { by: ['customer', at('minute'), { every: 'day' }] });
    expect(rollups['usage--rollup-all']).toStrictEqual({ by: [at('hour'), { every: 'day' }] });
  });

  it.each<[string, WrittenTotal['by']]>([
    ['has no period', ['customer']],
    ['is by month', [at('month'), 'customer']],
    ['begins with the arrival', [{ every: 'day' }, at('day')]],
    ['would have one period twice', [{ every: 'day' }, { every: 'month', zone: 'UTC' }]],
  ])('do not exist if it %s', (_, by) => expect(deriveRollups('usage', { by })).toEqual({}));
});

describe('a total with the name of a rollup', () => {
  const usage = { where: { a: 1, b: 'x' }, by: ['customer', { field: 'at', every: 'day' }], sum: ['price'] };
  const rollup = { ...usage, by: [{ field: 'at', every: 'month' }, 'customer'] };

  it.each([
    ['is one as it was derived', {}, true],
    ['is one after its keys were sorted', { where: { b: 'x', a: 1 } }, true],
    ['is one with defaults', { by: [{ every: 'month', field: 'at', zone: 'UTC' }, 'customer'], min: [] }, true],
    ['is none with another zone', { by: [at('month'), 'customer'] }, false],
    ['is none with another type in a condition', { where: { a: '1', b: 'x' } }, false],
    ['is none with another figure', { max: ['price'] }, false],
  ])('%s, both written and parsed', (_, edit, isRollup) => {
    const totals = { usage, 'usage--rollup-month': { ...rollup, ...edit } };
    const file = { kind: 'text', text: JSON.stringify({ totals }) } as const;
    const parsed = parseTenant('0', new Map([['tables/calls.json', file]]), LENIENT_RULES);
    const rules = parsed.kind === 'good' ? parsed.settings.tables.get('calls')!.fold.totals : [];
    const expected = isRollup ? ['usage'] : Object.keys(totals);
    expect(Object.keys(withoutRollups(totals))).toEqual(expected);
    expect(rulesWithoutRollups(rules).map(({ name }) => name)).toEqual(expected);
  });
});
