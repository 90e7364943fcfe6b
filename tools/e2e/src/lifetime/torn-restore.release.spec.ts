/** Restores on DynamoDB whose table and registry are from different moments. */
import { Fault } from '@tidemark/kernel';
import { ManualTime } from '@tidemark/kernel/testing';
import { recogniseCopy, recover, Timelines } from '@tidemark/lifetime';
import { idsOf, Rig } from '@tidemark/lifetime/testing';
import type { DynamodbPlace } from '../testing/lifetime-dynamodb.ts';
import { caseTest } from './dynamodb-case.ts';

const ARCHIVE = { ops: 1 };
const COUNTER = 0n;
const STILL_THERE =
  '14: the database still has this erased op: unless that erasure is running, erase the stream again, which also erases its later ops';

describe('a restore', () => {
  const baseAt = (time: ManualTime) => BigInt(time.now()) * 1000n;

  caseTest('LIF-3, LIF-13: that lacks a listed segment, or one of its ops, lists it again', async (rig, place) => {
    for (const then of ['archive', 'delete']) {
      await rig.push(14, 'op', then);
      await rig.cut(then, { ops: 6, then });
    }
    const copy = await place.copy();
    await copy.removeSegment('archive', 8n);
    await copy.removeOp('delete', 8n);
    const restored = await rig.beside(copy);
    await restored.parts.lifetime.beginTimeline();
    for (const then of ['archive', 'delete']) await restored.cut(then, { ops: 1, then });
    expect([await restored.floor('archive'), await restored.findings('archive')]).toEqual([8n, []]);
    expect((await restored.push(8, 'op', 'delete')).slice(6)).toEqual([7n, baseAt(rig.time) + 1n]);
  });

  caseTest('LIF-3: whose registry is from after a deletion brings no deleted op back', async (rig, place) => {
    await rig.push(14);
    const restored = await registryAhead(rig, place, () => rig.cut('s', { ops: 1, then: 'delete' }));
    await restored.parts.lifetime.beginTimeline();
    await restored.cut('s', { ops: 1, then: 'delete' });
    expect([await restored.parts.lifetime.lastOp('s', 9n), await restored.log.head('s')]).toEqual([0n, 14n]);
  });

  /** Returns the op ids of ops and claims. */
  async function opIdsIn({ place }: Rig): Promise<string[]> {
    const items = await (place as DynamodbPlace).items((place as DynamodbPlace).opsTable);
    return [...new Set(items.flatMap((item) => item['op_id']?.S ?? []))].sort();
  }

  /** A copy whose registry knows what happened `between`, and whose ops table does not. */
  async function registryAhead(rig: Rig, place: DynamodbPlace, between: () => Promise<unknown>): Promise<Rig> {
    const copy = await place.empty();
    await place.copyTable(place.opsTable, copy.opsTable);
    await between();
    await place.copyTable(place.registryTable, copy.registryTable);
    return rig.beside(copy);
  }

  caseTest('LIF-10: whose registry is from after an erasure erases the ops and their ids again', async (rig, place) => {
    await rig.push(14);
    await rig.retain(ARCHIVE);
    const restored = await registryAhead(rig, place, () => rig.log.erase('s'));
    await restored.parts.lifetime.beginTimeline();
    expect(await restored.findings()).toEqual([STILL_THERE]);
    await recogniseCopy(restored.parts, undefined);
    expect([await opIdsIn(restored), await restored.ids(), await restored.findings()]).toEqual([[], [], []]);
  });

  caseTest('LIF-10: from within an erasure loses the rest of those ops, and keeps later ones', async (rig, place) => {
    await rig.push(3);
    await rig.retain({ streams: ['none'] });
    const last = await place.get('s', 3n);
    await rig.log.erase('s');
    await rig.push(2, 'new');
    const copy = await place.copy();
    await copy.put('s', 3n, last);
    const restored = await rig.beside(copy);
    await recogniseCopy(restored.parts, undefined);
    expect([await opIdsIn(restored), await restored.findings()]).toEqual([['new-1', 'new-2'], []]);
  });

  caseTest('LIF-10: whose relay dies while it erases again leaves the ids to the next one', async (rig, place) => {
    await rig.push(14);
    await rig.retain(ARCHIVE);
    const restored = await registryAhead(rig, place, () => rig.log.erase('s').then(() => rig.retain(ARCHIVE)));
    const died = Promise.withResolvers<void>();
    const forgetIds = () => new Promise<void>(() => died.resolve());
    void recogniseCopy({ ...restored.parts, lifetime: { ...restored.parts.lifetime, forgetIds } }, undefined);
    await died.promise;
    expect(await opIdsIn(restored)).not.toEqual([]);
    await recogniseCopy((await restored.beside(restored.place)).parts, undefined);
    expect(await opIdsIn(restored)).toEqual([]);
  });

  caseTest('LIF-10: whose registry has only begun an erasure is named by verify', async (rig, place) => {
    await rig.push(14);
    const restored = await registryAhead(rig, place, () => rig.parts.database.erase('s'));
    await restored.parts.lifetime.beginTimeline();
    expect(await restored.findings()).toEqual([STILL_THERE]);
  });

  caseTest('LIF-13: is recovered whole although the first append overtakes a read of the floor', async (rig, place) => {
    await rig.push(10);
    await rig.retain(ARCHIVE);
    const restored = await registryAhead(rig, place, () => rig.push(22).then(() => rig.cut('s', ARCHIVE)));
    await recogniseCopy(restored.parts, undefined);
    const other = await restored.beside(restored.place);
    const { lifetime } = restored.parts;
    const stream = jest.fn(lifetime.stream).mockImplementationOnce((name) => {
      place.beforeNextQuery('seq > :a', () => other.push(1, 'new'));
      return lifetime.stream(name);
    });
    await recover({ ...restored.parts, lifetime: { ...lifetime, stream } });
    expect(await restored.ids()).toEqual(idsOf(20).toSpliced(10, 0, 'new-1'));
  });

  caseTest('LIF-17: whose registry lists ops that the table lacks is sound after recover', async (rig, place) => {
    const rule = { age: '90d' };
    await rig.push(10);
    await rig.retain(rule);
    const restored = await registryAhead(rig, place, () => rig.push(14).then(() => rig.retain(rule)));
    await recogniseCopy(restored.parts, undefined);
    await recover(restored.parts);
    expect([await restored.ids(), await restored.findings()]).toEqual([idsOf(12), []]);
    await restored.push(20);
    await restored.cut('s', ARCHIVE);
    expect([await restored.ids(), await restored.findings()]).toEqual([idsOf(20), []]);
  });

  caseTest('LIF-9: keeps an op that another relay had stored at the seq of a cut one', async (rig, place) => {
    await rig.push(10);
    await rig.retain(ARCHIVE);
    await place.removeOp('s', COUNTER);
    await place.put('s', 1n, { ...(await place.get('s', 10n)), op_id: { S: 'late' } });
    const restored = await rig.beside(await place.copy());
    await restored.parts.lifetime.beginTimeline();
    await restored.cut('s', {});
    expect(await restored.ids()).toEqual([...idsOf(10), 'late']);
  });

  caseTest('LIF-10: repeats the other erasures although one fails', async (rig, place) => {
    for (const stream of 'st') await rig.push(3, 'op', stream);
    await rig.retain({ streams: ['none'] });
    const restored = await rig.beside(await place.copy());
    for (const stream of 'st') await rig.log.erase(stream);
    const { lifetime } = restored.parts;
    const forgetIds = jest.fn(lifetime.forgetIds).mockRejectedValueOnce(new Error('throttled'));
    await recogniseCopy({ ...restored.parts, lifetime: { ...lifetime, forgetIds } }, undefined);
    expect([await opIdsIn(restored), (await lifetime.log())?.hasRepeatedErasures]).toEqual([[], false]);
  });

  for (const lost of [null, 16n, 20n])
    caseTest(`LIF-3: counts only the listed ops that the table has; lost segment: ${lost}`, async (rig, place) => {
      await rig.push(10);
      await rig.retain({});
      const restored = await registryAhead(rig, place, () => rig.push(22).then(() => rig.retain({})));
      if (lost !== null) await (restored.place as DynamodbPlace).removeSegment('s', lost);
      await recogniseCopy(restored.parts, undefined);
      await restored.cut('s', {});
      expect(await restored.parts.lifetime.stream('s')).toMatchObject({ floor: 0n, listed: 8n, keptOps: 8 });
    });

  for (const first of ['push', 'cut'])
    caseTest(
      `LIF-8: that lacks the claim of an op that was cut later gets it back by a ${first}`,
      async (rig, place) => {
        await rig.push(10);
        await rig.retain({});
        const restored = await registryAhead(rig, place, () => rig.push(14).then(() => rig.cut('s', ARCHIVE)));
        await (restored.place as DynamodbPlace).removeId('s', 'op-8');
        await recogniseCopy(restored.parts, undefined);
        if (first === 'cut') await restored.cut('s', {});
        await restored.push(14);
        expect(await restored.ids()).toEqual(idsOf(14));
      },
    );

  /** The backup lacks op 7 and its claim, and the registry has cut it. */
  async function tornBelowFloor(rig: Rig, place: DynamodbPlace): Promise<Rig> {
    await rig.push(10);
    await rig.retain({});
    const restored = await registryAhead(rig, place, () => rig.push(14).then(() => rig.cut('s', ARCHIVE)));
    await (restored.place as DynamodbPlace).removeOp('s', 7n);
    await (restored.place as DynamodbPlace).removeId('s', 'op-7');
    expect(await rig.floor()).toBe(8n);
    return restored;
  }

  for (const first of ['push', 'cut'])
    caseTest(`LIF-8: that lacks an op that was cut later knows its id after a ${first}`, async (rig, place) => {
      const restored = await tornBelowFloor(rig, place);
      await recogniseCopy(restored.parts, undefined);
      if (first === 'cut') await restored.cut('s', {});
      expect((await restored.push(14))[6]).toBe(7n);
      expect([await restored.ids(), await restored.findings()]).toEqual([idsOf(14), []]);
    });

  caseTest('LIF-8: that needs ids from the archive refuses appends while that is away', async (rig, place) => {
    const restored = await tornBelowFloor(rig, place);
    let isAway = true;
    const get = (name: string) => (isAway ? Promise.reject(new Fault('unavailable', 'away')) : rig.archive.get(name));
    await recogniseCopy({ ...restored.parts, archive: { ...restored.parts.archive!, get } }, undefined);
    await expect(restored.push(14)).rejects.toMatchObject({ code: 'unavailable', outcome: 'not-done' });
    isAway = false;
    await restored.push(14);
    expect(await restored.ids()).toEqual(idsOf(14));
  });

  caseTest('LIF-8: that lacks no op needs no archive for burned seqs and jumps', async (first, original) => {
    await first.push(3);
    await original.removeOp('s', 2n);
    const place = await original.copy();
    const rig = await first.beside(place);
    await recogniseCopy(rig.parts, undefined);
    await rig.push(8, 'later');
    await rig.retain({});
    const restored = await registryAhead(rig, place, () => rig.cut('s', ARCHIVE));
    await recogniseCopy({ ...restored.parts, archive: null }, undefined);
    expect(await restored.floor()).toBeGreaterThan(3n);
    expect(await restored.push(1, 'new')).toHaveLength(1);
  });

  caseTest('LIF-10: that is erased while its ids are read from the archive keeps none', async (rig, place) => {
    const restored = await tornBelowFloor(rig, place);
    const other = await restored.beside(restored.place);
    await recogniseCopy(other.parts, undefined);
    const get = async (name: string) => {
      const file = await rig.archive.get(name);
      if (name.endsWith('.gz')) await recover(other.parts).then(() => other.log.erase('s'));
      return file;
    };
    await recogniseCopy({ ...restored.parts, archive: { ...restored.parts.archive!, get } }, undefined);
    await restored.push(1, 'new');
    expect([await restored.ids(), await opIdsIn(restored)]).toEqual([['new-1'], ['new-1']]);
  });

  caseTest('LIF-8: that needs ids from a lost file warns, and takes appends', async (rig, place) => {
    const restored = await tornBelowFloor(rig, place);
    const get = async (name: string) => (name.endsWith('.gz') ? null : rig.archive.get(name));
    const log = { info() {}, warn: jest.fn() };
    await recogniseCopy({ ...restored.parts, log, archive: { ...restored.parts.archive!, get } }, undefined);
    expect((await restored.push(7))[6]).toBeGreaterThan(10n);
    expect(log.warn).toHaveBeenLastCalledWith(
      { stream: 's', reason: expect.stringContaining('is missing') },
      'the ids of some archived ops are unknown after the restore: a repeat is stored again',
    );
  });

  for (const [had, first] of [
    [0, 'recover'],
    [8, 'push'],
    [10, 'recover'],
    [10, 'push'],
  ] as const)
    caseTest(
      `LIF-8, LIF-13: of ${had} ops, whose registry has cut 16, has each op once if ${first} comes first`,
      async (rig, place) => {
        await rig.push(1, 'op', 'other');
        if (had > 0) await rig.push(had);
        await rig.retain(ARCHIVE);
        const restored = await registryAhead(rig, place, async () => {
          await rig.push(22);
          await rig.cut('s', ARCHIVE);
          expect(await rig.floor()).toBe(16n);
        });
        await recogniseCopy(restored.parts, undefined);
        const timelines = new Timelines(restored.parts);
        await timelines.refresh();
        expect([await restored.ids(), await timelines.lostAfter('s', 22n)]).toEqual([idsOf(had), BigInt(had)]);
        if (first === 'push') await restored.push(22);
        await recover(restored.parts);
        expect(await restored.ids()).toEqual(idsOf(first === 'push' ? 22 : 20));
        await restored.push(22);
        await restored.cut('s', ARCHIVE);
        expect([await restored.ids(), await restored.findings()]).toEqual([idsOf(22), []]);
      },
    );

  caseTest('LIF-13: gets back the ops that only its listed segments have', async (rig, place) => {
    await rig.push(13);
    await rig.retain({});
    const copy = await place.copy();
    for (const seq of [6n, 12n, 13n]) await copy.removeOp('s', seq);
    const restored = await rig.beside(copy);
    await restored.parts.lifetime.beginTimeline();
    await recover(restored.parts);
    expect((await restored.ids()).slice(9)).toEqual(['op-11', 'op-6', 'op-12']);
  });
});
