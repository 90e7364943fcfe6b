/** Consumers beside retention, erasures and restores, on the real stores. */
import { Gone, keepingAbove, recogniseCopy, Timelines } from '@tidemark/lifetime';
import { HOUR, idsOf, type Rig } from '@tidemark/lifetime/testing';
import { changeConsumer } from '@tidemark/op-store';
import { Consumers, type ConsumersOptions } from '@tidemark/relay';

export type Keeping = (rig: Rig) => ConsumersOptions['keeping'];

interface ConsumerCase {
  readonly title: string;
  /** Wrong ways to set a cursor that make it fail. */
  readonly catches?: readonly string[];
  run(rig: Rig, keeping?: Keeping): Promise<void>;
}

const DELETE = { ops: 1, then: 'delete' };
const KEY = { stream: 's', name: 'c' };

const rightKeeping: Keeping =
  ({ parts }) =>
  (...asked) =>
    keepingAbove(parts, ...asked);

async function refuseDeleted({ parts }: Rig, stream: string, cursor: bigint, raisesVersion: boolean): Promise<void> {
  const life = await parts.lifetime.stream(stream);
  if (cursor < life.ruleDeletedThrough) throw new Gone(life);
  if (raisesVersion) await parts.lifetime.save(stream, life);
}

export const wrongKeepings: Readonly<Record<string, Keeping>> = {
  'only looks at the deleted ops before it writes': (rig) => async (stream, cursor, write) => {
    await refuseDeleted(rig, stream, cursor, false);
    return write();
  },
  'raises the version of the stream after it has written': (rig) => async (stream, cursor, write) => {
    await refuseDeleted(rig, stream, cursor, false);
    const result = await write();
    await refuseDeleted(rig, stream, cursor, true);
    return result;
  },
};

function consumersOf(rig: Rig, keeping = rightKeeping, timelines?: Timelines): Consumers {
  return new Consumers({ ...rig.parts, consumers: rig.consumers, keeping: keeping(rig), timelines });
}

const deletedOf = async ({ parts }: Rig, stream = 's') => (await parts.lifetime.stream(stream)).ruleDeletedThrough;

/** Sets the cursor 3 on a stream of 10 ops, of which the rule would delete 6. */
function cursorBesideDeletion(rig: Rig, how: 'PUT' | 'move', keeping: Keeping | undefined) {
  const consumers = consumersOf(rig, keeping);
  const before = how === 'PUT' ? undefined : 10n;
  const refused = new Set<string>();
  return {
    prepare: async (stream: string) =>
      how === 'move' && consumers.create({ stream, name: 'c' }, { from: 'head', owner: null }),
    async set(stream: string) {
      const key = { stream, name: 'c' };
      const setting = how === 'PUT' ? consumers.create(key, { from: 3n, owner: null }) : consumers.move(key, 3n);
      await setting.catch((thrown: unknown) => {
        if (!(thrown instanceof Gone)) throw thrown;
        refused.add(stream);
      });
    },
    deletion: (stream: string) => rig.cut(stream, DELETE),
    async check(stream: string) {
      await rig.cut(stream, DELETE);
      const state = [(await rig.consumers.get(stream, 'c'))?.cursor, await deletedOf(rig, stream)];
      expect(state).toEqual(refused.has(stream) ? [before, 6n] : [3n, 3n]);
    },
    refused,
  };
}

const raceCases = (['PUT', 'move'] as const).flatMap((how): ConsumerCase[] => [
  {
    title: `CON-6: a ${how} at any step of a deletion keeps its ops, or is refused and changes nothing`,
    catches: ['only looks at the deleted ops before it writes'],
    async run(rig, keeping) {
      const { prepare, set, deletion, check, refused } = cursorBesideDeletion(rig, how, keeping);
      await rig.atEachStep({ prepare, work: deletion, between: set, check });
      expect([refused.has('step-0'), refused.size > 0]).toEqual([false, true]);
    },
  },
  {
    title: `CON-6: so does a ${how} with a deletion at any of its steps`,
    catches: ['raises the version of the stream after it has written'],
    async run(rig, keeping) {
      const { prepare, set, deletion, check, refused } = cursorBesideDeletion(rig, how, keeping);
      await rig.atEachStep({ prepare, work: set, between: deletion, check });
      expect(refused.has('step-0')).toBe(true);
    },
  },
]);

const holdingCases: readonly ConsumerCase[] = [
  {
    title: 'CON-6: a cursor and a parked batch hold back a rule that deletes, and none that archives',
    async run(rig) {
      const consumers = consumersOf(rig);
      const deletedAfter = async (change: unknown) => {
        await change;
        await rig.retain(DELETE);
        return deletedOf(rig);
      };
      await rig.push(20);
      await rig.retain({ streams: ['none'] });
      await consumers.create(KEY, { from: 0n, owner: null }, 'webhook');
      await rig.retain({ ops: 12 });
      expect([await rig.floor(), await deletedAfter('the rule deletes now'), await rig.ids()]).toEqual([
        4n,
        0n,
        idsOf(20),
      ]);
      expect((await rig.retain(DELETE)).heldMs.consumer).toBe(HOUR);

      const parked = [{ after: 5n, last: 7n, id: 'id', status: 422, atMs: 0, wantsRetry: false }];
      await changeConsumer({ ...rig.parts, consumers: rig.consumers }, KEY, ({ webhook }) => ({
        cursor: 13n,
        webhook: { ...webhook!, parked },
      }));
      await rig.retain(DELETE);
      expect(await rig.floor()).toBe(4n);
      await consumers.dropParked(KEY, 7n);
      await rig.retain(DELETE);
      expect(await rig.floor()).toBe(12n);
      await consumers.remove(KEY);
      await rig.push(9, 'more');
      const deleted = await deletedAfter('nothing holds');
      expect(deleted).toBeGreaterThan(13n);
      await expect(consumers.create(KEY, { from: 13n, owner: null })).rejects.toMatchObject({ floor: deleted });
      expect(await rig.consumers.ofStream('s')).toEqual([]);
      await consumers.create(KEY, { from: 'head', owner: null }, 'webhook');
      await expect(consumers.resend(KEY, deleted, async () => null)).rejects.toMatchObject({ code: 'gone' });
    },
  },
  {
    title: 'a consumer of an empty stream does not make it look like one that has lost its ops',
    async run(rig) {
      await rig.retain({});
      await consumersOf(rig).create(KEY, { from: 'head', owner: null });
      expect((await rig.parts.lifetime.stream('s')).version).toBe(0n);
    },
  },
  {
    title: 'CON-6: erased ops are passed: they are no lag, and their parked batches hold nothing',
    async run(rig) {
      const consumers = consumersOf(rig);
      await rig.push(5);
      await rig.retain({ streams: ['none'] });
      const { consumer } = await consumers.create(KEY, { from: 2n, owner: null }, 'webhook');
      const parked = [{ after: 0n, last: 2n, id: 'id', status: 422, atMs: 0, wantsRetry: false }];
      const row = { ...consumer, version: 'parked', webhook: { ...consumer.webhook!, parked } };
      await rig.consumers.save(row, consumer.version);
      await rig.log.erase('s');
      await rig.push(10, 'new');
      expect(await consumers.status(row)).toMatchObject({ cursor: 2n, head: 15n, lag: 10n, parked: [] });
      await rig.retain(DELETE);
      expect(await rig.ids()).toEqual(idsOf(10, 'new'));
      await consumers.move(KEY, 15n);
      await rig.retain(DELETE);
      expect(await deletedOf(rig)).toBe(11n);
    },
  },
  {
    title: 'CON-2: a restored consumer goes on at the cursor of the backup, and its lag leaves out the jump',
    async run(rig) {
      await rig.push(5);
      await consumersOf(rig).create(KEY, { from: 2n, owner: null });
      const claim = { worker: 'w', leaseMs: 1000 };
      const [lease] = await consumersOf(rig).claim(KEY, null, claim);
      const backup = await rig.place.copy();
      await rig.push(4, 'lost');
      await consumersOf(rig).commit(KEY, null, { lease, cursor: 9n, release: false });

      const copy = await rig.beside(backup);
      await recogniseCopy(copy.parts, undefined);
      const timelines = new Timelines(copy.parts);
      await timelines.refresh();
      const consumers = consumersOf(copy, rightKeeping, timelines);
      const commit = (cursor: bigint) => consumers.commit(KEY, null, { lease, cursor, release: false });
      const lag = async () => (await consumers.list(null, 9)).consumers.map((status) => status.lag);
      await expect(commit(9n)).rejects.toThrow('above the head');
      expect([await consumers.claim(KEY, null, claim), await lag()]).toEqual([[lease, 2n], [3n]]);
      const [first] = await copy.push(2, 'new');
      expect(await lag()).toEqual([5n]);
      // A worker that has outlived the restore commits a lost seq, and still gets every new op.
      await commit(9n);
      expect([await lag(), (await copy.log.read('s', 9n, 9)).ops.length]).toEqual([[2n], 2]);
      await commit(first!);
      expect(await lag()).toEqual([1n]);
    },
  },
];

export const consumerCases: readonly ConsumerCase[] = [...holdingCases, ...raceCases];
