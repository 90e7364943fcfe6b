import { someOps } from '@tidemark/op-store/testing';
import { Rig } from '../testing/rig.ts';
import { sqlitePlace } from '../testing/sqlite-place.ts';
import { appendEvents } from './restored-events.ts';

test.each(['archive', 'delete'])(
  'BRK-9: reused queue numbers are told from repeats after a rule to %s',
  async (how) => {
    const rig = await new Rig(sqlitePlace()).open();
    const arrivedAt = (ms: number) =>
      someOps(10).map((op, n) => ({
        ...op,
        opId: `q:${n}`,
        domain: 'event',
        site: 0n,
        wallClock: new Date(ms).toISOString(),
      }));
    const [old, fresh] = [arrivedAt(rig.time.now()), arrivedAt(rig.time.now() + 1)];
    const stored = async (ops: typeof old) =>
      (await appendEvents(rig.log, rig.parts.lifetime, 's', ops)).filter(({ kind }) => kind === 'stored').length;
    const cut = async () => {
      for (let run = 0; run < 3; run++)
        expect((await rig.retain({ ops: 1, ['then' as string]: how })).problems).toEqual([]);
    };
    await stored(old).then(cut);
    expect([await stored(old), await stored(fresh), await stored(fresh)]).toEqual([0, 10, 0]);
    await cut();
    expect([await stored(old), await stored(fresh)]).toEqual([0, 0]);
  },
);
