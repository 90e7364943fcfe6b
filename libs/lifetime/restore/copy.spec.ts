import { setImmediate as turn } from 'node:timers/promises';
import type { ArchiveReader, TwoPhaseLifetimeStore } from '@tidemark/op-store';
import { Rig } from '../testing/index.ts';
import { sqlitePlace } from '../testing/sqlite-place.ts';
import { recogniseCopy } from './copy.ts';
import { Timelines } from './timelines.ts';
import { resumeWebhooks } from './webhook-hold.ts';

test('LIF-13: the first appends after a restore read at most four segments at once', async () => {
  const rig = await new Rig(sqlitePlace()).open();
  await rig.push(5);
  await rig.retain({});
  const segment = (await rig.parts.lifetime.segmentAbove('s', 0n))!;
  let read!: ArchiveReader;
  const readArchiveWith = (given: ArchiveReader) => void (read = given);
  const lifetime = { ...rig.parts.lifetime, kind: 'two_phase', readArchiveWith } as TwoPhaseLifetimeStore;
  await recogniseCopy({ ...rig.parts, lifetime }, undefined);
  let [running, most] = [0, 0];
  rig.archive.get = async (name) => {
    most = Math.max(most, ++running);
    await turn();
    running--;
    return rig.archive.stored.get(name) ?? null;
  };
  const all = await Promise.all(Array.from({ length: 10 }, () => read('s', segment)));
  expect([most, all.flatMap((ops) => [...ops]).length]).toEqual([4, 40]);
});

test('CON-8: new readers begin before a recent restore, until webhooks are resumed', async () => {
  const rig = await new Rig(sqlitePlace()).open();
  await rig.push(2);
  const headSince = (ms: number) => new Timelines(rig.parts).headBeforeRestore('s', ms);
  expect(await headSince(0)).toBeNull();
  await recogniseCopy(rig.parts, 'restored');
  await rig.push(3, 'recovered');
  expect([await headSince(0), await headSince(rig.time.now() + 1)]).toEqual([2n, null]);
  await resumeWebhooks(rig.parts);
  expect(await headSince(0)).toBeNull();
});
