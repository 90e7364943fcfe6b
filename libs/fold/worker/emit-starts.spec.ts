import { Fault } from '@tidemark/kernel';
import { MemoryViews } from '@tidemark/views/testing';
import { emitStartsName } from '@tidemark/wire';
import { EmitRig, LETTERS, SILENT, emitting } from '../testing/emit.ts';
import { KeyedRig } from '../testing/keyed.ts';
import { ACCOUNT, STREAM } from '../testing/projections.ts';

const STARTS = emitStartsName(STREAM);
/** Its rebuild takes many turns. */
const LONG = 'cx c1 '.repeat(40).trim();

/** Replaces the workers by one with empty views, after these events have arrived. */
async function loseViews(rig: EmitRig, module: object, entries: string, options = {}): Promise<string> {
  await rig.stopAll();
  await rig.post(entries);
  rig.start('empty', module, 'b', { views: new MemoryViews(), ...options });
  await rig.run();
  return rig.told();
}

/** Starts a worker, and lets it fold these events while its rebuild is still running. */
async function beginRebuild(rig: EmitRig, module: object, digest: string, entries: string): Promise<void> {
  const { worker } = rig.start(digest, module, digest);
  await worker.tick();
  await rig.post(entries);
  await worker.tick();
  expect((await rig.views.build(STREAM))?.watermark.foldedThrough).toBeGreaterThan(0n);
}

describe('PRJ-5: empty views emit for no event from before emit began', () => {
  test('in a stream without a record', async () => {
    const rig = await EmitRig.running('a1 b1', SILENT);
    await rig.restart(emitting(), 'b');
    expect(await loseViews(rig, emitting(), 'b2')).toBe('b12');
  });

  test('in partitions without a record', async () => {
    const rig = await KeyedRig.create();
    rig.start('old', SILENT, 'a');
    await rig.send('a1 b1 c1');
    await rig.restart(emitting(), 'b', 'a2');
    expect(await loseViews(rig, emitting(), 'b2')).toBe('a12 b12');
  });

  test('if they are lost during its first rebuild', async () => {
    const rig = await EmitRig.running(LONG, SILENT);
    await rig.stopAll();
    await beginRebuild(rig, emitting(), 'b', 'a1');
    expect(await loseViews(rig, emitting(), 'a2')).toBe('a1 a12');
  });

  test('after a correction, also if the worker stops right after its switch', async () => {
    const rig = await EmitRig.running('a1 ax bx');
    await rig.stopAll();
    const { worker } = rig.start('b', emitting('', LETTERS), 'b');
    while ((await rig.epochsOf())[0] === 1) await worker.tick();
    expect(await loseViews(rig, emitting('', LETTERS), 'by')).toBe('a1 bxy+');
  });

  test('if only the views had that start, as after an upgrade, and no event has come since', async () => {
    const rig = await EmitRig.running('a1 b1', SILENT);
    await rig.restart(emitting(), 'b');
    rig.opLog.streams.delete(STARTS);
    await rig.restart(emitting(), 'b');
    expect(await loseViews(rig, emitting(), 'b2')).toBe('b12');
  });

  test('after a restore has lost that start', async () => {
    const rig = await EmitRig.running('a1 b1 a2', SILENT);
    await rig.restart(emitting(), 'b');
    await rig.stopAll();
    const timelines = rig.restore({ [STREAM]: 2, [STARTS]: 0 });
    rig.opStore.givenHeads.delete(STARTS);
    await rig.announce(STREAM);
    rig.start('restored', emitting(), 'b', { timelines });
    await rig.run();
    expect(await loseViews(rig, emitting(), 'b2', { timelines })).toBe('b12');
  });

  test('but for all events of a table that has always had emit, whose start needs no op', async () => {
    const rig = new EmitRig();
    expect(await loseViews(rig, emitting(), 'a1 b1')).toBe('a1 b1');
    expect(await rig.opStore.head(STARTS)).toBe(0n);
  });
});

test.each([
  ['gains emit', SILENT, emitting(), 'a123'],
  ['gets a corrected emit', emitting(), emitting('', LETTERS), 'a1 a12 a123+'],
])('PRJ-5: a second fold that is behind when it %s repeats no history', async (_, before, after, told) => {
  const rig = await EmitRig.running('a1', before);
  const second = { views: new MemoryViews() };
  await rig.stopAll();
  rig.start('second', before, 'a', second);
  await rig.announce(STREAM);
  await rig.run();
  expect((await second.views.mark(STREAM))?.watermark.foldedThrough).toBe(1n);
  await rig.restart(before, 'a', before === SILENT ? 'a2' : 'bx a2 by');
  await rig.restart(after, 'b');
  await rig.stopAll();
  rig.start('second', after, 'b', second);
  expect(await rig.send('a3')).toBe(told);
});

test('PRJ-5: a worker that may not append says that the log lacks a start, and stores it once it may', async () => {
  const rig = await EmitRig.running('a1', SILENT);
  await rig.stopAll();
  let mayAppend = false;
  const openEmitLog = async () => (mayAppend ? rig.opStore : Promise.reject(new Fault('misconfigured', 'denied')));
  const { worker, read } = rig.start('b', emitting(), 'b', { openEmitLog });
  await rig.send('ax');
  expect(await read('account', 'a')).toBe('1x');
  expect(worker.status().mismatches).toEqual([expect.stringMatching(/the log lacks where account .*: denied/)]);
  mayAppend = true;
  await rig.run();
  expect([worker.status().mismatches, await loseViews(rig, emitting(), 'a2')]).toEqual([[], 'a1x2']);
});

describe('PRJ-5: if the first rebuild with emit is replaced', () => {
  test.each([
    ['gains emit', SILENT],
    ['is new', { projections: [{ ...ACCOUNT, kind: 'other' }] }],
    ['is the first of its table', { projections: [] }],
  ])('a projection that %s tells the events that came meanwhile', async (_, before) => {
    const rig = await EmitRig.running(LONG, before);
    for (const [digest, entries] of Object.entries({ b: 'a1', c: 'a2' })) {
      await rig.stopAll();
      await beginRebuild(rig, emitting(), digest, entries);
    }
    await rig.restart(emitting(), 'd', 'a3');
    expect(rig.told()).toBe('a1 a12 a123');
  });

  test('also in a rolling update, in which the old workers fold on', async () => {
    const rig = await EmitRig.running('a1', SILENT);
    rig.start('b', emitting(), 'b');
    await rig.send('ax');
    await rig.send('a2');
    const old = rig.living.get('old')!;
    rig.living.delete('old');
    await rig.stop('b');
    rig.start('c', emitting(), 'c');
    await rig.run();
    rig.living.set('old', old);
    await rig.send('a3');
    await rig.stop('old');
    await rig.run();
    expect(rig.told()).toBe('a1x2 a1x23');
  });

  test('but after a rollback, the next emit begins at the present again', async () => {
    const rig = await EmitRig.running(LONG, SILENT);
    for (const [digest, entries] of Object.entries({ b: 'a1', c: 'a2' })) {
      await rig.stopAll();
      await beginRebuild(rig, emitting(), digest, entries);
    }
    await rig.restart(SILENT, 'a', 'a3');
    await rig.restart(emitting(), 'd', 'a4');
    expect(rig.told()).toBe('a1234');
  });
});
