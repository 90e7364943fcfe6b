import { DeleteTableCommand } from '@aws-sdk/client-dynamodb';
import { ManualTime } from '@tidemark/kernel/testing';
import { Retention, Timelines, wholeLog } from '@tidemark/lifetime';
import { HOUR, idsOf, moveCases, MoveRig, rulesOf } from '@tidemark/lifetime/testing';
import { dynamoLog, dynamoOpStore } from '@tidemark/op-store/dynamodb';
import { createTables } from '@tidemark/op-store/dynamodb/tables';
import { anOp, seqsOf, someOps } from '@tidemark/op-store/testing';
import type { DynamodbPlace } from '../testing/lifetime-dynamodb.ts';
import { caseTest } from './dynamodb-case.ts';

const ARCHIVE = { ops: 1 };
const AGED = { age: '1h' };
const COUNTER = 0n;

/** Takes an op out of the table. The answer puts it back, as a relay does that is late. */
async function delay(place: DynamodbPlace, stream: string, seq: bigint) {
  const item = await place.get(stream, seq);
  await place.removeOp(stream, seq);
  return () => place.put(stream, seq, item);
}

for (const { title, run } of moveCases.filter((one) => /^CPY-(1: the new|2)/.test(one.title)))
  caseTest(title, async (rig, place) => run(new MoveRig(rig, await place.empty())));

caseTest('CPY-4: a move finds a late op behind a page of ops that a cut has not deleted yet', async (rig, place) => {
  await rig.push(14);
  const unswept = await Promise.all([1n, 2n, 3n, 4n].map(async (seq) => ({ seq, item: await place.get('s', seq) })));
  const put = await delay(place, 's', 6n);
  await rig.cut('s', ARCHIVE);
  for (const { seq, item } of unswept) await place.put('s', seq, { ...item, value: { S: 'x'.repeat(390_000) } });
  await put();
  await expect(new MoveRig(rig, await place.empty()).move()).rejects.toThrow('seq 6 was stored below the floor');
});

describe('a cut', () => {
  caseTest(
    'LIF-9: keeps an op that is stored late, at any step',
    async (rig, place) => {
      let put: () => Promise<void>;
      await rig.atEachStep({
        async work(stream) {
          put = await delay(place, stream, 2n);
          await place.removeId(stream, 'op-2');
          await rig.cut(stream, ARCHIVE);
        },
        between: () => put(),
        async check(stream) {
          await rig.cut(stream, ARCHIVE);
          expect((await rig.ids(stream)).sort()).toEqual(idsOf(10).sort());
        },
      });
    },
    {
      'deletes everything below the floor': ({ lifetime, database }) => ({
        lifetime: {
          ...lifetime,
          async save(stream, life, effect) {
            const isSaved = await lifetime.save(stream, life, effect);
            const ops = (await database.readAhead(stream, 0n, 99)).filter((one) => one.op !== null);
            if (lifetime.kind === 'two_phase')
              await lifetime.remove(
                stream,
                life,
                ops.filter(({ seq }) => seq <= life.floor),
              );
            return isSaved;
          },
        },
      }),
    },
  );

  caseTest(
    'LIF-9: keeps late ops that have a claim or the seq of a cut op, also if the rule deletes',
    async (rig, place) => {
      for (const then of ['archive', 'delete']) {
        await rig.push(14, 'op', then);
        const put = await delay(place, then, 2n);
        await rig.cut(then, { ops: 1, then });
        await put();
        await place.put(then, 6n, { ...(await place.get(then, 14n)), op_id: { S: 'other' } });
        expect(await rig.log.append(then, [anOp({ opId: 'op-6' })])).toEqual([{ kind: 'existing', seq: 6n }]);
        await rig.cut(then, { ops: 99, then });
        expect((await rig.log.read(then, 14n, 9)).ops.map(({ op }) => op.opId)).toEqual(['op-2', 'other']);
        expect([await rig.parts.lifetime.lastOp(then, 6n), await rig.push(3, 'op', then)]).toEqual([0n, [1n, 15n, 3n]]);
      }
    },
  );

  caseTest(
    'LIF-8: leaves a claim without its op void, and a repeat moves it',
    async (rig, place) => {
      await rig.push(10);
      await place.removeOp('s', 2n);
      await rig.retain(ARCHIVE);
      expect([await rig.log.seqOf('s', 'op-1'), await rig.log.seqOf('s', 'op-2')]).toEqual([1n, null]);
      for (const kind of ['stored', 'existing'])
        expect((await rig.log.append('s', someOps(3)))[1]).toEqual({ kind, seq: 11n });
    },
    {
      'takes a claim below the floor as proof of its op': ({ lifetime }) => ({
        lifetime: {
          ...lifetime,
          save: (stream, life, effect) =>
            lifetime.save(stream, life, effect?.list ? { list: { ...effect.list, burned: [] } } : effect),
        },
      }),
    },
  );

  caseTest(
    'LIF-3, LIF-4: survives the loss of a counter that was above the newest op',
    async (rig, place) => {
      await rig.push(10);
      await place.put('s', COUNTER, { next_seq: { N: '12' } });
      for (const rule of [AGED, AGED]) await rig.retain(rule);
      await place.removeOp('s', COUNTER);
      const restarted = await rig.beside(place);
      expect([await restarted.push(1, 'new'), await restarted.ids()]).toEqual([[11n], [...idsOf(10), 'new-1']]);
    },
    {
      'keeps the floor on the counter item alone': ({ lifetime }, place) => ({
        lifetime: {
          ...lifetime,
          async stream(stream) {
            const [life, counter] = [
              await lifetime.stream(stream),
              await (place as DynamodbPlace).get(stream, COUNTER),
            ];
            const isCutting = (await lifetime.lastOp(stream, life.floor)) > 0n;
            return isCutting ? life : { ...life, floor: BigInt(counter?.['truncated_through']?.N ?? 0) };
          },
        },
      }),
      'cuts the newest op as well': ({ lifetime, database }) => ({
        lifetime: {
          ...lifetime,
          lastOp: (stream, through) => (through > 99n ? database.head(stream) : lifetime.lastOp(stream, through)),
        },
      }),
    },
  );

  caseTest('LIF-4: ends at a hole that is not proved', async (rig, place) => {
    await rig.push(14);
    for (const seq of [7n, COUNTER]) await place.removeOp('s', seq);
    for (const rule of [AGED, AGED]) await rig.retain(rule);
    expect([await rig.floor(), await rig.ids()]).toEqual([6n, idsOf(6)]);
  });

  caseTest('LIF-22: makes a relay that knows no archive refuse, not skip', async (rig, place) => {
    const older = dynamoOpStore(place.options(rig.time));
    await rig.push(10);
    await rig.retain({});
    expect((await older.read('s', 0n, 99)).ops).toHaveLength(10);
    await rig.retain(ARCHIVE);
    await expect(older.read('s', 0n, 99)).rejects.toMatchObject({ code: 'conflict' });
  });

  caseTest(
    'LIF-8, LIF-10: frees forgotten claims and old segment rows, and an erasure all of them',
    async (rig, place) => {
      const left = async () => [
        (await place.items(place.opsTable)).filter((item) => 'op_seq' in item).length,
        (await place.items(place.registryTable)).filter(({ sk }) => sk?.S?.startsWith('segment')).length,
      ];
      await rig.push(14);
      for (let run = 0; run < 3; run++) await rig.retain({ ops: 1, then: 'delete', ids: '1h' });
      expect([await rig.floor(), await left()]).toEqual([9n, [5, 2]]);
      await rig.log.erase('s');
      expect(await left()).toEqual([0, 0]);
    },
  );
});

caseTest(
  'LIF-5: between two scans a run visits the streams that any relay wrote, and those that age',
  async (rig, place) => {
    const other = await rig.beside(place);
    const rules = [...rulesOf({ ...AGED, streams: ['aging'] }), ...rulesOf(ARCHIVE)];
    const [worker, second] = [rig, other].map(
      ({ parts }) => new Retention({ ...parts, everyMs: 99 * HOUR, rules: async () => rules }),
    );
    const floorsAfter = async (ms: number) => {
      rig.time.advance(ms);
      for (const relay of [worker, second, worker]) expect((await relay?.tick())?.problems).toEqual([]);
      return Promise.all(['aging', 'written', 'foreign'].map((stream) => rig.floor(stream)));
    };
    await rig.push(3, 'op', 'aging');
    expect(await floorsAfter(0)).toEqual([0n, 0n, 0n]);
    await other.push(10, 'op', 'written');
    await dynamoOpStore(place.options(rig.time)).append('foreign', someOps(10));
    expect(await floorsAfter(HOUR)).toEqual([2n, 4n, 0n]);
    expect((await place.items(place.registryTable)).filter((item) => 'due_ms' in item)).toEqual([]);
    expect(await floorsAfter(23 * HOUR)).toEqual([2n, 4n, 4n]);
  },
);

describe('a restore', () => {
  const baseAt = (time: ManualTime) => BigInt(time.now()) * 1000n;

  caseTest(
    'LIF-12: is recognised by the first append, also if the log never had retention',
    async ({ time }, first) => {
      const place = await first.empty();
      const { opStore, lifetime } = await place.open(time);
      expect([seqsOf(await opStore.append('s', someOps(1))), await lifetime.log()]).toEqual([[1n], null]);
      const copy = await place.copy();
      const append = async (stream: string) => (await copy.open(time)).opStore.append(stream, someOps(1, 'new'));
      expect(seqsOf((await Promise.all([...'stu'].map(append))).flat())).toEqual(Array(3).fill(baseAt(time) + 1n));
    },
  );

  caseTest('LIF-12: under the old names is recognised by a relay that kept running', async (rig, place) => {
    await rig.push(2);
    const copy = await place.copy();
    await rig.push(2, 'lost');
    const tables = ['opsTable', 'registryTable'] as const;
    for (const table of tables) await place.client.send(new DeleteTableCommand({ TableName: place[table] }));
    rig.time.advance(60_000);
    await expect(rig.push(1, 'new')).rejects.toThrow('does not exist');
    await createTables(place.client, place, rig.parts.sleeper);
    for (const table of tables) await place.copyTable(copy[table], place[table]);
    expect(await rig.push(1, 'new')).toEqual([baseAt(rig.time) + 1n]);
  });

  caseTest(
    'LIF-13: that has a claim without its op stores that op once when it is pushed again',
    async (rig, place) => {
      await rig.push(3);
      const copy = await place.copy();
      await copy.removeOp('s', 2n);
      const restored = await rig.beside(copy);
      const seqs = [1n, baseAt(rig.time) + 1n, 3n];
      expect([await restored.push(3), await restored.push(3)]).toEqual([seqs, seqs]);
      expect(await restored.ids()).toEqual(['op-1', 'op-3', 'op-2']);
    },
  );

  caseTest('LIF-15: is not used with the registry of its original, nor with an empty one', async ({ time }, place) => {
    const options = (await place.copy()).options(time);
    const registries = { 'another ops table': place, 'lacks the floors': await place.empty() };
    for (const [text, { registryTable }] of Object.entries(registries))
      await expect(dynamoLog(options, registryTable).opStore.append('s', someOps(1))).rejects.toThrow(text);
    await expect(dynamoLog(options, null).lifetime.log()).rejects.toThrow('start a relay on it first');
  });

  caseTest('LIF-3: whose registry lacks a cut refuses readers, and verify names the cure', async (rig, place) => {
    await rig.push(10);
    const copy = await place.empty();
    await place.copyTable(place.registryTable, copy.registryTable);
    await rig.retain(ARCHIVE);
    await place.copyTable(place.opsTable, copy.opsTable);
    const restored = await rig.beside(copy);
    await restored.push(1, 'new');
    await expect(restored.ids()).rejects.toMatchObject({ code: 'conflict' });
    await expect(restored.findings()).rejects.toThrow('restore the registry to a later second');
  });

  caseTest('LIF-11: is crossed by a fold that finds the registry by itself and judges no hole', async (rig, place) => {
    for (const stream of ['s', 'idle']) await rig.push(3, 'op', stream);
    const copy = await place.copy();
    await copy.removeOp('idle', 3n);
    await (await rig.beside(copy)).push(1, 'new');
    const { opStore: database, lifetime } = dynamoLog({ ...copy.options(rig.time), holes: 'hold' }, null);
    const parts = { ...rig.parts, database, lifetime };
    const timelines = new Timelines(parts);
    await timelines.refresh();
    const log = timelines.reachingBase(wholeLog(parts));
    const base = baseAt(rig.time);
    expect([await log.burnedThrough('s', 3n), await log.burnedThrough('idle', 2n)]).toEqual([base, base]);
  });

  caseTest('LIF-11: in the same tables shows its base only when no relay can write below it', async (rig, place) => {
    const time = new ManualTime();
    const dying = { sleep: () => Promise.reject(new Error('killed')) };
    const waiting = { sleep: async (ms: number, timeout?: AbortSignal) => time.advance(timeout ? 0 : ms) };
    const [first, second] = [dying, waiting].map((sleeper) =>
      dynamoLog({ ...place.options(time), sleeper }, place.registryTable),
    );
    const append = async (opId: string) => seqsOf(await second!.opStore.append('s', [anOp({ opId })]));
    await append('a');
    await expect(first!.lifetime.beginTimeline(() => ({}))).rejects.toThrow('killed');
    expect([await append('b'), (await rig.parts.lifetime.log())?.bases]).toEqual([[2n], []]);
    time.advance(12_000);
    const base = baseAt(time) + 30_000_000n;
    expect(await append('c')).toEqual([base + 1n]);
  });
});
