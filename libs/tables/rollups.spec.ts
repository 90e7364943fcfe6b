import { deriveRollups, type WrittenTotal } from './rollups.ts';

const at = (every: 'minute' | 'hour' | 'day' | 'month') => ({ field: 'at', every, zone: 'Europe/Berlin' });

describe('the rollups of a total', () => {
  it('keep its conditions and figures, begin with the period, and lack own', () => {
    const shared = { where: { paid: true }, sum: ['tokens'], latest: ['seats'] };
    const total = { ...shared, by: ['customer', at('day'), 'model'], own: { customer: { claim: 'org' } } };
    expect(deriveRollups('usage', total)).toStrictEqual({
      'usage--rollup-month': { ...shared, by: [at('month'), 'customer', 'model'] },
    });
  });

  it('are by month and by day for hours, and lengthen the arrival too', () => {
    expect(deriveRollups('usage', { by: [at('hour'), { every: 'day' }] })).toStrictEqual({
      'usage--rollup-month': { by: [at('month'), { every: 'month' }] },
      'usage--rollup-day': { by: [at('day'), { every: 'day' }] },
    });
  });

  it.each<[string, WrittenTotal['by']]>([
    ['has no period', ['customer']],
    ['is by month', [at('month'), 'customer']],
    ['begins with the arrival', [{ every: 'day' }, at('day')]],
    ['would have one period twice', [{ every: 'day' }, { every: 'month', zone: 'UTC' }]],
  ])('do not exist if it %s', (_, by) => expect(deriveRollups('usage', { by })).toEqual({}));
});
