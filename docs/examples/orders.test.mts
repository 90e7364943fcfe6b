import assert from 'node:assert/strict';
import { test } from 'node:test';
import { project } from 'tidemark/projection';
import orders from './orders.mts';

await test('a cancellation returns the stock', () => {
  const { stock } = project(orders.projections, [
    { type: 'placed', order: 'o-1', customer: 'ada', items: { tea: 2 } },
    { type: 'cancelled', order: 'o-1' },
  ]);
  assert.deepEqual(stock, { tea: { taken: 0 } });
});
