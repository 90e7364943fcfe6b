import { anOp, idsOf as idsIn } from '@tidemark/op-store/testing';
import { recogniseCopy } from '../restore/copy.ts';
import { recover, type RecoveryRequest } from '../restore/recover.ts';
import { appendQueued, appendRestored } from '../restore/restored-events.ts';
import { Timelines } from '../restore/timelines.ts';
import { noteErasure } from '../retention/erasure.ts';
import { writeMarker } from '../retention/ownership.ts';
import { verifyStream } from '../verify/verify.ts';
import { HOUR, idsOf, type LifetimeCase, type Place, type Rig } from './rig.ts';

const ARCHIVE = { ops: 1 };

/** As a relay starts on it. */
export async function restore(rig: Rig, copy: Place, restored?: string): Promise<Rig> {
  const started = await rig.beside(copy);
  await recogniseCopy(started.parts, restored);
  return started;
}

/** With a clock that ends each step as early as it can. */
export async function recoverAll({ parts, time }: Rig, request: RecoveryRequest = {}) {
  let ms = 0;
  const hurried = { ...parts, clock: { now: () => time.now(), monotonic: () => (ms += HOUR) } };
  const sum = { appended: 0, erased: 0 };
  for (let step = await recover(hurried, request); ; step = await recover(hurried, { ...request, after: step.next })) {
    sum.appended += step.appended;
    sum.erased += step.erased;
    if (step.next === null) return sum;
  }
}

const basesOf = async ({ parts }: Rig) => (await parts.lifetime.log())!.bases;

const eventAt = (ms: number, opId = 'queue:7') =>
  anOp({ domain: 'event', site: 0n, opId, wallClock: new Date(ms).toISOString() });

const followedErasures = async ({ parts }: Rig, ...streams: string[]) => {
  const timelines = new Timelines(parts);
  await timelines.refresh();
  return timelines.followedErasures(streams);
};

const recoverCases: readonly LifetimeCase[] = [
  {
    title: 'ERA-1: folds follow an erasure that an earlier release stored only once it is repeated',
    async run(rig) {
      for (const stream of ['s', 'old', 'kept']) await rig.push(2, 'op', stream);
      await rig.log.erase('s');
      // This stores what `erase` of an earlier release did.
      await rig.parts.lifetime.eraseThrough('old', 2n);
      expect(await followedErasures(rig, 's', 'old', 'kept', 'unknown')).toEqual([2n, 0n, 0n, 0n]);
      await rig.log.erase('old', 2n);
      await rig.push(1, 'later', 's');
      expect(await followedErasures(rig, 's', 'old')).toEqual([2n, 2n]);
      await rig.parts.lifetime.eraseThrough('s', 3n);
      expect(await followedErasures(rig, 's')).toEqual([0n]);
    },
  },
  {
    title: 'LIF-10: folds follow an erasure that a restore has repeated',
    async run(rig) {
      await rig.push(2);
      await rig.retain({});
      const copy = await rig.place.copy();
      await rig.log.erase('s');
      expect(await followedErasures(await restore(rig, copy), 's')).toEqual([2n]);
    },
  },
  {
    title: 'LIF-15: an original whose archive a copy has taken does not repeat the erasures of that copy',
    async run(rig) {
      await rig.push(2);
      await rig.retain({});
      const copy = await restore(rig, await rig.place.copy());
      await recoverAll(copy);
      await copy.log.erase('s');
      const original = await restore(rig, rig.place);
      const { warnings } = await recover(original.parts);
      expect([await original.ids(), warnings]).toEqual([idsOf(2), [expect.stringContaining('left alone')]]);
    },
  },
  {
    title: 'LIF-10, LIF-12: a copy from between a restore and its recover is a copy like any other',
    async run(rig) {
      await rig.retain({});
      const first = await restore(rig, await rig.place.copy());
      await first.push(2);
      const { lifetime } = first.parts;
      const [copy, snapshot] = [await first.place.copy(), (await lifetime.log())!];
      await recoverAll(first);
      await first.log.erase('s');
      expect(await (await restore(rig, copy)).ids()).toEqual([]);
      await lifetime.saveLog({ ...snapshot, version: (await lifetime.log())!.version });
      expect(await basesOf(await restore(rig, first.place))).toHaveLength(2);
    },
  },
  {
    title: 'LIF-10: recover names, once, a stream that took ops before a later start repeated its erasure',
    async run(rig) {
      await rig.push(2);
      await rig.retain({});
      const copy = await rig.place.copy();
      await rig.log.erase('s');
      jest.spyOn(rig.archive, 'get').mockRejectedValueOnce(new Error('away'));
      await (await restore(rig, copy)).push(3);
      const { parts } = await restore(rig, copy);
      for (const warnings of [[expect.stringContaining('sent again')], []])
        expect(await recover(parts)).toMatchObject({ warnings });
    },
  },
  {
    title: 'LIF-10: a recover that runs again brings nothing back into a stream that is erased meanwhile',
    async run(rig) {
      await rig.retain({});
      const copy = await rig.place.copy();
      await rig.push(5);
      await rig.retain({});
      const { parts, log } = await restore(rig, copy);
      await recover(parts);
      const readAhead = (stream: string) => log.erase(stream).then(() => []);
      expect(await recover({ ...parts, database: { ...parts.database, readAhead } })).toMatchObject({ appended: 0 });
    },
  },
  {
    title: 'LIF-12: an empty log that meets a used archive gives none of its seqs again',
    async run(rig) {
      for (const stream of ['s', 'erased']) await rig.push(6, 'op', stream);
      await rig.retain({});
      await rig.log.erase('erased');
      const empty = await restore(rig, await rig.place.empty());
      for (const stream of ['s', 'erased']) expect((await empty.push(1, 'new', stream))[0]).toBeGreaterThan(6n);
      const { warnings } = await recover(empty.parts, { adopt: (await rig.parts.lifetime.log())?.id });
      expect([await empty.ids(), await empty.ids('erased')]).toEqual([['new-1', ...idsOf(4)], ['new-1']]);
      expect(warnings).toEqual([expect.stringContaining('may have been sent again')]);
    },
  },
  {
    title: 'LIF-11: recover neither skips nor erases ops where a log has given the seqs of the archive again',
    async run(rig) {
      for (const stream of ['s', 'erased']) await rig.push(6, 'op', stream);
      await rig.retain({});
      await rig.log.erase('erased');
      jest.spyOn(rig.archive, 'get').mockRejectedValueOnce(new Error('away'));
      const fork = await restore(rig, await rig.place.empty());
      for (const stream of ['s', 'erased']) expect(await fork.push(1, 'new', stream)).toEqual([1n]);
      const { warnings } = await recover(fork.parts, { adopt: (await rig.parts.lifetime.log())?.id });
      expect([await fork.ids(), await fork.ids('erased')]).toEqual([['new-1', ...idsOf(4)], ['new-1']]);
      expect(warnings).toEqual([expect.stringContaining('was left alone')]);
    },
  },
  {
    title: 'LIF-7: recover stops at a missing file, goes on if told to, and appends its ops when it turns up',
    async run(rig) {
      await rig.retain({});
      const copy = await rig.place.copy();
      await rig.push(13);
      await rig.retain({});
      const [name, file] = [...rig.archive.stored].filter(([key]) => key.endsWith('.gz'))[1]!;
      rig.archive.stored.delete(name);
      const restored = await restore(rig, copy);
      await expect(recoverAll(restored)).rejects.toThrow('no file for seqs 5 to 8');
      expect((await recoverAll(restored, { skipsMissing: true })).appended).toBe(8);
      rig.archive.stored.set(name, file);
      expect([(await recoverAll(restored)).appended, (await restored.ids()).sort()]).toEqual([4, idsOf(12).sort()]);
    },
  },
  {
    title: 'LIF-10: a copy repeats an erasure at its start, once, also for the events in its queue',
    isQuick: true,
    async run(rig) {
      await rig.push(2);
      const queued = eventAt(rig.time.now(), 'queued');
      await rig.retain({});
      const copy = await rig.place.copy();
      await rig.push(3);
      await rig.log.erase('s');
      const later = eventAt(rig.time.now() + 1, 'later');
      const [restored, announceErasure] = [await rig.beside(copy), jest.fn(async () => true)];
      const options = { ...restored.parts, announceErasure };
      await recogniseCopy(options, undefined);
      const timelines = new Timelines(options);
      await timelines.refresh();
      await appendQueued(restored.log, options, 's', [queued, later], timelines.base);
      expect([await restored.ids(), await timelines.lostAfter('s', 3n)]).toEqual([['later'], null]);
      expect(await recover(options)).toMatchObject({ erased: 1, warnings: [] });
      expect([await restored.ids(), announceErasure.mock.calls]).toEqual([['later'], [['s']]]);
    },
  },
  {
    title: 'LIF-10: an erasure between the copies of queue and log holds for the queued events',
    async run(rig) {
      await rig.push(2);
      const queued = eventAt(rig.time.now(), 'queued');
      await rig.retain({});
      await rig.log.erase('s');
      const later = eventAt(rig.time.now() + 1, 'later');
      const restored = await restore(rig, await rig.place.copy());
      await appendQueued(restored.log, restored.parts, 's', [queued, later], (await basesOf(restored))[0]!);
      expect(await restored.ids()).toEqual(['later']);
    },
  },
  {
    title: 'LIF-15: recover names what a snapshot beside the log has erased, and leaves it alone',
    async run(rig) {
      await rig.push(2);
      await rig.retain({});
      // What the snapshot wrote.
      const log = (await rig.parts.lifetime.log())!;
      await writeMarker(rig.archive, { ...log, run: log.run + 1 });
      await noteErasure(rig.archive, { stream: 's', through: 3n, base: 0n, atMs: rig.time.now() });
      const original = await restore(rig, rig.place);
      expect(await recover(original.parts)).toMatchObject({
        erased: 0,
        warnings: [expect.stringContaining('left alone')],
      });
      expect(await original.ids()).toEqual(idsOf(2));
    },
  },
  {
    title: 'LIF-8: recover doubles no op whose id is forgotten, after an older copy was restored first',
    async run(rig) {
      const rule = { ops: 1, ids: '1s' };
      await rig.push(1);
      await rig.retain({});
      const monday = await rig.place.copy();
      await rig.push(13);
      for (let runs = 0; runs < 2; runs++) await rig.retain(rule);
      expect((await rig.parts.lifetime.stream('s')).idsForgottenThrough).toBe(8n);
      const tuesday = await rig.place.copy();
      const first = await restore(rig, monday);
      await recoverAll(first);
      await first.push(5, 'new');
      await first.retain({});
      const second = await restore(rig, tuesday);
      await expect(recoverAll(second, { forgottenMax: 1 })).rejects.toThrow(/more than 1 ops .* move it/);
      expect([await second.ids(), (await second.retain({})).isOwner]).toEqual([idsOf(13), false]);
      await recoverAll(second);
      expect(await second.ids()).toEqual([...idsOf(13), ...idsOf(4, 'new')]);
    },
  },
  {
    title: 'LIF-10: an erasure after one restore is repeated on a longer copy of the older timeline',
    isQuick: true,
    async run(rig) {
      await rig.push(1);
      await rig.retain({});
      const monday = await rig.place.copy();
      await rig.push(2);
      const tuesday = await rig.place.copy();
      const first = await restore(rig, monday);
      await recoverAll(first);
      await first.log.erase('s');
      expect(await (await restore(rig, tuesday)).ids()).toEqual([]);
    },
  },
  {
    title: 'LIF-16: an event that two timelines have under both of its ids is stored once',
    async run({ log, parts }) {
      const both = [eventAt(1), eventAt(1, 'queue:7-1')];
      for (const [stream, events] of Object.entries({ s: both, t: both.toReversed() })) {
        for (const event of events) await appendRestored(log, parts.lifetime, stream, [event]);
        expect(await log.head(stream)).toBe(1n);
      }
    },
  },
];

export const restoreCases: readonly LifetimeCase[] = [
  {
    title: 'CON-7, LIF-11: after a restore a conditional append compares with the head, and is stored above the base',
    async run(rig) {
      await rig.push(2);
      const restored = await restore(rig, await rig.place.copy());
      const base = (await basesOf(restored)).at(-1)!;
      const { log } = restored;
      const [a, b] = [anOp({ opId: 'a' }), anOp({ opId: 'b' })];
      // A repeat stores nothing, and must not move what the store takes for the head.
      await restored.push(2);
      for (const head of [3n, base])
        expect(await log.appendIf('s', [a], head)).toEqual({ kind: 'head_differs', head: 2n });
      expect(await log.appendIf('s', [a], 2n)).toMatchObject({ outcomes: [{ kind: 'stored', seq: base + 1n }] });
      expect(await log.appendIf('s', [b], 2n)).toEqual({ kind: 'head_differs', head: base + 1n });
      expect(await log.appendIf('new', [a, b], 0n)).toMatchObject({
        outcomes: [{ seq: base + 1n }, { seq: base + 2n }],
      });
    },
  },
  ...recoverCases,
  {
    title: 'LIF-11, LIF-12: every old cursor gets the new ops, also on new streams and when one copy is restored twice',
    catches: ['continues the seqs of the copy', 'counts timelines in the copy', 'begins new streams at 1'],
    async run(rig) {
      await rig.push(2);
      const copies = [await rig.place.copy(), await rig.place.copy()];
      const cursors = new Map<string, bigint>();
      for (const stream of ['s', 'new']) cursors.set(stream, (await rig.push(3, 'lost', stream))[2]!);
      for (const copy of copies) {
        const restored = await restore(rig, copy);
        for (const [stream, cursor] of cursors) {
          await restored.push(2, 'later', stream);
          const page = await restored.log.read(stream, cursor, 9);
          expect(idsIn(page)).toEqual(idsOf(2, 'later'));
          cursors.set(stream, page.next);
        }
      }
    },
  },
  {
    title:
      'LIF-12: a snapshot is recognised by RELAY_RESTORED or by its archive, once, and not with a clock that is behind',
    async run(rig) {
      const counts = [];
      await rig.retain({});
      await rig.retain({});
      const { lifetime } = rig.parts;
      expect(await basesOf(await restore(rig, rig.place))).toEqual([]);
      await lifetime.saveLog({ ...(await lifetime.log())!, run: 1 });
      for (const restored of [undefined, undefined, 'a', 'a', 'b', 'a'])
        counts.push((await basesOf(await restore(rig, rig.place, restored))).length);
      expect(counts).toEqual([1, 1, 2, 2, 3, 3]);
      rig.time.jumpWall(-HOUR);
      await expect(restore(rig, rig.place, 'c')).rejects.toThrow('correct the clock');
    },
  },
  {
    title: 'LIF-13: a reader is told after which seq its ops are lost, also when the jump is in the archive',
    isQuick: true,
    async run(rig) {
      await rig.push(2);
      const restored = await restore(rig, await rig.place.copy());
      const timelines = new Timelines(restored.parts);
      await timelines.refresh();
      const { base } = timelines;
      const told = () => Promise.all([0n, 2n, 3n, base, base + 1n].map((cursor) => timelines.lostAfter('s', cursor)));
      expect(await told()).toEqual([null, null, 2n, null, null]);
      expect((await restored.push(14)).slice(0, 3)).toEqual([1n, 2n, base + 1n]);
      await restored.retain(ARCHIVE);
      expect([await restored.floor(), await told()]).toEqual([base + 6n, [null, null, 2n, null, null]]);
      expect([await restored.ids(), await restored.findings(), (await restored.log.describe('s')).burned]).toEqual([
        idsOf(14),
        [],
        0n,
      ]);
      await restored.log.erase('s');
      expect(await timelines.lostAfter('s', 3n)).toBeNull();
    },
  },
  {
    title: 'LIF-15: neither a copy nor another log changes the archive, and the original stops when it is handed over',
    isQuick: true,
    async run(rig) {
      await rig.push(10);
      await rig.retain(ARCHIVE);
      const before = new Map(rig.archive.stored);
      const [copy, other] = [await restore(rig, await rig.place.copy()), await restore(rig, await rig.place.empty())];
      for (const [text, target] of Object.entries({
        'tidemark log recover': copy,
        'its own TIDEMARK_ARCHIVE': other,
      })) {
        await target.push(20);
        expect(await target.retain(ARCHIVE)).toMatchObject({
          isOwner: false,
          problems: [expect.stringContaining(text)],
        });
        await expect(target.log.erase('s')).rejects.toMatchObject({ code: 'conflict', outcome: 'not-done' });
        expect(await target.ids()).toEqual(idsOf(20));
      }
      await expect(recoverAll(other)).rejects.toThrow('--adopt');
      expect(rig.archive.stored).toEqual(before);
      expect((await rig.retain(ARCHIVE)).isOwner).toBe(true);
      await recoverAll(copy);
      expect([(await rig.retain(ARCHIVE)).isOwner, (await copy.retain(ARCHIVE)).isOwner]).toEqual([false, true]);
    },
  },
  {
    title: 'LIF-10, LIF-11: recover repeats erasures, and appends what only the archive has',
    catches: ['puts archived ops back at their old seqs'],
    async run(rig) {
      for (const stream of ['s', 'erased']) await rig.push(10, 'op', stream);
      await rig.retain(ARCHIVE);
      const copy = await rig.place.copy();
      await rig.push(8, 'lost');
      await rig.log.erase('erased');
      await rig.push(5, 'op', 'erased');
      await rig.retain(ARCHIVE);
      const restored = await restore(rig, copy);
      await restored.push(1, 'new', 'erased');
      expect([await recoverAll(restored), await recoverAll(restored)]).toEqual([
        { appended: 10, erased: 1 },
        { appended: 0, erased: 0 },
      ]);
      expect(idsIn(await restored.log.read('s', 18n, 99))).toEqual(idsOf(6, 'lost'));
      expect((await restored.retain(ARCHIVE)).problems).toEqual([]);
      expect(await restored.ids('erased')).toEqual(['new-1', ...idsOf(4)]);
      expect([await restored.findings(), await restored.findings('erased')]).toEqual([[], []]);
    },
  },
  {
    title: 'LIF-16: two events with one number of a restored queue are both stored once, whenever the other comes',
    run(rig) {
      const append = (ms: number) => (stream: string) =>
        appendRestored(rig.log, rig.parts.lifetime, stream, [eventAt(ms)]);
      const check = async (stream: string) => {
        for (const ms of [1, 2]) expect(await append(ms)(stream)).toMatchObject([{ kind: 'existing' }]);
        expect((await rig.ids(stream)).slice(10)).toEqual(['queue:7', 'queue:7-1']);
      };
      return rig.atEachStep({ work: append(1), between: append(2), check });
    },
  },
  {
    title: 'LIF-7, LIF-15: recover fills an empty database from the archive, and stops at a damaged file',
    async run(rig) {
      await rig.push(14);
      await rig.retain({});
      const { id } = (await rig.parts.lifetime.log())!;
      const empty = await restore(rig, await rig.place.empty());
      const [first, second] = [...rig.archive.stored].filter(([name]) => name.endsWith('.gz'));
      rig.archive.stored.set(second![0], first![1]);
      await expect(recoverAll(empty, { adopt: id })).rejects.toThrow(`${second![0]} in the archive is damaged`);
      rig.archive.stored.set(...second!);
      await recoverAll(empty);
      expect(idsIn(await empty.log.read('s', 14n, 99))).toEqual(idsOf(12));
    },
  },
  {
    title: 'LIF-17: verify finds missing, changed, doubled and misplaced ops and wrong ids, and a cut keeps the chain',
    async run(rig) {
      const { damage } = rig;
      const harms: [(stream: string) => Promise<void>, RegExp][] = [
        [(stream) => damage.removeOp(stream, 10n), /^10: .* missing/],
        [(stream) => damage.removeOp(stream, 6n), /^6: .* missing/],
        [(stream) => damage.set(stream, 7n, 'value', ''), /^7: .* differs/],
        [(stream) => damage.set(stream, 9n, 'extra', ''), /^9: .* extra/],
        [(stream) => damage.set(stream, 11n, 'op_id', 'op-2'), /^2: .* 2 and 11|^11: .* leads to seq 2/],
        [(stream) => damage.move(stream, 11n, 1n), /^1: .* below its floor|^11: .* missing/],
        [(stream) => damage.removeId(stream, 'op-3'), /^3: .* unknown/],
        [(stream) => damage.removeSegment(stream, 4n), /^1: .* missing/],
      ];
      const verified = () => verifyStream({ ...rig.parts, found() {}, checked: async () => {} }, 's0');
      for (const nth of harms.keys()) await rig.push(11, 'op', `s${nth}`);
      const before = await verified();
      await rig.retain(ARCHIVE);
      expect(await verified()).toEqual({ ...before, ops: 11, provedThrough: 8n });
      for (const [nth, [harm, finding]] of harms.entries()) {
        await harm(`s${nth}`);
        expect((await rig.findings(`s${nth}`))[0]).toMatch(finding);
      }
    },
  },
];
