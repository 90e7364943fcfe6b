import { Fault } from '@tidemark/kernel';
import type { TransactionalLifetimeStore } from '@tidemark/op-store';
import { aConsumer, anOp, writeLayout } from '@tidemark/op-store/testing';
import { appendEvents } from '../restore/restored-events.ts';
import { HOUR, idsOf, Rig, rulesOf } from '../testing/rig.ts';
import { sqlitePlace } from '../testing/sqlite-place.ts';
import { StreamCut } from './cut.ts';
import { NamedReaders } from './readers.ts';

const ARCHIVE = { ops: 1 };
const DELETE = { ops: 1, then: 'delete' };
const AWAY = new Fault('unavailable', 'away');

let rig: Rig;

beforeEach(async () => {
  rig = await new Rig(sqlitePlace()).open();
  await rig.push(10);
});

const stateOf = () => rig.parts.lifetime.stream('s');
const hold = (name: string, through: bigint, stream = 's') =>
  new NamedReaders(rig.parts).hold(stream, name, through, HOUR);

/** Runs the work between the decision on a step with this effect and its save, once. */
function beforeSaving(effect: 'list' | 'cut', work: () => Promise<unknown>): void {
  const { lifetime } = rig.parts;
  const { save } = lifetime;
  lifetime.save = async (stream, state, effects) => {
    if (effects?.[effect]) {
      lifetime.save = save;
      await work();
    }
    return save(stream, state, effects);
  };
}

describe('a reader', () => {
  test.each(['list', 'cut'] as const)('LIF-4: that comes just before a %s is saved keeps its ops', async (effect) => {
    beforeSaving(effect, () => hold('late', 0n));
    await rig.cut('s', ARCHIVE);
    expect(await stateOf()).toMatchObject({ floor: 0n, listed: 8n, readers: [{ name: 'late' }] });
  });

  test('LIF-4: that comes right after the holders were read keeps its ops', async () => {
    const lifetime = rig.parts.lifetime as TransactionalLifetimeStore;
    const pace = lifetime.pace!;
    lifetime.pace = async (step, from) => {
      if (step === 'cut') await hold('late', 0n);
      return pace(step, from);
    };
    await rig.cut('s', ARCHIVE);
    expect(await rig.floor()).toBe(0n);
  });

  test('CON-6: with a cursor holds back a deletion, also while the cursors cannot be read', async () => {
    await hold('ahead', 10n);
    await rig.consumers.save(aConsumer({ stream: 's', cursor: 5n }), null);
    jest.spyOn(rig.consumers, 'ofStream').mockRejectedValueOnce(AWAY);
    await expect(rig.cut('s', DELETE)).rejects.toThrow('away');
    expect(await rig.floor()).toBe(0n);
    await rig.cut('s', DELETE);
    expect(await rig.floor()).toBe(3n);
    await rig.cut('s', ARCHIVE);
    await rig.push(14);
    await rig.cut('s', ARCHIVE);
    expect(await stateOf()).toMatchObject({ floor: 7n, ruleDeletedThrough: 3n });
  });

  test('that only marks restated rows holds back nothing', async () => {
    await rig.consumers.save(aConsumer({ stream: 's', name: 'restated-rows', cursor: 0n }), null);
    await rig.cut('s', DELETE);
    expect(await rig.floor()).toBeGreaterThan(0n);
  });

  test('PAR-7: of a table holds a partition, whoever else has read that', async () => {
    const [table, partition] = ['0.calls', '0.calls~1of2'];
    await rig.push(1, 'old', table);
    await writeLayout(rig.log, table, 2);
    await rig.push(10, 'op', partition);
    await hold('billing', 1n, table);
    await hold('audit', 10n, partition);
    await rig.consumers.save(aConsumer({ stream: partition, name: 'billing', cursor: 10n }), null);
    await rig.cut(partition, DELETE);
    expect(await rig.floor(partition)).toBe(0n);
  });
});

describe('a file', () => {
  test('LIF-2: is listed only after it was read back', async () => {
    const put = rig.archive.put.bind(rig.archive);
    rig.archive.put = (name) => put(name, Buffer.from('?'));
    await expect(rig.cut('s', {})).rejects.toMatchObject({ code: 'corrupt' });
    expect((await stateOf()).listed).toBe(0n);
  });

  test('LIF-2: stays listed while the archive is away, so a rule that deletes now does not delete its ops', async () => {
    await rig.cut('s', {});
    jest.spyOn(rig.archive, 'get').mockRejectedValueOnce(AWAY);
    await expect(rig.cut('s', DELETE)).rejects.toThrow('away');
    await rig.cut('s', DELETE);
    expect([await rig.floor(), await rig.ids()]).toEqual([4n, idsOf(10)]);
  });

  test('LIF-2: that is lost in the middle of its cut stops the cut, and is not written again without its first ops', async () => {
    beforeSaving('cut', async () => beforeSaving('cut', () => Promise.reject(AWAY)));
    await expect(rig.cut('s', ARCHIVE)).rejects.toThrow('away');
    const begun = await stateOf();
    expect(begun.floor).toBe(3n);
    for (const name of rig.archive.stored.keys()) rig.archive.stored.set(name, Buffer.from('?'));
    await expect(rig.cut('s', ARCHIVE)).rejects.toMatchObject({ code: 'corrupt' });
    expect(await stateOf()).toEqual(begun);
  });

  test('LIF-3: is not written from what another relay has left of its ops', async () => {
    const { readAhead } = rig.parts.database;
    let files = {};
    jest.spyOn(rig.parts.database, 'readAhead').mockImplementationOnce(async (...args) => {
      await rig.cut('s', ARCHIVE);
      files = new Map(rig.archive.stored);
      return readAhead(...args);
    });
    await rig.cut('s', ARCHIVE);
    expect(rig.archive.stored).toEqual(files);
  });

  test('LIF-10: is removed if an erasure has taken only its first op meanwhile', async () => {
    const { lifetime } = rig.parts;
    const { stream } = lifetime;
    // On DynamoDB an erasure may land long after it has read the head.
    beforeSaving('list', async () => {
      await hold('late', 0n);
      lifetime.stream = async (name) => ({ ...(await stream(name)), erasedThrough: 1n });
    });
    await rig.cut('s', ARCHIVE);
    expect([...rig.archive.stored.keys()].filter((name) => name.endsWith('.gz'))).toEqual([]);
  });

  test('PAR-1: of a partition is not stored before the layout, without which it cannot be recovered', async () => {
    await writeLayout(rig.log, '0.calls', 2);
    await rig.push(10, 'op', '0.calls~1of2');
    jest.spyOn(rig.archive, 'put').mockRejectedValueOnce(AWAY);
    await expect(rig.cut('0.calls~1of2', ARCHIVE)).rejects.toThrow('away');
    expect(rig.archive.stored.size).toBe(0);
  });
});

test('LIF-3: a deletion that cannot be saved fails the run, and the next run repeats it', async () => {
  beforeSaving('cut', () => Promise.reject(AWAY));
  await expect(rig.cut('s', DELETE)).rejects.toThrow('away');
  expect(await rig.ids()).toEqual(idsOf(10));
  await rig.cut('s', DELETE);
  expect(await rig.floor()).toBe(6n);
});

test('LIF-4: the newest op stays if a failover has lowered the head since the work began', async () => {
  await rig.cut('s', {});
  const cut = new StreamCut(rig.parts, 's', 10n, rulesOf(ARCHIVE)[0]!);
  await cut.note();
  await rig.place.sql('DELETE FROM stream_ops WHERE seq > 4');
  await cut.run(async () => true);
  expect(await rig.floor()).toBe(0n);
});

test('LIF-5: a deletion by age ends at the last old op, also before a gap, and later ops get their whole age', async () => {
  const rule = { age: '8h', then: 'delete' };
  const floorAfter = async (ms: number) => {
    rig.time.advance(ms);
    await rig.cut('s', rule);
    return rig.floor();
  };
  await floorAfter(0);
  await rig.push(15);
  await rig.damage.removeOp('s', 8n);
  await rig.damage.removeOp('s', 10n);
  expect([await floorAfter(HOUR), await floorAfter(7 * HOUR - 1), await floorAfter(1)]).toEqual([0n, 0n, 9n]);
  expect([await floorAfter(HOUR - 1), await floorAfter(1)]).toEqual([9n, 14n]);
});

test('LIF-5: a full segment is not deleted while its last op is too young', async () => {
  const rule = { age: '1h', ops: 99, then: 'delete' };
  await rig.push(11);
  await rig.cut('s', rule);
  await rig.push(14);
  await rig.cut('s', rule);
  rig.time.advance(HOUR);
  await rig.cut('s', rule);
  expect(await stateOf()).toMatchObject({ listed: 12n, floor: 9n });
});

test('LIF-5: a rule keeps its number of bytes after earlier segments have left', async () => {
  await rig.push(30);
  await rig.cut('s', {});
  const { keptBytes } = await stateOf();
  await rig.cut('s', { bytes: `${Math.floor(keptBytes / 2 / 1024)}KiB` });
  expect(await rig.floor()).toBe(12n);
});

test('LIF-8: ids are forgotten only after their time, and the next run finishes that after a fault', async () => {
  const rule = { ...ARCHIVE, ids: '2h' };
  await rig.cut('s', rule);
  await rig.push(14);
  rig.time.advance(2 * HOUR - 1);
  await rig.cut('s', rule);
  expect(await rig.push(1)).toEqual([1n]);
  rig.time.advance(1);
  jest.spyOn(rig.parts.lifetime, 'forgetIds').mockRejectedValueOnce(AWAY);
  await expect(rig.cut('s', rule)).rejects.toThrow('away');
  // Some ids may be gone already, which `verify` must not report as damage.
  expect((await stateOf()).idsForgottenThrough).toBe(4n);
  await rig.cut('s', rule);
  expect(await rig.push(5)).toEqual([15n, 16n, 17n, 18n, 5n]);
});

test('BRK-9: a deleted event without an id is still a repeat, and a later one with its number is not', async () => {
  const event = (number: number, ms: number) =>
    anOp({ domain: 'event', site: 0n, opId: `queue:${number}`, wallClock: new Date(ms).toISOString() });
  await rig.log.append('e', [event(1, 1000), event(2, 3000), event(3, 2000)]);
  await rig.push(4, 'op', 'e');
  await rig.cut('e', DELETE);
  expect(await appendEvents(rig.log, rig.parts.lifetime, 'e', [event(2, 3000), event(3, 3001)])).toEqual([
    { kind: 'existing', seq: 2n },
    { kind: 'stored', seq: 8n },
  ]);
});
