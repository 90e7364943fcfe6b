/** Walks over all streams, which read a page of them at a time. */
import { ok } from 'node:assert/strict';
import { NO_LIFETIME } from '@tidemark/op-store';
import type { ViewState } from '@tidemark/views';
import { recogniseCopy } from '../restore/copy.ts';
import { findLost } from '../restore/missing-files.ts';
import { recover } from '../restore/recover.ts';
import { FoldReporter, NamedReaders } from '../retention/readers.ts';
import { verifyStream } from '../verify/verify.ts';
import { verifyShort } from '../verify/verify-short.ts';
import { HOUR, type LifetimeCase, type Rig } from './rig.ts';

const quiet = { found() {}, checked: async () => {} };

async function callsOf(rig: Rig, work: () => Promise<unknown>): Promise<number> {
  const before = rig.calls;
  await work();
  return rig.calls - before;
}

const shortOf = async ({ parts }: Rig) => verifyShort({ ...parts, ...quiet }, await parts.database.streams(null, 100));

export const pageCases: readonly LifetimeCase[] = [
  {
    title: 'the lifetimes and segments of many streams are those of each, whatever their ids',
    async run(rig) {
      const { lifetime } = rig.parts;
      const streams = ['s', 'erased', '"é\\', 'unknown', 's\0'];
      for (const stream of streams.slice(0, 3)) await rig.push(10, 'op', stream);
      await rig.retain({ ops: 1 });
      await rig.log.erase('erased');
      expect(await lifetime.streams(streams)).toEqual(await Promise.all(streams.map((name) => lifetime.stream(name))));
      const places = [0n, 4n, 8n].map((after) => ({ stream: 's', after }));
      const segments = await lifetime.segmentsAbove([...places, { stream: 'unknown', after: 0n }]);
      expect(segments.map((segment) => segment?.last)).toEqual([4n, 8n, undefined, undefined]);
    },
  },
];

export const sqlPageCases: readonly LifetimeCase[] = [
  {
    title: 'LIF-3: a save of many lifetimes skips those that were changed or erased since they were read',
    async run(rig) {
      const { lifetime, database } = rig.parts;
      ok(lifetime.kind === 'transactional');
      const streams = ['changed', 'erased', 'kept'];
      for (const stream of streams) await rig.push(1, 'op', stream);
      await rig.retain({});
      const states = await lifetime.streams(streams);
      await lifetime.save('changed', states[0]!);
      await database.erase('erased');
      const saved = new Map(streams.map((stream, nth) => [stream, { ...states[nth]!, lookAt: 77n }]));
      saved.set('new', { ...NO_LIFETIME, lookAt: 77n }).set('lost', { ...NO_LIFETIME, version: 3n, lookAt: 77n });
      await lifetime.saveEach(saved);
      const now = await lifetime.streams([...saved.keys()]);
      expect([...saved.keys()].filter((_, nth) => now[nth]!.lookAt === 77n)).toEqual(['kept', 'new']);
    },
  },
  {
    title: 'retention, verify, recover and the lists make no more calls for more streams without work',
    async run(rig) {
      const { parts } = rig;
      const rule = { age: '30d', ids: '30d' };
      const walks = async (first: number, last: number): Promise<number[]> => {
        for (let nth = first; nth <= last; nth++) await rig.push(6, 'op', `listed-${nth}`);
        await rig.retain(rule);
        for (let nth = first; nth <= last; nth++) await rig.push(3, 'op', `short-${nth}`);
        return [
          await callsOf(rig, () => rig.retain(rule)),
          await callsOf(rig, () => rig.retain(rule)),
          await callsOf(rig, async () => expect((await shortOf(rig)).size).toBe(last)),
          await callsOf(rig, () => findLost(parts, null)),
          await callsOf(rig, () => recover(parts, { after: '*' })),
          await callsOf(rig, () => new NamedReaders(parts).list(null, 100)),
        ];
      };
      const few = await walks(1, 1);
      expect(await walks(2, 5)).toEqual(few);
      await rig.retain(rule, 31 * 24 * HOUR);
      expect(await callsOf(rig, async () => expect((await shortOf(rig)).size).toBe(10))).toBe(few[2]);
      expect([await rig.floor('short-5'), await rig.floor('listed-5')]).toEqual([2n, 5n]);
    },
  },
  {
    title: 'retention and the report of a fold rest after a full page, by how long it took and up to a bound',
    async run(rig) {
      const rests: number[] = [];
      const pages = [
        { streams: 250, tookMs: 30 },
        { streams: 250, tookMs: 900 },
        { streams: 1, tookMs: 30 },
      ];
      const list = async (after: string | null, limit: number) => {
        expect(limit).toBe(250);
        const nth = after === null ? 0 : parseInt(after) + 1;
        const { streams, tookMs } = pages[nth] ?? { streams: 0, tookMs: 0 };
        rig.time.advance(tookMs);
        return Array.from({ length: streams }, () => ({ stream: `${nth}-idle`, head: 1n }));
      };
      const database = Object.create(rig.parts.database, { streams: { value: list } });
      rig.parts = { ...rig.parts, database, sleeper: { sleep: async (ms) => void rests.push(ms) } };
      await rig.retain({ streams: ['other'] });
      expect(rests.splice(0)).toEqual([120, 200, 0]);
      const standing = { mark: { watermark: { foldedThrough: 1n } }, build: null } as ViewState;
      const marks = async (after: string | null, limit: number) =>
        (await list(after, limit)).map(({ stream }) => ({ ...standing, stream }));
      await new FoldReporter(rig.parts, 'f', { marks, marksOf: async () => [] }).report();
      expect(rests).toEqual([120, 200, 0]);
    },
  },
  {
    title: 'LIF-17: the check of a page passes only streams without findings, with the result of the single check',
    async run(rig) {
      for (const stream of ['good', 'erased', 'gap', 'headless', 'unreadable', 'doubled'])
        await rig.push(3, 'op', stream);
      await rig.push(251, 'op', 'long');
      await rig.retain({ streams: ['doubled'] });
      await rig.log.erase('erased');
      await rig.push(2, 'again', 'erased');
      await rig.damage.removeOp('gap', 2n);
      await rig.damage.removeOp('headless', 1n);
      await rig.damage.set('unreadable', 2n, 'extra', '[');
      await rig.place.sql(`INSERT INTO cut_ops (stream, op_id, seq) SELECT number, 'op-1', 9 FROM stream_lifetimes`);
      const cut = ['archived', 'deleted', 'lost-file', 'lost-id', 'lost-segment', 'stray'];
      for (const stream of cut) await rig.push(10, 'op', stream);
      for (const rule of [
        { streams: cut.filter((name) => name !== 'deleted') },
        { streams: ['deleted'], then: 'delete' },
      ])
        for (let runs = 0; runs < 2; runs++) await rig.retain({ ...rule, age: '1s' });
      rig.archive.stored.delete([...rig.archive.stored.keys()].find((name) => /^lost-file.*gz$/.test(name))!);
      await rig.damage.removeId('lost-id', 'op-2');
      await rig.damage.removeSegment('lost-segment', 8n);
      await rig.push(1, 'late', 'stray');
      await rig.damage.move('stray', 11n, 3n);
      await recogniseCopy(rig.parts, 'restored');
      await rig.push(1, 'restored', 'good');
      const passed = await shortOf(rig);
      expect([...passed.keys()]).toEqual(['archived', 'deleted', 'erased', 'good']);
      for (const [stream, result] of passed)
        expect(await verifyStream({ ...rig.parts, ...quiet }, stream)).toEqual(result);
    },
  },
];
