import { gunzipSync, gzipSync } from 'node:zlib';
import { Fault } from '@tidemark/kernel';
import { anOp, readAll, seqsOf } from '@tidemark/op-store/testing';
import { NOTHING_FOLDED, NO_REVISIONS } from '@tidemark/views';
import { MemoryViews, MemoryViewsStore } from '@tidemark/views/testing';
import { encodePage } from '@tidemark/wire';
import { folderOf } from '../read/segment.ts';
import { wholeLog } from '../read/whole-log.ts';
import { notedErasure } from '../retention/erasure.ts';
import { FoldReporter, NamedReaders } from '../retention/readers.ts';
import { Retention } from '../retention/retention.ts';
import { HOUR, idsOf, type LifetimeCase, type Rig, rulesOf } from './rig.ts';

const ARCHIVE = { ops: 1 };
const DELETE = { ops: 1, then: 'delete' };
const AGED = { age: '1h' };

const filesOf = (rig: Rig, stream = 's') =>
  [...rig.archive.stored.keys()].filter((name) => name.startsWith(folderOf(stream))).sort();

const saying = (text: string) => expect.stringContaining(text);

/** A stream of `atEachStep` after a whole cut. */
async function expectCut(rig: Rig, stream: string): Promise<void> {
  expect([await rig.ids(stream), await rig.floor(stream), await rig.findings(stream)]).toEqual([idsOf(10), 4n, []]);
}

const readingCases: readonly LifetimeCase[] = [
  {
    title: 'LIF-1: every read answers the same after a cut, also at gaps and for ops that another program stored',
    async run(rig) {
      const { log } = rig;
      await log.append('s', [
        anOp({ opId: '', value: null, lamport: -(2n ** 63n), domain: '"\\\n€😀', extra: '{"z":1.50,"a":[]}' }),
      ]);
      await rig.push(20);
      for (const seq of [3n, 6n, 7n]) await rig.damage.removeOp('s', seq);
      const readEverything = async () => {
        const all: unknown[] = [
          await log.describe('s'),
          await log.floor('s'),
          await log.seqOf('s', ''),
          await log.seqOf('s', '\0'),
        ];
        for (let after = -1n; after < 23n; after++) {
          all.push(
            await log.burnedThrough('s', after),
            await log.readAhead('s', after, 3),
            await log.read('s', after, 9, 700),
          );
          for (const limit of [0, 1, 100]) all.push(await log.read('s', after, limit));
        }
        return all;
      };
      const before = await readEverything();
      await rig.retain(ARCHIVE);
      expect((await rig.parts.database.read('s', 0n, 1)).next).toBe(16n);
      expect(await readEverything()).toEqual(before);
      for (const after of [0n, 1n, 6n]) {
        const { ops, next } = await log.read('s', after, 3);
        expect(await log.readEncoded?.('s', after, 3, 9999)).toEqual({
          bytes: encodePage(
            ops.map(({ op }) => op),
            next,
          ),
          next,
        });
      }
      expect([await log.readEncoded?.('s', 0n, 5, 9999), await log.readEncoded?.('s', 0n, 3, 700)]).toEqual([
        null,
        null,
      ]);
    },
  },
  {
    title: 'LIF-7: a missing, truncated or altered segment fails its readers and nobody else',
    async run(rig) {
      await rig.push(18);
      await rig.retain(ARCHIVE);
      const { stored } = rig.archive;
      const name = filesOf(rig)[1]!;
      const good = stored.get(name)!;
      const altered = gzipSync(gunzipSync(good).toString().replace('hello', 'jello'));
      for (const [what, bad] of Object.entries({ missing: null, truncated: good.subarray(0, -3), altered })) {
        if (bad === null) stored.delete(name);
        else stored.set(name, bad);
        const log = wholeLog(rig.parts);
        for (const call of [
          () => log.read('s', 4n, 99),
          () => log.readAhead('s', 7n, 99),
          () => log.burnedThrough('s', 4n),
        ])
          await expect(call()).rejects.toMatchObject({
            code: 'corrupt',
            message: expect.stringMatching(`${name}.*${what}`),
          });
        expect([(await log.read('s', 0n, 99)).next, (await log.read('s', 8n, 99)).ops.length]).toEqual([4n, 10]);
        expect(await rig.findings()).toEqual([saying(`5: ${name}`)]);
      }
      stored.clear();
      for (const archive of [rig.archive, null])
        await expect(wholeLog({ ...rig.parts, archive }).read('s', 0n, 1)).rejects.toMatchObject({
          code: 'unavailable',
          message: saying('TIDEMARK_ARCHIVE'),
        });
      expect(await rig.retain(ARCHIVE)).toMatchObject({ isOwner: false, problems: [saying('mount it')] });
    },
  },
  {
    title: 'LIF-6: readers of deleted ops get the floor and the snapshot, and nothing is deleted before its age',
    isQuick: true,
    async run(rig) {
      const rule = { age: '8h', then: 'delete', snapshot: '/of/{stream}' };
      for (const prefix of ['a', 'b']) {
        await rig.push(5, prefix, 'a/b');
        await rig.retain(rule);
      }
      await rig.retain(rule, 7 * HOUR);
      for (const after of [-1n, 4n])
        await expect(rig.log.read('a/b', after, 1)).rejects.toMatchObject({
          code: 'gone',
          floor: 5n,
          snapshot: '/of/a%2Fb',
        });
      expect(seqsOf(await rig.log.readAhead('a/b', 0n, 1))).toEqual([6n]);
      expect([await rig.log.floor('a/b'), filesOf(rig, 'a/b'), await rig.findings('a/b')]).toEqual([5n, [], []]);
      expect(await rig.push(1, 'a', 'a/b')).toEqual([1n]);
    },
  },
  {
    title: 'CON-7, LIF-8: a conditional append knows the ids of cut ops, at any head',
    async run(rig) {
      await rig.push(10);
      await rig.retain(ARCHIVE);
      await rig.retain(ARCHIVE);
      expect(await rig.floor()).toBeGreaterThan(0n);
      const [cut, fresh] = [anOp(), anOp({ opId: 'fresh' })];
      for (const head of [0n, 10n]) {
        expect(await rig.log.appendIf('s', [cut], head)).toMatchObject({ outcomes: [{ kind: 'existing', seq: 1n }] });
        expect(await rig.log.appendIf('s', [fresh, cut], head)).toEqual({ kind: 'partly_known' });
      }
      expect(await rig.log.appendIf('s', [fresh], 0n)).toEqual({ kind: 'head_differs', head: 10n });
      expect(await rig.log.appendIf('s', [fresh], 10n)).toMatchObject({ outcomes: [{ kind: 'stored', seq: 11n }] });
    },
  },
  {
    title: 'LIF-8: the repeat of a cut op gets its old seq until the rule ends that',
    isQuick: true,
    async run(rig) {
      const rule = { ...ARCHIVE, ids: '2h' };
      const seqs = await rig.push(10);
      await rig.retain(rule);
      await rig.retain(rule);
      expect(await rig.log.append('s', [anOp()])).toEqual([{ kind: 'existing', seq: 1n }]);
      expect(await rig.push(14)).toEqual([...seqs, 11n, 12n, 13n, 14n]);
      expect(await rig.log.append('other', [anOp()])).toEqual([{ kind: 'stored', seq: 1n }]);
      await rig.retain(rule);
      expect([await rig.floor(), await rig.push(5), await rig.findings()]).toEqual([8n, [15n, 16n, 17n, 18n, 5n], []]);
    },
  },
];

const ruleCases: readonly LifetimeCase[] = [
  {
    title: 'LIF-4, LIF-5: ops leave by age, count and size, and the newest stays',
    isQuick: true,
    catches: ['cuts the newest op'],
    async run(rig) {
      await rig.push(19);
      await rig.retain({ ...ARCHIVE, streams: ['other*'] });
      expect(filesOf(rig)).toEqual([]);
      const floors = [];
      for (const rule of [{}, { ops: 13 }, { ops: 12 }, { bytes: '1KiB' }, AGED, AGED]) {
        await rig.retain(rule);
        floors.push(await rig.floor());
      }
      expect([floors, await rig.ids()]).toEqual([[0n, 0n, 4n, 8n, 8n, 18n], idsOf(19)]);
    },
  },
  {
    title: 'LIF-5: the first run deletes nothing, and a rule that archives again deletes no more',
    isQuick: true,
    async run(rig) {
      await rig.push(14);
      await rig.retain(DELETE);
      await rig.retain({ ...DELETE, ops: 9 });
      expect(await rig.findings()).toEqual([]);
      await rig.retain(ARCHIVE);
      expect([await rig.floor(), (await rig.log.read('s', 3n, 99)).ops.length, await rig.findings()]).toEqual([
        7n,
        11,
        [],
      ]);
    },
  },
  {
    title: 'LIF-5: a run stops when its rules change, and a second relay leaves the work to the first',
    isQuick: true,
    async run(rig) {
      await rig.push(20);
      let rules = rulesOf(ARCHIVE);
      const cut = () => {
        rules = [];
        rig.time.advance(5000);
      };
      await new Retention({ ...rig.parts, everyMs: HOUR, rules: async () => rules, metrics: { cut } }).tick();
      await rig.retain(ARCHIVE, 0);
      const firstStep = rig.parts.lifetime.kind === 'two_phase' ? 4n : 3n;
      expect([await rig.floor(), await rig.ids(), await rig.findings()]).toEqual([firstStep, idsOf(20), []]);
      await rig.retain(ARCHIVE);
      expect(await rig.floor()).toBe(12n);
    },
  },
  {
    title: 'LIF-2: nothing is cut while the archive is full or garbles files',
    isQuick: true,
    async run(rig) {
      await rig.push(10);
      const put = rig.archive.put.bind(rig.archive);
      const writes = {
        full: () => Promise.reject(new Fault('disk_full', 'full')),
        damaged: (name: string) => put(name, Buffer.from('?')),
      };
      for (const [what, write] of Object.entries(writes)) {
        rig.archive.put = (name, bytes) => (name.endsWith('.gz') ? write(name) : put(name, bytes));
        expect([(await rig.retain(ARCHIVE)).problems, await rig.floor()]).toEqual([[saying(what)], 0n]);
      }
      rig.archive.put = put;
      await rig.retain(ARCHIVE);
      await expectCut(rig, 's');
    },
  },
  {
    title: 'LIF-2: a listed segment that is gone, or no longer what the database has, is written again before its cut',
    isQuick: true,
    async run(rig) {
      for (const stream of ['gone', 'changed']) await rig.push(10, 'op', stream);
      await rig.retain({});
      rig.archive.stored.delete(filesOf(rig, 'gone')[0]!);
      await rig.damage.set('changed', 4n, 'value', 'mended');
      await rig.retain(ARCHIVE);
      for (const stream of ['gone', 'changed']) await expectCut(rig, stream);
      expect((await rig.log.read('changed', 3n, 1)).ops[0]?.op.value).toBe('mended');
    },
  },
  {
    title: 'LIF-4: everything from an unreadable op on stays, and what is before it can be read',
    isQuick: true,
    async run(rig) {
      await rig.push(20);
      await rig.damage.set('s', 7n, 'extra', '[');
      await rig.retain(AGED);
      expect([(await rig.retain(AGED)).problems, await rig.floor()]).toEqual([[saying('seq 7')], 6n]);
      expect((await rig.log.read('s', 0n, 99)).next).toBe(6n);
      await expect(rig.log.read('s', 6n, 99)).rejects.toMatchObject({ code: 'corrupt' });
    },
  },
  {
    title: 'LIF-4: folds, their rebuilds and named readers hold their ops',
    isQuick: true,
    async run(rig) {
      await rig.push(22);
      const views = new MemoryViews(new MemoryViewsStore());
      const [fold, readers] = [new FoldReporter(rig.parts, 'f', views), new NamedReaders(rig.parts)];
      const floorAfter = async (change: unknown) => {
        await change;
        await rig.retain(ARCHIVE);
        return rig.floor();
      };
      expect(await floorAfter(fold.report())).toBe(0n);
      await views.saveMark('s', 1, { ...NOTHING_FOLDED, foldedThrough: 7n }, 0, NO_REVISIONS);
      expect(await floorAfter(fold.report())).toBe(0n);
      expect(await floorAfter(fold.report())).toBe(4n);
      expect((await rig.retain(ARCHIVE)).heldMs).toEqual({ fold: HOUR, reader: 0, consumer: 0 });
      await views.startBuild('s', NO_REVISIONS);
      await fold.report();
      await readers.hold('s', 'short', 8n, 2 * HOUR);
      await readers.hold('s', 'long', 12n, 9 * HOUR);
      expect((await readers.list(null, 9)).streams[0]?.holders.map(({ through }) => through)).toEqual([0n, 8n, 12n]);
      expect(await floorAfter(readers.removeFold('f'))).toBe(8n);
      expect(await floorAfter('the short lease ends')).toBe(12n);
      expect(await floorAfter(readers.release('s', 'long'))).toBe(16n);
      for (let nth = 0; nth < 100; nth++) await readers.hold('s', `r${nth}`, 0n, HOUR);
      await expect(readers.hold('s', 'more', 0n, HOUR)).rejects.toMatchObject({ code: 'conflict' });
    },
  },
];

/** A lease and a deletion, each between the steps of the other. */
function leaseBesideDeletion(rig: Rig) {
  const granted = new Map<string, boolean>();
  return {
    lease: async (stream: string) =>
      granted.set(stream, (await new NamedReaders(rig.parts).hold(stream, 'r', 3n, HOUR).catch(() => 0)) > 0),
    deletion: (stream: string) => rig.cut(stream, DELETE),
    check: async (stream: string) =>
      expect((await rig.parts.database.read(stream, 0n, 1)).next).toBe(granted.get(stream) ? 4n : 7n),
  };
}

const raceCases: readonly LifetimeCase[] = [
  {
    title: 'LIF-3: a relay may die at any step',
    isQuick: true,
    catches: [
      'deletes before the floor is raised, in another transaction',
      'raises the floor before the segment is listed',
    ],
    async run(rig) {
      const streams: string[] = [];
      await rig.atEachStep({
        work: (stream) => rig.cut(stream, ARCHIVE).catch(() => streams.push(stream)),
        between: () => Promise.reject(new Error('killed')),
        check: async (stream) => expect(await rig.ids(stream)).toEqual(idsOf(10)),
      });
      expect(streams.length).toBeGreaterThan(20);
      await rig.retain(ARCHIVE);
      for (const stream of streams) await expectCut(rig, stream);
    },
  },
  {
    title: 'LIF-3: another relay may do the same work at any step',
    isQuick: true,
    catches: ['lists without comparing the end of the list'],
    run(rig) {
      const work = (stream: string) => rig.cut(stream, ARCHIVE);
      return rig.atEachStep({ work, between: work, check: (stream) => expectCut(rig, stream) });
    },
  },
  {
    title: 'LIF-3, LIF-17: a cut at any step of a reader or of verify hides no op',
    catches: ['reads the floor before the page'],
    run: (rig) =>
      rig.atEachStep({
        work: async (stream) => expect([await rig.ids(stream), await rig.findings(stream)]).toEqual([idsOf(10), []]),
        between: (stream) => rig.cut(stream, ARCHIVE),
        check: (stream) => expectCut(rig, stream),
      }),
  },
  {
    title: 'LIF-4: a lease at any step of a deletion holds, or is refused',
    isQuick: true,
    catches: ['raises the floor without looking at new leases'],
    run(rig) {
      const { lease, deletion, check } = leaseBesideDeletion(rig);
      return rig.atEachStep({ work: deletion, between: lease, check });
    },
  },
  {
    title: 'LIF-4: a deletion at any step of a lease makes it fail',
    isQuick: true,
    catches: ['grants a lease without looking at the floor'],
    run(rig) {
      const { lease, deletion, check } = leaseBesideDeletion(rig);
      return rig.atEachStep({ work: lease, between: deletion, check });
    },
  },
  {
    title: 'LIF-10: an erasure at any step of a cut leaves no op, file or id',
    isQuick: true,
    run: (rig) =>
      rig.atEachStep({
        // The erasure may remove a file before it is read back.
        work: (stream) =>
          rig.cut(stream, ARCHIVE).catch((thrown: Fault) => expect(thrown.message).toMatch('is missing')),
        between: async (stream) => expect(await rig.log.erase(stream)).toBe(10n),
        async check(stream) {
          expect([await rig.ids(stream), filesOf(rig, stream)]).toEqual([[], [saying('erased.json')]]);
          expect(await rig.push(1, 'op', stream)).toEqual([11n]);
        },
      }),
  },
  {
    title: 'ERA-2: an erasure that stalls at any step until after its repetition keeps the later ops, files and note',
    isQuick: true,
    run: (rig) =>
      rig.atEachStep({
        work: (stream) => rig.log.erase(stream, 10n),
        async between(stream) {
          await wholeLog(rig.parts).erase(stream, 10n);
          await rig.push(6, 'later', stream);
          await rig.cut(stream, ARCHIVE);
        },
        async check(stream) {
          expect(await rig.ids(stream)).toEqual(idsOf(6, 'later'));
          expect(filesOf(rig, stream)).toEqual([saying('11-'), saying('erased.json')]);
          expect(await notedErasure(rig.archive, folderOf(stream))).toMatchObject({ through: 10n });
          const late = rig.log.append(stream, [{ ...anOp({ opId: 'op-1' }), seenFloor: 0n }]);
          await expect(late).rejects.toMatchObject({ floor: 10n });
        },
      }),
  },
  {
    title: 'LIF-10: retention finishes an erasure that broke off, and archives what follows it',
    async run(rig) {
      rig.parts = { ...rig.parts, segmentOps: 600, partOps: 600 };
      await rig.push(2000);
      await rig.retain(ARCHIVE);
      await expect(wholeLog({ ...rig.parts, archive: null }).erase('s')).rejects.toMatchObject({ outcome: 'not-done' });
      jest.spyOn(rig.archive, 'remove').mockRejectedValueOnce(new Fault('unavailable', 'away'));
      await expect(rig.log.erase('s')).rejects.toMatchObject({ outcome: 'partly' });
      const seqs = await rig.push(1300);
      await rig.retain(ARCHIVE);
      expect(filesOf(rig)).toEqual([saying('2001-'), saying('2601-'), saying('erased.json')]);
      expect([seqsOf(await readAll(rig.log, 's', 500)), await rig.findings()]).toEqual([seqs, []]);
    },
  },
];

export const cutCases = [...readingCases, ...ruleCases, ...raceCases];
