import { Layouts } from '@tidemark/op-store';
import { anOp, someOps, writeLayout } from '@tidemark/op-store/testing';
import { idempotencyKey, type Op, partitionOfKey } from '@tidemark/wire';
import { recogniseCopy } from './restore/copy.ts';
import { recover } from './restore/recover.ts';
import { Timelines } from './restore/timelines.ts';
import { NamedReaders } from './retention/readers.ts';
import { HOUR, idsOf, type Place, Rig } from './testing/rig.ts';
import { sqlitePlace } from './testing/sqlite-place.ts';

const [TABLE, FIRST, SECOND] = ['0.calls', '0.calls~1of2', '0.calls~2of2'];
const ARCHIVE = { streams: [TABLE], ops: 1 };

const eventOf = (targetId: string): Op =>
  anOp({ domain: 'event', site: 0n, targetId, opId: idempotencyKey('0', 'calls', targetId) });
/** Nine events of the first partition, of which retention archives eight. */
const EVENTS = idsOf(50)
  .map(eventOf)
  .filter(({ opId }) => partitionOfKey(TABLE, opId, 2) === FIRST)
  .slice(0, 9);

async function splitAfterBackup(oldOps: number): Promise<{ rig: Rig; backup: Place }> {
  const rig = await new Rig(sqlitePlace()).open();
  await rig.retain({});
  const backup = await rig.place.copy();
  if (oldOps > 0) await rig.push(oldOps, 'old', TABLE);
  await writeLayout(rig.log, TABLE, 2);
  await rig.log.append(FIRST, EVENTS);
  return { rig, backup };
}

async function restored(rig: Rig, backup: Place): Promise<Rig> {
  const copy = await rig.beside(backup);
  await recogniseCopy(copy.parts, undefined);
  return copy;
}

/** Each step ends as early as it can. Returns the warnings. */
async function recoverAll({ parts, time }: Rig): Promise<string[]> {
  let ms = 0;
  const hurried = { ...parts, clock: { now: () => time.now(), monotonic: () => (ms += HOUR) } };
  const warnings: string[] = [];
  for (let step = await recover(hurried); ; step = await recover(hurried, { after: step.next })) {
    warnings.push(...step.warnings);
    if (step.next === null) return warnings;
  }
}

test('the rule of a table applies to its partitions, and not to a stream that is only named like one', async () => {
  const { rig } = await splitAfterBackup(0);
  await rig.push(9, 'own', '0.calls~1of3');
  await rig.retain(ARCHIVE);
  expect([await rig.floor(FIRST), await rig.floor('0.calls~1of3')]).toEqual([4n, 0n]);
});

test('PAR-7: a reader of the table holds a partition until it has a lease there', async () => {
  const { rig } = await splitAfterBackup(1);
  for (const [stream, floor] of [
    [TABLE, 0n],
    [FIRST, 4n],
  ] as const) {
    await new NamedReaders(rig.parts).hold(stream, 'copy', 4n, 9 * HOUR);
    await rig.retain(ARCHIVE);
    expect(await rig.floor(FIRST)).toBe(floor);
  }
});

test('PAR-7: a consumer of the table holds a partition in which its row is missing', async () => {
  const { rig } = await splitAfterBackup(3);
  const row = { name: 'billing', version: 'v', owner: null, cursor: 3n, movedAtMs: 0, lease: null, webhook: null };
  for (const [stream, floor] of [
    [TABLE, 0n],
    [FIRST, 3n],
  ] as const) {
    await rig.consumers.save({ ...row, stream }, null);
    await rig.retain({ ...ARCHIVE, then: 'delete' });
    expect(await rig.floor(FIRST)).toBe(floor);
  }
});

test.each([0, 9])('PAR-1: recover splits an older backup again, after %i old ops', async (oldOps) => {
  const { rig, backup } = await splitAfterBackup(oldOps);
  await rig.retain(ARCHIVE);
  const copy = await restored(rig, backup);
  await copy.log.append(TABLE, EVENTS.slice(0, 1));
  expect(await recoverAll(copy)).toEqual([]);
  expect(await new Layouts(copy.log).of(TABLE)).toEqual({ partitions: 2, through: await copy.log.head(TABLE) });
  expect(await copy.ids(FIRST)).toEqual(EVENTS.slice(1, 8).map(({ opId }) => opId));
  expect(await copy.findings(FIRST)).toEqual([]);
});

test('PAR-7: recover gives the consumers of a table their rows in its partitions, as a split does', async () => {
  const { rig, backup } = await splitAfterBackup(0);
  await rig.retain(ARCHIVE);
  const copy = await restored(rig, backup);
  const row = { name: 'billing', version: 'v', owner: null, cursor: 3n, movedAtMs: 0, lease: null, webhook: null };
  await copy.consumers.save({ ...row, stream: TABLE }, null);
  await recoverAll(copy);
  for (const stream of [FIRST, SECOND])
    expect(await copy.consumers.get(stream, 'billing')).toMatchObject({ cursor: 0n });
});

test('PAR-8: recover brings back the layout of an erased table, whose partitions cannot be named again', async () => {
  const { rig, backup } = await splitAfterBackup(0);
  await rig.log.erase(FIRST);
  const copy = await restored(rig, backup);
  await recoverAll(copy);
  expect([await new Layouts(copy.log).tableOfPartition(FIRST), await copy.ids(FIRST)]).toEqual([TABLE, []]);
});

test('recover warns if the log has another layout than the archive', async () => {
  const { rig, backup } = await splitAfterBackup(0);
  await rig.retain(ARCHIVE);
  const copy = await restored(rig, backup);
  await writeLayout(copy.log, TABLE, 3);
  expect(await recoverAll(copy)).toEqual([expect.stringContaining('another layout')]);
});

test('PAR-1: verify finds an event that is also in the old stream, or in the wrong partition', async () => {
  const { rig } = await splitAfterBackup(1);
  await rig.log.append(TABLE, [EVENTS[1]!]);
  await rig.log.append(SECOND, [EVENTS[0]!]);
  expect(await rig.findings(FIRST)).toEqual(['2: its event is also in 0.calls, so totals count it twice']);
  expect(await rig.findings(SECOND)).toEqual([`1: its event belongs in ${FIRST}: a repeat would be stored again`]);
});

test("PAR-8: the fold finds a partition's last erasure also in a log without retention and archive", async () => {
  const { parts, time } = await new Rig(sqlitePlace()).open();
  const { opStore: database, lifetime } = await sqlitePlace().open(time);
  await database.append(FIRST, someOps(3));
  await database.erase(FIRST);
  expect(await lifetime.log()).toBeNull();
  expect((await new Timelines({ ...parts, database, lifetime }).erasure(FIRST)).erasedThrough).toBe(3n);
});
