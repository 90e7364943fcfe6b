import { assertServes, FILLING, SEALED } from '@tidemark/op-store';
import { aConsumer, anOp, someOps } from '@tidemark/op-store/testing';
import { untilSealed } from '../move/consumers.ts';
import { unsealLog } from '../move/marks.ts';
import type { MoveProgress } from '../move/move.ts';
import { recogniseCopy } from '../restore/copy.ts';
import { holdsWebhooks, resumeWebhooks } from '../restore/webhook-hold.ts';
import { NamedReaders } from '../retention/readers.ts';
import { changeStream } from '../options.ts';
import { forget } from './forget-cases.ts';
import { beforeWrites, Killed, type MoveRig, seenOf } from './move-rig.ts';
import { HOUR, idsOf, Rig } from './rig.ts';

export interface MoveCase {
  readonly title: string;
  run(rig: MoveRig): Promise<void>;
}

const STREAMS = ['plain', 'archived', 'deleted', 'forgotten', 'erased', 'refilled', 'prefixes', '.log'];

/** Each stream has had another fate. `deleted` also has a listed segment without a file. */
async function fill(rig: MoveRig): Promise<void> {
  const { from } = rig;
  await from.retain({ streams: ['none'] });
  for (const stream of STREAMS.filter((name) => name !== 'prefixes')) await from.push(10, 'op', stream);
  for (const stream of ['archived', 'forgotten', 'refilled']) await from.cut(stream, { ops: 1 });
  await from.cut('deleted', { ops: 5, then: 'delete' });
  await changeStream(from.parts.lifetime, 'forgotten', () => ({ idsForgottenThrough: 4n }));
  await from.parts.lifetime.forgetIds('forgotten', 4n);
  await from.push(1, 'op', 'forgotten');
  for (const stream of ['erased', 'refilled']) await from.log.erase(stream);
  await from.push(2, 'op', 'refilled');
  await new NamedReaders(from.parts).hold('plain', 'export', 3n, 100 * HOUR);
  await (await rig.source()).prefixRegistry.register('prefixes', 'ab', 'first');
}

const sealing = { beforeOpen: () => Promise.reject(new Killed()) };

export const moveCases: readonly MoveCase[] = [
  {
    title: 'ERA-5: a move takes rewritten ops and files along, and its source then refuses a rewrite',
    async run(rig) {
      await rig.from.push(10);
      await rig.from.retain({ ops: 1 });
      await forget(rig.from, 's', [6]);
      await rig.move({ beforeSeal: async () => void (await forget(rig.from, 's', [2])) });
      await expect(forget(rig.from, 's', [9])).rejects.toThrow('forget the person after the move');
      const moved = await rig.moved();
      expect([await seenOf(moved, ['s']), await moved.findings()]).toEqual([await seenOf(rig.from, ['s']), []]);
    },
  },
  {
    title: 'ERA-5: a move fails if ops that it has copied are rewritten, and the source stays the log',
    async run(rig) {
      await rig.from.push(10);
      const moving = rig.move({ beforeSeal: async () => void (await forget(rig.from, 's', [6])) });
      await expect(moving).rejects.toThrow('seq 6 was copied before `tidemark forget` replaced values of it');
      expect(await rig.from.push(1, 'later')).toEqual([11n]);
    },
  },
  {
    title: 'CON-2: consumers come along as they are at the seal, and the old log confirms no later commit',
    async run(rig) {
      await rig.from.push(10);
      const source = await rig.source();
      const relay = untilSealed(source.consumers, source.transfer);
      const webhook = { generation: 'g', sending: 7n, parked: [], failure: null };
      const [idle, removed] = [aConsumer({ stream: 'empty' }), aConsumer({ name: 'removed' })];
      const committed = aConsumer({ version: 'v2', cursor: 5n, webhook });
      for (const row of [idle, removed, aConsumer()]) await relay.save(row, null);
      await rig.move({
        async beforeSeal() {
          expect([await relay.save(committed, 'v1'), await relay.remove(removed)]).toEqual([true, true]);
        },
        async beforeOpen() {
          await expect(relay.save({ ...committed, version: 'v3', cursor: 7n }, 'v2')).rejects.toThrow(SEALED);
          await expect(relay.get('s', 'c')).rejects.toThrow(SEALED);
        },
      });
      const { consumers } = await rig.target();
      expect([await consumers.ofStream('s'), await consumers.ofStream('empty')]).toEqual([[committed], [idle]]);
    },
  },
  {
    title: 'CPY-1: the new log answers every cursor and every repeat as the old one, and goes on with its archive',
    async run(rig) {
      await fill(rig);
      const before = await seenOf(rig.from, STREAMS);
      expect(await rig.move()).toMatchObject({ kind: 'moved', streams: STREAMS.length });
      const moved = await rig.moved();
      await recogniseCopy(moved.parts, undefined);
      expect(await moved.parts.lifetime.log()).toMatchObject({ bases: [], unrecovered: null, mayHaveForked: false });
      expect(await seenOf(moved, STREAMS)).toEqual(before);
      const repeats = async (stream: string) => (await moved.push(6, 'op', stream)).join(' ');
      expect([await repeats('archived'), await repeats('deleted')]).toEqual(['1 2 3 4 5 6', '1 2 3 4 5 6']);
      expect([await repeats('forgotten'), await repeats('erased')]).toEqual(['11 12 13 14 5 6', '11 12 13 14 15 16']);
      const { prefixRegistry } = await rig.target();
      expect(await prefixRegistry.register('prefixes', 'ab', 'second')).toMatchObject({ outcome: 'reassigned' });
      expect(await prefixRegistry.register('prefixes', 'cd', 'first')).toMatchObject({ newPrefix: 'ab' });
      await moved.cut('deleted', { ops: 1, then: 'delete' });
      expect([await moved.log.head('deleted'), await moved.floor('deleted')]).toEqual([10n, 6n]);
      expect(await moved.retain({ streams: ['archived', 'erased'], ops: 1 })).toMatchObject({
        isOwner: true,
        problems: [],
      });
      for (const stream of STREAMS) expect(await moved.findings(stream)).toEqual([]);
    },
  },
  {
    title: 'ERA-1: folds follow the same erasures in the new log as in the old one',
    async run(rig) {
      await rig.from.retain({ streams: ['none'] });
      for (const stream of ['followed', 'earlier']) await rig.from.push(2, 'op', stream);
      await rig.from.log.erase('followed');
      // This leaves the same record as an erasure before 0.14.0.
      await rig.from.parts.lifetime.eraseThrough('earlier', 2n);
      await rig.move();
      const { opStore } = await rig.target();
      expect(await opStore.ends(['followed', 'earlier'])).toEqual([
        { stream: 'followed', head: 2n, erasedThrough: 2n, endsViews: true },
        { stream: 'earlier', head: 2n, erasedThrough: 2n },
      ]);
    },
  },
  {
    title: 'CPY-1: timelines come along, and the new log recognises its own copies',
    async run(rig) {
      await rig.from.retain({ streams: ['none'] });
      for (const stream of ['s', 'idle']) await rig.from.push(10, 'op', stream);
      await rig.from.cut('s', { ops: 1 });
      // No relay has opened the restored log, so the move has to recognise it.
      rig.from = await rig.from.beside(await rig.from.place.copy());
      await rig.move({ finishes: false });
      const { bases } = (await rig.from.parts.lifetime.log())!;
      expect(await rig.from.push(1, 'later')).toEqual([bases[0]! + 1n]);
      const before = await seenOf(rig.from, ['s', 'idle']);
      await rig.move();
      const moved = await rig.moved();
      expect(await moved.parts.lifetime.beginTimeline()).toBe(false);
      expect(await seenOf(moved, ['s', 'idle'])).toEqual(before);
      expect(await moved.push(1, 'new', 'idle')).toEqual([bases[0]! + 1n]);
      const copy = await moved.beside(await moved.place.copy());
      expect(await copy.parts.lifetime.beginTimeline()).toBe(true);
    },
  },
  {
    title: 'CON-8: a moved copy holds its webhooks until they are resumed, and then they go on after a move',
    async run(rig) {
      await rig.from.push(1);
      await rig.from.retain({ streams: ['none'] });
      rig.from = await rig.from.beside(await rig.from.place.copy());
      const isHeld = async () => holdsWebhooks((await (await rig.target()).lifetime.log())!);
      await expect(rig.move(sealing)).rejects.toThrow(Killed);
      expect(await isHeld()).toBe(true);
      await unsealLog(await rig.source(), await rig.target());
      expect(await resumeWebhooks(rig.from.parts)).toBe(true);
      await rig.move();
      await recogniseCopy((await rig.moved()).parts, undefined);
      expect(await isHeld()).toBe(false);
    },
  },
  {
    title: 'CPY-1: a log without a lifetime stays one, with its erasures and its burned seqs',
    async run(rig) {
      const place = await rig.from.place.empty();
      const source = await rig.end(place, 'the old store');
      for (const stream of ['s', 'erased']) await source.opStore.append(stream, someOps(3));
      await source.opStore.erase('erased');
      await new Rig(place).damage.removeOp('s', 2n);
      await rig.move({ source });
      const { opStore, lifetime } = await rig.target();
      expect((await opStore.read('s', 0n, 9)).ops.map(({ seq }) => seq)).toEqual([1n, 3n]);
      expect([await opStore.floor('erased'), await lifetime.log()]).toEqual([3n, null]);
      expect(await opStore.append('erased', someOps(1))).toEqual([{ kind: 'stored', seq: 4n }]);
    },
  },
  {
    title: 'CPY-2: a half-filled target and a sealed source take no write, and say why',
    async run(rig) {
      await rig.from.push(3);
      const refusals = async (
        text: string,
        { opStore, prefixRegistry, transfer }: Awaited<ReturnType<MoveRig['source']>>,
      ) => {
        await expect(opStore.append('s', [anOp({ opId: 'late' })])).rejects.toThrow(text);
        await expect(opStore.erase('s')).rejects.toThrow(text);
        await expect(prefixRegistry.register('s', 'ab', 'late')).rejects.toThrow(text);
        await expect(transfer.mark().then(assertServes)).rejects.toThrow(text);
      };
      const running = await rig.source();
      await rig.move({ finishes: false });
      await refusals(FILLING, await rig.target());
      await running.opStore.append('s', someOps(4));
      expect(await rig.move()).toEqual({ kind: 'moved', streams: 1, copiedOps: 1, comparedOps: 4 });
      await refusals(SEALED, running);
      await expect(changeStream(running.lifetime, 's', () => ({ lookAt: 1n }))).rejects.toThrow(SEALED);
      expect(await rig.move()).toMatchObject({ kind: 'already_moved' });
      expect(await (await rig.moved()).push(5)).toEqual([1n, 2n, 3n, 4n, 5n]);
    },
  },
  {
    title: 'CPY-3: appends, cuts and erasures beside the copy all arrive, and only the rest is read after the seal',
    async run(rig) {
      const { from } = rig;
      const streams = ['cut', 'erased', 'idle'];
      await from.retain({ streams: ['none'] });
      for (const stream of streams) await from.push(10, 'op', stream);
      const changes: (() => Promise<unknown>)[] = [
        () => from.cut('cut', { ops: 1 }),
        () => from.log.erase('erased'),
        () => from.push(12, 'op', 'erased'),
        () => from.push(8, 'more', 'cut'),
        () => from.cut('cut', { ops: 1 }),
      ];
      let changed: Promise<unknown> = Promise.resolve();
      const change = () => (changed = changed.then(() => changes.shift()?.()));
      const seen: MoveProgress[] = [];
      let before: unknown;
      const beforeSeal = async () => {
        expect(changes).toEqual([]);
        await from.push(1, 'last', 'cut');
        before = await seenOf(from, streams);
      };
      await rig.move({
        target: beforeWrites(await rig.target(), change),
        beforeSeal,
        onProgress: (now) => seen.push(now),
      });
      expect(await seenOf(await rig.moved(), streams)).toEqual(before);
      const [atSeal, atEnd] = [seen.find(({ phase }) => phase === 'seal')!, seen.at(-1)!];
      expect(atEnd).toMatchObject({ phase: 'rest', streams: 3 });
      expect(atEnd.comparedOps - atSeal.comparedOps).toBe(atEnd.copiedOps - atSeal.copiedOps);
    },
  },
  {
    title: 'CPY-3: a run that dies before each kind of write is finished by the next one',
    async run(rig) {
      const { from } = rig;
      await from.retain({ streams: ['none'] });
      await from.push(10);
      await from.cut('s', { ops: 1 });
      await (await rig.source()).prefixRegistry.register('s', 'ab', 'first');
      const before = await seenOf(from, ['s']);
      const deaths = new Set<string>();
      const die = (write: string) => {
        if (deaths.has(write)) return;
        deaths.add(write);
        throw new Killed();
      };
      for (let isDone = false; !isDone;) {
        const [source, target] = [beforeWrites(await rig.source(), die), beforeWrites(await rig.target(), die)];
        try {
          isDone = (await rig.move({ source, target })).kind === 'moved';
        } catch (thrown) {
          if (!(thrown instanceof Killed)) throw thrown;
        }
        await Promise.all([source.opStore.close(), target.opStore.close()]);
      }
      expect([...deaths].join(' ')).toBe(
        'leaving filling putLog removeOps putIds putOps putSegment putPrefixes putStream sealed filled',
      );
      expect(await seenOf(await rig.moved(), ['s'])).toEqual(before);
    },
  },
  {
    title: 'CPY-4: a target with another log, an empty source and a second target are refused',
    async run(rig) {
      await expect(rig.move()).rejects.toThrow('the old store holds no log');
      await rig.from.push(1);
      const used = await rig.end(await rig.to.empty(), 'a used store');
      await used.prefixRegistry.register('other', 'ab', 'first');
      await expect(rig.move({ target: used })).rejects.toThrow('a used store holds another log');
      const abandoned = await rig.end(await rig.to.empty(), 'an abandoned store');
      await rig.move({ target: abandoned, finishes: false });
      await rig.move();
      for (const target of [abandoned, await rig.end(await rig.to.empty(), 'a third store')])
        await expect(rig.move({ target })).rejects.toThrow('was moved to the new store');
    },
  },
  {
    title: 'CPY-4: a source that was restored since the move began is refused',
    async run(rig) {
      await rig.from.push(1);
      await rig.move({ finishes: false });
      rig.from = await rig.from.beside(await rig.from.place.copy());
      // The copy of a place in Postgres has no mark, like a backup from before the move.
      await expect(rig.move()).rejects.toThrow(/was restored or failed over since the move began|holds another log/);
    },
  },
  {
    title: 'CPY-4: a later run takes the move over, and the earlier one writes nothing more',
    async run(rig) {
      await rig.from.push(1);
      const beforeSeal = async () => {
        await rig.move({ finishes: false });
        await rig.from.push(2);
      };
      await expect(rig.move({ beforeSeal })).rejects.toThrow('has taken this move over');
      expect(await (await rig.target()).opStore.head('s')).toBe(1n);
      expect(await rig.move()).toMatchObject({ kind: 'moved', copiedOps: 1 });
    },
  },
  {
    title: 'CPY-5: a difference is named, and the old store stays the log',
    async run(rig) {
      await rig.from.push(3);
      await expect(rig.move(sealing)).rejects.toThrow(Killed);
      const target = await rig.target();
      const filler = target.transfer.filler((await target.transfer.mark())!);
      await filler.removeOps('s', 1n);
      await filler.putOps('s', [{ seq: 1n, op: { ...someOps(1)[0]!, value: 'other' } }]);
      await expect(rig.move()).rejects.toThrow('the logs differ in stream "s": the op at seq 1 is missing or differs');
      expect(await rig.from.push(4)).toEqual([1n, 2n, 3n, 4n]);
      await expect(target.opStore.append('s', someOps(5))).rejects.toThrow(FILLING);
    },
  },
  {
    title: 'CPY-6: the seal is taken back while the target is closed, and afterwards only as a restore',
    async run(rig) {
      await rig.from.push(1);
      await expect(rig.move(sealing)).rejects.toThrow(Killed);
      expect(await unsealLog(await rig.source(), await rig.target())).toBe('unsealed');
      expect(await rig.from.push(2)).toEqual([1n, 2n]);
      await rig.move();
      expect(await (await rig.moved()).ids()).toEqual(idsOf(2));
      await expect(unsealLog(await rig.source(), await rig.target())).rejects.toThrow('may have accepted ops since');
      expect(await unsealLog(await rig.source(), null)).toBe('restored');
      expect((await rig.from.push(3))[2]).toBe(BigInt(rig.from.time.now()) * 1000n + 1n);
      await expect(rig.move()).rejects.toThrow('the new store holds another log');
    },
  },
];
