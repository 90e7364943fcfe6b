/** An archive that is older than its log, has lost files or has them in cold storage. */
import { Fault } from '@tidemark/kernel';
import { idsOf as idsIn, seqsOf } from '@tidemark/op-store/testing';
import { folderOf } from '../read/segment.ts';
import { wholeLog } from '../read/whole-log.ts';
import { recogniseCopy } from '../restore/copy.ts';
import { findLost, giveUp } from '../restore/missing-files.ts';
import { recover } from '../restore/recover.ts';
import { checkRetention } from '../retention/check.ts';
import { MARKER } from '../retention/ownership.ts';
import { archiveProblem } from '../verify/verify-archive.ts';
import { idsOf, type LifetimeCase, type Rig } from './rig.ts';

type Files = ReadonlyMap<string, Buffer>;

const ARCHIVE = { ops: 1 };
const saying = (text: string) => expect.stringContaining(text);
const copyOf = ({ archive }: Rig): Files => new Map(archive.stored);
const segmentsOf = ({ archive }: Rig, stream = 's') =>
  [...archive.stored.keys()].filter((name) => name.startsWith(`${stream}-`) && name.endsWith('.gz')).sort();

function switchTo({ archive }: Rig, ...copies: Files[]): void {
  archive.stored.clear();
  for (const [name, file] of copies.flatMap((copy) => [...copy])) archive.stored.set(name, file);
}

export const archiveCases: readonly LifetimeCase[] = [
  {
    title: 'LIF-10, LIF-23: an older archive has its erasures repeated, and is refused until it has all files',
    isQuick: true,
    async run(rig) {
      for (const stream of ['s', 'erased']) await rig.push(6, 'op', stream);
      await rig.retain(ARCHIVE);
      const older = copyOf(rig);
      await rig.push(14);
      await rig.retain(ARCHIVE);
      await rig.log.erase('erased');
      const newest = copyOf(rig);
      switchTo(rig, older);
      expect(await rig.retain(ARCHIVE)).toMatchObject({ isOwner: false, problems: [saying('lacks 2 of the listed')] });
      await expect(rig.log.erase('s')).rejects.toMatchObject({ code: 'conflict', outcome: 'not-done' });
      expect([segmentsOf(rig, 'erased'), rig.archive.stored.get(MARKER)]).toEqual([[], older.get(MARKER)]);
      const reports = async () => [await archiveProblem(rig.parts), (await checkRetention(rig.parts, null)).problems];
      expect(await reports()).toEqual([saying('older copy'), [saying('older copy')]]);
      expect((await recover(rig.parts)).warnings).toEqual([saying('log give-up'), saying('older copy')]);

      switchTo(rig, newest, older);
      expect(await recover(rig.parts)).toMatchObject({ erased: 1, warnings: [] });
      expect([segmentsOf(rig, 'erased'), await reports()]).toEqual([[], [null, []]]);
      expect([(await rig.retain(ARCHIVE)).problems, await rig.ids()]).toEqual([[], idsOf(14)]);
    },
  },
  {
    title: 'LIF-23: a copy of the archive from within the last run is older too',
    isQuick: true,
    async run(rig) {
      await rig.push(14);
      let within: Files | undefined;
      const put = rig.archive.put.bind(rig.archive);
      rig.archive.put = async (name, bytes) => {
        if (name.endsWith('.gz')) within ??= copyOf(rig);
        await put(name, bytes);
      };
      await rig.retain(ARCHIVE);
      switchTo(rig, within!);
      expect(await rig.retain(ARCHIVE)).toMatchObject({ isOwner: false, problems: [saying('older copy')] });
    },
  },
  {
    title: 'LIF-23: of two copies that are used in turn, both get an erasure, and only one owns a new segment',
    async run(rig) {
      for (const stream of ['s', 'erased']) await rig.push(6, 'op', stream);
      await rig.retain(ARCHIVE);
      const copies = [copyOf(rig), copyOf(rig)];
      const on = async <T>(nth: number, work: () => Promise<T>) => {
        switchTo(rig, copies[nth]!);
        return work().finally(() => (copies[nth] = copyOf(rig)));
      };
      const owns = async (nth: number) => (await on(nth, () => rig.retain(ARCHIVE))).isOwner;
      expect(await owns(0)).toBe(true);
      await on(1, () => rig.log.erase('erased'));
      expect([await owns(0), segmentsOf(rig, 'erased')]).toEqual([true, []]);
      await rig.push(14);
      expect([await owns(0), await owns(1), await owns(0), await owns(1)]).toEqual([true, false, true, false]);
    },
  },
  {
    title: 'LIF-23: a restored log takes an archive that is older than itself only when its lost ops are given up',
    async run(rig) {
      await rig.retain({});
      const older = copyOf(rig);
      await rig.push(10);
      await rig.retain(ARCHIVE);
      const restored = await rig.beside(await rig.place.copy());
      switchTo(rig, older);
      await recogniseCopy(restored.parts, undefined);
      await expect(recover(restored.parts)).rejects.toThrow(/older than the log.*give-up/);
      expect(copyOf(rig)).toEqual(older);
      await giveUp(restored.parts, 's');
      const warn = jest.fn();
      expect((await recover({ ...restored.parts, log: { info() {}, warn } })).warnings).toEqual([]);
      expect(warn).toHaveBeenCalledWith(expect.anything(), saying('if there is a newer copy'));
      expect([(await restored.retain({})).problems, await restored.findings()]).toEqual([[], []]);
    },
  },
  {
    title: 'LIF-7: only the ranges of lost files are given up, and recover serves them again when they turn up',
    async run(rig) {
      const { parts, log } = rig;
      await rig.push(26);
      await rig.retain(ARCHIVE);
      const [whole, names] = [copyOf(rig), segmentsOf(rig)];
      for (const nth of [1, 3, 4]) rig.archive.stored.delete(names[nth]!);
      expect((await recover(parts, { skipsMissing: true })).warnings).toEqual([saying(`${names[1]} and 2 more`)]);
      expect(await findLost(parts, null)).toEqual({ problems: [saying(`${names[1]} and 2 more`)], next: null });
      let ms = 0;
      const slow = { ...parts, clock: { now: () => parts.clock.now(), monotonic: () => (ms += 5000) } };
      expect([(await findLost(slow, null)).next, await findLost(slow, 's')]).toEqual([
        's',
        { problems: [], next: null },
      ]);
      const lost = await giveUp(parts, 's', { isDryRun: true });
      expect([lost.ranges.join(' '), lost.ops, await log.floor('s')]).toEqual(['5,8 13,20', 12, 0n]);
      expect([await giveUp(parts, 's'), await giveUp(parts, 's')]).toEqual([lost, { ranges: [], ops: 0 }]);
      expect((await findLost(parts, null)).problems).toEqual([]);

      expect(seqsOf((await log.read('s', 0n, 99)).ops)).toEqual([1n, 2n, 3n, 4n]);
      await expect(log.read('s', 4n, 1)).rejects.toMatchObject({ code: 'gone', floor: 8n });
      await expect(log.burnedThrough('s', 13n)).rejects.toMatchObject({ code: 'gone', floor: 20n });
      expect(seqsOf(await log.readAhead('s', 4n, 99))).toEqual([9n, 10n, 11n, 12n]);
      expect(idsIn(await log.read('s', 20n, 99))).toEqual(idsOf(26).slice(20));
      expect([await log.floor('s'), await rig.findings(), (await recover(parts)).warnings]).toEqual([20n, [], []]);

      switchTo(rig, whole, copyOf(rig));
      await recover(parts);
      expect([await log.floor('s'), await rig.ids()]).toEqual([0n, idsOf(26)]);
    },
  },
  {
    title: 'LIF-7: nothing is given up without the archive of the log, nor while the database has the ops',
    async run(rig) {
      await rig.push(14);
      await rig.retain({});
      const whole = copyOf(rig);
      switchTo(rig);
      await expect(giveUp(rig.parts, 's')).rejects.toThrow('mount it');
      await expect(giveUp({ ...rig.parts, archive: null }, 's')).rejects.toThrow('TIDEMARK_ARCHIVE');
      switchTo(rig, whole);
      await expect(giveUp(rig.parts, 'mistyped')).rejects.toMatchObject({ code: 'not_found' });
      const [state, names] = [await rig.parts.lifetime.stream('s'), segmentsOf(rig)];
      rig.archive.stored.delete(names[1]!);
      expect([(await giveUp(rig.parts, 's')).ops, (await recover(rig.parts)).warnings]).toEqual([0, []]);
      await rig.retain({});
      expect([segmentsOf(rig), await rig.findings()]).toEqual([names, []]);
      const { keptOps, keptBytes, chain } = state;
      expect(await rig.parts.lifetime.stream('s')).toMatchObject({ keptOps, keptBytes, chain });
    },
  },
  {
    title: 'LIF-7: a segment in cold storage is named to its readers, or written again if the database has its ops',
    isQuick: true,
    async run(rig) {
      await rig.push(10);
      await rig.retain(ARCHIVE);
      const floor = await rig.floor();
      await rig.push(22);
      await rig.retain({});
      const names = segmentsOf(rig);
      for (const name of names) rig.archive.cold.add(name);
      const named = {
        code: 'misconfigured',
        message: saying(`${names[0]} in the archive in memory is in cold storage`),
      };
      await expect(rig.ids()).rejects.toMatchObject(named);
      await expect(rig.findings()).rejects.toMatchObject(named);
      expect((await giveUp(rig.parts, 's')).ops).toBe(0);

      expect((await rig.retain(ARCHIVE)).problems).toEqual([]);
      expect([floor, await rig.floor(), [...rig.archive.cold]]).toEqual([4n, 16n, [names[0]]]);
      rig.archive.cold.clear();
      expect([await rig.ids(), await rig.findings()]).toEqual([idsOf(22), []]);
    },
  },
  {
    title: 'LIF-10: a note of an erasure in cold storage stops neither a restored log nor the other erasures',
    async run(rig) {
      for (const stream of ['cold', 'warm']) await rig.push(2, 'op', stream);
      await rig.retain({});
      const copy = await rig.place.copy();
      for (const stream of ['cold', 'warm']) await rig.log.erase(stream);
      rig.archive.cold.add(`${folderOf('cold')}/erased.json`);
      const restored = await rig.beside(copy);
      const warn = jest.fn();
      await recogniseCopy({ ...restored.parts, log: { info() {}, warn } }, undefined);
      expect(warn).toHaveBeenCalledWith({ reason: saying('erased.json in the archive') }, saying('log recover'));
      expect(await restored.ids('warm')).toEqual([]);
      await expect(recover(restored.parts)).rejects.toThrow('cold storage');
    },
  },
  {
    title: 'LIF-15: erasures that come during a claim of the archive share the next one, also if the first one fails',
    async run(rig) {
      const streams = ['a', 'b', 'c', 'd'];
      for (const stream of streams) await rig.push(2, 'op', stream);
      await rig.retain({});
      // With the state of the log at hand, all erasures ask for their claim before the first one goes on.
      const log = await rig.parts.lifetime.log();
      let isRequesting = false;
      const lifetime = { ...rig.parts.lifetime, log: async () => (isRequesting ? log : rig.parts.lifetime.log()) };
      const database = { ...rig.parts.database, assertErasable: async () => {} };
      const { erase } = wholeLog({ ...rig.parts, database, lifetime });
      const put = rig.archive.put.bind(rig.archive);
      let markers = 0;
      let others: Promise<bigint>[] = [];
      rig.archive.put = async (name, bytes) => {
        if (name !== MARKER || ++markers > 1) return put(name, bytes);
        isRequesting = true;
        others = streams.slice(1).map((stream) => erase(stream));
        await database.head('a');
        isRequesting = false;
        throw new Fault('unavailable', 'throttled');
      };
      await expect(erase('a')).rejects.toMatchObject({ code: 'unavailable', outcome: 'not-done' });
      expect([await Promise.all(others), markers, await rig.ids('a')]).toEqual([[2n, 2n, 2n], 2, idsOf(2)]);
    },
  },
];
