import { createFact, updateFact } from './facts.ts';
import { announceIdReset, idResetsOf } from './id-resets.ts';
import { reportStranding, strandingOf } from './identity.ts';
import { memoryHarness } from './testing/index.ts';

test('BRK-10: losses that are announced at the same moment all stay', async () => {
  const broker = await memoryHarness().open();
  const losses = ['acme', 'globex', 'initech'].map((lostBy, at) => ({ base: BigInt(at + 1), atMs: 5, lostBy }));
  expect(await Promise.all(losses.map((loss) => announceIdReset(broker, loss)))).toEqual([true, true, true]);
  expect(await idResetsOf(broker)).toEqual(losses.toReversed());
});

test('of two strandings that are reported at the same moment, the later one stays', async () => {
  const broker = await memoryHarness().open();
  const [later, earlier] = [9000, 5000].map((atMs) => ({ broker: 7n, atMs }));
  await Promise.all([reportStranding(broker, later!), reportStranding(broker, earlier!)]);
  expect(await strandingOf(broker)).toEqual(later);
});

test('processes that create a fact at the same moment all get the first value', async () => {
  const broker = await memoryHarness().open();
  expect(await Promise.all(['a', 'b'].map((value) => createFact(broker, 'name', value)))).toEqual(['a', 'a']);
});

test('an update that loses every race gives up', async () => {
  const busy = { fact: async () => null, saveFact: async () => false };
  await expect(updateFact(busy, 'name', () => 'value')).rejects.toMatchObject({ code: 'unavailable' });
});
