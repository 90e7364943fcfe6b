import type { Api } from '../kit/api.ts';
import { ProgressTimeout } from '../kit/queue.ts';
import { waitForRebuild } from './wait.ts';

test.each([
  ['new totals', {}, true],
  ['other code, which a canary may hold for days', { code_only: true }, false],
])('FLD-12: whether an invoice waits for a rebuild for %s', async (_, members, waits) => {
  const builds = [{ epoch: 2, folded_through: 5, ...members }, null];
  const fold = { request: async () => ({ build: builds.shift() }) } as unknown as Api;
  expect(await waitForRebuild(fold, '0.calls', new ProgressTimeout('stalled'))).toBe(waits);
});
