import { checkedReducers } from '../module/load.ts';
import { withBuiltIn } from '../reducers/undeclared.ts';
import { ACCOUNT, LENGTH, ProjectionRig, STREAM, lastEntry } from '../testing/projections.ts';
import { forecaster } from './forecast.ts';

const FIRST = { projections: [ACCOUNT] };
const REBUILT = { kind: 'rebuild', ops: 3n };
const kept = (...causes: string[]) => ({ kind: 'keep', refusals: causes.map((cause) => expect.stringMatching(cause)) });
const timelines = { base: 0n, refresh: async () => {}, jumps: async () => [] };

test.each([
  ['the same module', FIRST, 'a', kept(), kept()],
  ['an edit', FIRST, 'b', REBUILT, kept('ops were deleted.* FOLD_SAME_CODE=a,b')],
  ['an edit with FOLD_SAME_CODE', FIRST, 'a,b', kept(), kept()],
  ['keepsState', { projections: [{ ...ACCOUNT, revision: 9, keepsState: true }] }, 'b', REBUILT, kept()],
  [
    'a new projection',
    { projections: [ACCOUNT, { ...ACCOUNT, kind: 'more' }] },
    'a,b',
    REBUILT,
    kept('new projection'),
  ],
  ['a new follower', { projections: [ACCOUNT, LENGTH] }, 'a,b', REBUILT, kept()],
  ['a reducer of another domain', { ...FIRST, reducers: [lastEntry('x', 'carts')] }, 'a,b', REBUILT, kept()],
])('PRJ-4: the forecast for %s is what the worker then does', async (_, module, digests, ofWholeLog, ofCutLog) => {
  for (const expected of [ofWholeLog, ofCutLog]) {
    const rig = new ProjectionRig();
    await rig.post('a1 a2 b1');
    await rig.deploy(FIRST).rest();
    if (expected === ofCutLog) await rig.opStore.erase(STREAM);
    const { reducers, projections } = checkedReducers(module, 'module.ts', digests.split(','));
    const { opStore, views } = rig;
    const forecast = forecaster({ opStore, views, timelines, reducers: withBuiltIn(reducers), projections });
    const found = await forecast(STREAM, (await views.mark(STREAM))!);
    expect([found, await rig.epochsOf()]).toEqual([expected, [1, undefined]]);

    const { worker, rest } = rig.deploy(module, digests);
    await rest();
    expect(await rig.epochsOf()).toEqual([found.kind === 'rebuild' ? 2 : 1, undefined]);
    expect(worker.status().mismatches).toEqual(found.kind === 'keep' ? found.refusals : []);
  }
});
