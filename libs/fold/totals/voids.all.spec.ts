import * as fc from 'fast-check';
import type { TotalRule, VoidRule } from '@tidemark/tables';
import { MemoryViews } from '@tidemark/views/testing';
import { wrongDocuments } from '../operator/verify-view.ts';
import { readWatermark } from '../read/documents.ts';
import { eventReducer } from '../reducers/event-reducer.ts';
import { anEvent } from '../testing/rig.ts';
import { TABLE, TableRig } from '../testing/table-rig.ts';
import { PER_CUSTOMER, aTotal, field } from '../testing/totals.ts';
import { definitionTextIn } from './revisions.ts';
import { Voids } from './voids.ts';

const like = expect.stringContaining;
const timeAt = (ms: number): string => new Date(Date.UTC(2026, 2, 4) + ms).toISOString();

test.each([
  ['2026-03-03T23:59:59.999Z', false],
  ['2026-03-04T00:00:00Z', true],
  ['2026-03-04T01:00:00.999999+01:00', true],
  ['2026-03-04T00:00:01Z', false],
  ['', false],
])('TOT-5: an entry for the first second of 4 March includes the arrival %j: %s', (wallClock, isVoided) => {
  const voids = new Voids([{ where: '{"v":1}', arrivedFrom: timeAt(0), arrivedTo: timeAt(1000) }]);
  expect(voids.includes(anEvent('e', 1, { wallClock }))).toBe(isVoided);
});

describe('random events and filters', () => {
  const day = { kind: 'period', field: field('time'), every: 'day', zone: 'UTC' } as const;
  const TOTALS: TotalRule[] = [
    { ...aTotal('usage', { by: ['customer', day], sum: ['n'], min: ['n'], max: ['n'] }), latest: [field('n')] },
    aTotal('large', { by: ['customer'], where: '{"n":{"gt":2}}' }),
  ];
  const record = fc.record({
    model: fc.constantFrom('a', 'a', 'b'),
    customer: fc.constantFrom('acme', 'globex', undefined),
    time: fc.constantFrom('2026-01-01', '2026-01-02', 'never'),
    n: fc.constantFrom(1, 2, 3, '4', 'many', undefined),
  });
  const events = fc.array(fc.record({ record, ms: fc.nat(3), stream: fc.nat(2) }), { minLength: 1 });
  const where = fc.constantFrom<object>({ model: 'a' }, { model: 'b' }, { n: 3 }, { model: 'a', customer: 'acme' });
  const entries = fc.array(fc.record({ where, from: fc.nat(1), to: fc.constantFrom(2, 4) }), {
    minLength: 1,
    maxLength: 3,
  });
  type Sent = { record: Record<string, unknown>; ms: number; stream: number };

  async function tableOf(sent: readonly Sent[], totals: TotalRule[], isSplit: boolean): Promise<TableRig> {
    const rig = new TableRig();
    rig.change(1, totals);
    if (isSplit) await rig.split(2);
    for (const [nth, one] of sent.entries()) {
      const stream = rig.streams[one.stream] ?? TABLE;
      await rig.append(
        stream,
        anEvent(`e${nth}`, nth, { value: JSON.stringify(one.record), wallClock: timeAt(one.ms) }),
      );
      await rig.announce(stream);
    }
    await rig.finish();
    return rig;
  }

  async function readAll(rig: TableRig, totals: TotalRule[]): Promise<unknown[]> {
    const results: unknown[] = [await rig.queries().gaps(null)];
    for (const { name } of totals)
      for (const parameters of [{ by: 'customer' }, { distinct: 'customer' }, { where: '{"customer":"acme"}' }]) {
        const { text } = await rig.queries().run({ stream: TABLE, name, parameters });
        results.push({ ...JSON.parse(text), last_seq: null, folded_through: null, partitions: null });
      }
    return results;
  }

  test('TOT-5: queries equal those of a table that never had the voided events, and an undo restores them', () =>
    fc.assert(
      fc.property(
        events,
        entries,
        fc.subarray(TOTALS, { minLength: 1 }),
        fc.boolean(),
        async (sent, list, totals, isSplit) => {
          const isVoided = (event: Sent) =>
            list
              .filter(({ from, to }) => event.ms >= from && event.ms < to)
              .some((one) => Object.entries(one.where).every(([name, value]) => event.record[name] === value));
          const rig = await tableOf(sent, totals, isSplit);
          const twin = await tableOf(
            sent.filter((event) => !isVoided(event)),
            totals,
            isSplit,
          );
          const before = await readAll(rig, totals);
          const rules = list.map((one) => ({
            where: JSON.stringify(one.where),
            arrivedFrom: timeAt(one.from),
            arrivedTo: timeAt(one.to),
          }));
          rig.change(2, totals, { void: rules });
          await rig.finish();
          expect(await readAll(rig, totals)).toEqual(await readAll(twin, totals));
          const parts = { opStore: rig.opStore, views: rig.views, clock: rig.time, reducers: [eventReducer] };
          expect(await wrongDocuments({ ...parts, scratch: new MemoryViews(), async folded() {} }, TABLE)).toEqual([]);
          rig.change(3, totals);
          await rig.finish();
          expect(await readAll(rig, totals)).toEqual(before);
        },
      ),
    ));
});

describe.each([0, 2])('a table with %d partitions', (partitions) => {
  const NAME = PER_CUSTOMER.name;
  const OTHER = aTotal('other');
  const entry = (where: string): VoidRule => ({ where, arrivedFrom: null, arrivedTo: '2026-11-01T00:00:00.000Z' });
  const ALL = entry('{"customer":"Bo"}');
  const VOIDED = { rows: [{ count: 0 }], warnings: [] };

  test.each([false, true])(
    'TOT-5: shows all of a void, or none with a warning; a deletion at any write: %s',
    async (deletes) => {
      const ends = new Set<number>();
      for (let nth = 1; ; nth++) {
        const rig = await TableRig.create(partitions, PER_CUSTOMER);
        rig.change(2, [PER_CUSTOMER], { void: [ALL] });
        const thaw = await rig.freezeAt(nth);
        if (thaw === null) break;
        if (deletes) rig.opStore.truncate(rig.streams.at(-1)!, 2n);
        const result = await rig.query(NAME).catch((fault: { code: string }) => expect(fault.code).toBe('deadline'));
        if (result?.rows[0].count === 0) expect(result).toMatchObject(VOIDED);
        else if (result) {
          expect(result).toMatchObject({ rows: [rig.exact], ...(!deletes && { rebuilding: true }) });
          expect(result.warnings).toContainEqual({ message: expect.stringMatching(/revision 2|ops were deleted/) });
        }
        await thaw();
        await rig.finish();
        const { rows, warnings, rebuilding } = await rig.query(NAME);
        const stuck = { message: expect.stringMatching(/"void" list .* ops were deleted/) };
        expect([warnings, rebuilding]).toEqual([rows[0].count === 0 ? [] : [stuck], undefined]);
        ends.add(rows[0].count / rig.exact.count);
      }
      expect([...ends]).toEqual(deletes ? [1, 0] : [0]);
    },
  );

  test.each(['an earlier', 'no'])('TOT-5: a worker with %s file reports the recount of another', async (file) => {
    const rig = await TableRig.create(partitions, PER_CUSTOMER);
    rig.change(2, [PER_CUSTOMER], { void: [ALL] });
    await rig.operator(rig.worker()).rebuild(TABLE);
    if (file === 'no') rig.tables.put(TABLE, null);
    else rig.change(1, [PER_CUSTOMER]);
    const warnings = [{ message: like('until revision 2 is computed') }];
    expect(await rig.query(NAME)).toMatchObject({ rows: [rig.exact], warnings, rebuilding: true });
    await rig.finish();
    const { rows, rebuilding } = await rig.query(NAME);
    expect([rows[0].count, rebuilding]).toEqual([0, undefined]);
  });

  test('TOT-5: a removal keeps the list, and a removal with another list is a recount', async () => {
    const rig = await TableRig.create(partitions, PER_CUSTOMER, OTHER, aTotal('third'));
    const apply = async (...change: Parameters<TableRig['change']>) => {
      rig.change(...change);
      await rig.finish();
      const { epoch, revisions } = (await rig.views.mark(TABLE))!;
      return [epoch, definitionTextIn(revisions).slice(0, 10), (await rig.query(NAME)).rows[0].count];
    };
    expect(await apply(2, [PER_CUSTOMER, OTHER], { void: [ALL] })).toEqual([2, '(totals 3)', 0]);
    expect(await apply(3, [PER_CUSTOMER], { void: [ALL] })).toEqual([2, '(totals 3)', 0]);
    expect((await readWatermark(rig.views, 'empty', ...rig.streams)).void).toMatchObject([{ where: ALL.where }]);
    expect(await apply(4, [PER_CUSTOMER], { documents: false })).toEqual([3, '(totals 2)', rig.exact.count]);
  });

  test('TOT-5: names what an earlier file lacks, and logs the entry that its rebuild drops', async () => {
    const named = 'the void entry on "customer" until 2026-11-01T00:00:00.000Z';
    const rig = await TableRig.create(partitions, PER_CUSTOMER);
    const findLogged = () => rig.logged.filter(({ message }) => message.includes('dropped a void entry'));
    rig.change(2, [PER_CUSTOMER, OTHER], { void: [ALL] });
    await rig.finish();
    for (const revision of [1, 2]) {
      rig.change(revision, [PER_CUSTOMER]);
      const lacks = `lacks ${named}, whose events would count again, and the total other, which would be removed`;
      expect(await rig.query(NAME)).toMatchObject({ rows: [{ count: 0 }], warnings: [{ message: like(lacks) }] });
    }
    expect(findLogged()).toEqual([]);
    rig.change(3, [PER_CUSTOMER]);
    await rig.finish();
    expect(findLogged().map(({ fields }) => fields)).toContainEqual({ stream: TABLE, revision: 3, entry: named });
  });

  test('TOT-5: warns once of entries that end in the future, until they have ended', async () => {
    const rig = await TableRig.create(partitions, PER_CUSTOMER);
    const arrivedTo = '2099-01-01T00:00:00.000Z';
    const open = [1, 2, 3, 4].map((fare) => ({ ...entry(`{"fare":${fare}}`), arrivedTo }));
    rig.change(2, [PER_CUSTOMER], { void: [ALL, ...open] });
    await rig.finish();
    const message = like(`on "fare" until ${arrivedTo} and 1 more: set "arrived_to"`);
    expect((await rig.query(NAME)).warnings).toEqual([{ cause: 'definition', count: 4, message }]);
    rig.time.advance(Date.parse(arrivedTo) - rig.time.now());
    expect((await rig.query(NAME)).warnings).toEqual([]);
  });

  test('TOT-5: warns of a list that cannot be applied until it is taken back', async () => {
    const rig = await TableRig.create(partitions, PER_CUSTOMER, OTHER);
    rig.change(1, [PER_CUSTOMER, OTHER], { void: [ALL] });
    expect((await rig.query(NAME)).warnings).toEqual([{ message: like('its revision did not') }]);
    rig.opStore.truncate(TABLE, 2n);
    rig.change(2, [PER_CUSTOMER], { void: [ALL], discard: [OTHER.name] });
    await rig.finish();
    expect((await rig.query(NAME)).warnings).toEqual([{ message: like('ops were deleted') }]);
    rig.change(3, [PER_CUSTOMER, OTHER]);
    await rig.finish();
    expect(await rig.query(NAME)).toMatchObject({ rows: [rig.exact], warnings: [] });
  });

  test('TOT-5: a recount that is held back fails every query without a cause to accept', async () => {
    const rig = await TableRig.create(partitions, PER_CUSTOMER);
    const { ops } = rig.opLog.streams.get(TABLE)!;
    ops[0] = { ...ops[0]!, op: { ...ops[0]!.op, extra: '{' } };
    rig.change(2, [PER_CUSTOMER], { void: [ALL] });
    const worker = rig.worker();
    worker.sweepNow();
    for (let tick = 0; tick < 60; tick++) await worker.tick();
    const { rows, warnings, rebuilding } = await rig.query(NAME);
    expect([rows, warnings, rebuilding]).toEqual([[rig.exact], [{ message: like('held back') }], undefined]);
    rig.change(1, [PER_CUSTOMER]);
    const withEarlierFile = await rig.query(NAME);
    expect([withEarlierFile.warnings, withEarlierFile.rebuilding]).toEqual([warnings, undefined]);
  });
});
