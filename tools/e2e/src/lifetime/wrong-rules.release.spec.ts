/** The shared cases must notice a relay that breaks a rule. */
import { lifetimeCases, Rig, wrongRules } from '@tidemark/lifetime/testing';
import { sqlitePlace } from '../testing/lifetime-places.ts';

const CASE_MS = 180_000;

test.each(Object.keys(wrongRules))(
  'a relay that %s is caught',
  async (name) => {
    const { run } = lifetimeCases.find(({ catches }) => catches?.includes(name))!;
    const rig = await new Rig(sqlitePlace(), wrongRules[name]).open();
    await expect(run(rig)).rejects.toThrow(/expect\(|lists no segment|UNIQUE constraint failed: stream_segments/);
  },
  CASE_MS,
);
