import type { FoldRules, TotalRule } from '@tidemark/tables';
import { updateMark } from '@tidemark/views';
import { MemoryViews } from '@tidemark/views/testing';
import { wrongDocuments } from '../operator/verify-view.ts';
import { findDocuments, listKinds, readWatermark } from '../read/documents.ts';
import { eventReducer } from '../reducers/event-reducer.ts';
import { REVISIONS } from '../testing/rig.ts';
import { TABLE, TableRig } from '../testing/table-rig.ts';
import { MemoryTables, PER_CUSTOMER, aTotal, replacing, rest } from '../testing/totals.ts';
import { definitionText, findRemoval } from '../totals/revisions.ts';

const KEPT = PER_CUSTOMER.name;
const FINE = aTotal('fine', { by: ['fare'], sum: ['fare'] });
const CONFIRMED = { documents: false, discard: ['fine', 'events'] } as const;

async function storedKinds(rig: TableRig): Promise<string[]> {
  const kinds = await Promise.all(rig.streams.map((stream) => rig.views.kinds(stream, 1)));
  return [...new Set(kinds.flat())].sort();
}

describe.each([0, 2])('a table with %i partitions', (partitions) => {
  async function afterDeletion(totals = [PER_CUSTOMER, FINE]): Promise<TableRig> {
    const rig = await TableRig.create(partitions, ...totals);
    rig.opStore.truncate(rig.streams.at(-1)!, 2n);
    return rig;
  }

  test.each(['new', 'old'])(
    'TOT-2, TOT-4: a removal survives a worker with the %s file that stops at any write',
    async (file) => {
      for (let nth = 1; ; nth++) {
        const rig = await afterDeletion();
        await rig.send(3);
        rig.change(2, [PER_CUSTOMER], CONFIRMED);
        const tables = file === 'new' ? rig.tables : new MemoryTables().set(TABLE, 1, PER_CUSTOMER, FINE);
        const thaw = await rig.freezeAt(nth, { tables });
        if (thaw === null) return expect(nth).toBeGreaterThan(5);
        for (const step of [() => rig.send(1), thaw]) {
          await step();
          await expect(rig.query(KEPT)).resolves.toMatchObject({ warnings: [] });
          await rig.finish();
          expect((await rig.query(KEPT)).rows).toEqual([rig.exact]);
          expect([await storedKinds(rig), rig.epochs]).toEqual([[KEPT], []]);
        }
      }
    },
  );

  test.each<[string, TotalRule[], Partial<FoldRules>, string]>([
    ['is not confirmed', [PER_CUSTOMER], {}, '"discard": {"revision":2,"kinds":["fine"]}'],
    ['is partly confirmed', [PER_CUSTOMER], { documents: false, discard: ['fine'] }, '["fine","events"]'],
    ['renames a total', [PER_CUSTOMER, { ...FINE, name: 'other' }], CONFIRMED, 'cannot be computed'],
    ['changes another total', [aTotal(KEPT)], CONFIRMED, 'cannot be computed'],
  ])('TOT-4: after a deletion, a change that %s keeps everything and warns', async (_, totals, more, warning) => {
    const rig = await afterDeletion();
    const worker = rig.worker();
    rig.change(2, totals, more);
    await rig.send(1);
    await rest(worker);
    expect((await rig.query('fine')).rows).toEqual([rig.exact]);
    const { text } = await findDocuments(rig.views, TABLE, 'events', null, 100, [], worker.notices);
    expect(JSON.parse(text).documents).toHaveLength(rig.exact.count);
    expect(worker.notices.warnings()).toEqual([expect.stringContaining(warning)]);
    rig.change(2, [PER_CUSTOMER], CONFIRMED);
    await rest(worker);
    expect([await storedKinds(rig), worker.notices.warnings()]).toEqual([[KEPT], []]);
    rig.change(3, [PER_CUSTOMER, FINE], CONFIRMED);
    await rest(worker);
    await expect(rig.query('fine')).rejects.toThrow('ops were deleted');
  });

  test('TOT-4: a name that returns at any write of its removal is counted from the first op', async () => {
    for (let nth = 1; ; nth++) {
      const rig = await TableRig.create(partitions, PER_CUSTOMER, FINE);
      rig.change(2, [PER_CUSTOMER]);
      await rig.send(1);
      const thaw = await rig.freezeAt(nth);
      if (thaw === null) return expect([await storedKinds(rig), rig.epochs]).toEqual([['events', KEPT], []]);
      rig.change(3, [PER_CUSTOMER, FINE]);
      await rig.finish();
      await thaw();
      expect(await rig.query('fine')).toMatchObject({ rows: [rig.exact], warnings: [] });
    }
  });

  test('a table without totals turns its documents off', async () => {
    const rig = await afterDeletion([]);
    const worker = rig.worker();
    rig.change(2, [], { documents: false });
    await rest(worker);
    expect([await storedKinds(rig), worker.notices.warnings()]).toEqual([
      ['events'],
      [expect.stringContaining('--yes')],
    ]);
    rig.change(2, [], CONFIRMED);
    await rest(worker);
    await rig.send(1);
    await rest(worker);
    expect([await storedKinds(rig), worker.notices.warnings()]).toEqual([[], []]);
  });

  test.each([
    ['query', 'fine', 'it was removed'],
    ['list', 'fine', 'it was removed'],
    ['list', 'events', '"documents": false'],
  ])('TOT-4: a %s of %s fails if that is removed meanwhile', async (read, kind, why) => {
    const rig = await afterDeletion();
    const views = replacing(rig.views, {
      async documents(...page) {
        rig.change(2, [PER_CUSTOMER], CONFIRMED);
        await rig.finish();
        return rig.views.documents(...page);
      },
    });
    const result =
      read === 'query' ? rig.query(kind, views) : findDocuments(views, TABLE, kind, null, 9, [], rig.worker().notices);
    await expect(result).rejects.toThrow(why);
  });
});

test('rows and gaps that a removed total has left are neither listed nor taken for damage', async () => {
  const rig = await TableRig.create(0, PER_CUSTOMER, aTotal('tips', { sum: ['tip'] }));
  const { opStore, views, time: clock } = rig;
  rig.change(2, [PER_CUSTOMER]);
  await rest(rig.worker({ views: replacing(views, { dropKind: async () => null }) }));
  expect(await storedKinds(rig)).toEqual(['(gaps)', 'events', KEPT, 'tips']);
  expect(await listKinds(views, TABLE)).toEqual({ kinds: ['events', KEPT] });
  expect((await readWatermark(views, TABLE)).revisions).toEqual({ event: 0, '(totals)': 2 });
  expect((await rig.queries().gaps(null)).streams).toEqual([{ stream: TABLE, gaps: [] }]);
  const options = { opStore, views, clock, scratch: new MemoryViews(), reducers: [eventReducer], async folded() {} };
  expect(await wrongDocuments(options, TABLE)).toEqual([]);
});

test("a removal does not cancel an operator's rebuild", async () => {
  const rig = await TableRig.create(0, PER_CUSTOMER, FINE);
  await rig.operator(rig.worker()).rebuild(TABLE);
  rig.change(2, [PER_CUSTOMER]);
  await rest(rig.worker());
  expect(rig.epochs).toContain('switched');
});

test('TOT-4: the remaining totals of 0.2.0 keep their format', () => {
  const textOf = (...totals: TotalRule[]) => definitionText({ table: 'events', totals }).replace(' 2)', ')');
  const rules = { table: 'events', revision: 2, indexed: [], totals: [FINE] };
  const { revisions } = findRemoval(rules, {
    ...REVISIONS,
    totals: { definition: textOf(FINE, PER_CUSTOMER), revision: 1, removed: [] },
  })!;
  expect(revisions.totals).toEqual({ definition: textOf(FINE), revision: 2, removed: [KEPT] });
});

test('TOT-4: a worker that has refused a removal follows once another worker has made it in one stream', async () => {
  const rig = await TableRig.create(2, PER_CUSTOMER, FINE);
  rig.change(2, [PER_CUSTOMER]);
  const { revisions } = findRemoval(rig.tables.all().get(TABLE)!, (await rig.views.mark(TABLE))!.revisions)!;
  rig.opStore.truncate(rig.streams[1]!, 2n);
  const worker = rig.worker();
  await rest(worker);
  await updateMark(rig.views, TABLE, (await rig.views.mark(TABLE))!, { revisions });
  await rig.send(1);
  await rest(worker);
  const states = await rig.views.marksOf(rig.streams);
  expect(states.map(({ mark }) => mark.revisions.totals?.removed)).toEqual([['fine'], ['fine'], ['fine']]);
});

test.each(['a new worker', 'the same worker', 'a worker with the earlier file'])(
  'TOT-4: %s finishes a removal that one stream made before a deletion',
  async (who) => {
    const rig = await TableRig.create(2, PER_CUSTOMER, FINE);
    rig.change(2, [PER_CUSTOMER]);
    const running = rig.worker();
    await running.partitions.review(TABLE);
    await rig.freezeAt(2);
    for (const stream of rig.streams) rig.opStore.truncate(stream, 2n);
    if (who.includes('earlier')) rig.change(1, [PER_CUSTOMER, FINE]);
    await rest(who.includes('same') ? running : rig.worker());
    expect(await storedKinds(rig)).toEqual(['events', KEPT]);
    expect(await rig.query(KEPT)).toMatchObject({ rows: [rig.exact], warnings: [] });
  },
);
