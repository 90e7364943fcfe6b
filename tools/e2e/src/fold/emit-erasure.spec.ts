// The relay's erasure beside fold-workers that emit, on the memory models.
import { EMITTED, EmitRig, KeyedRig, emitting, replacing } from '@tidemark/fold/testing';
import { Fault } from '@tidemark/kernel';
import { Layouts, type OpStore, readEnd } from '@tidemark/op-store';
import { eraseStream } from '@tidemark/relay';

const STREAM = '0.events';

function erase(opStore: OpStore, heads?: bigint[]) {
  const others = { consumers: { async dropErased() {} }, announceErasure: async () => {}, log: { warn() {} } };
  return eraseStream({ opStore, layouts: new Layouts(opStore), ...others }, STREAM, {}, { heads });
}

async function send(rig: EmitRig, entries: string): Promise<string> {
  await rig.post(entries);
  await rig.run();
  return rig.told();
}

async function eraseViews(rig: EmitRig): Promise<void> {
  const [deployed] = rig.living.values();
  await deployed!.operator.erase(STREAM, await rig.opStore.floor(STREAM));
}

test('PRJ-5: an erasure takes what was emitted, also by a projection that was renamed, and later events emit', async () => {
  const rig = new EmitRig();
  rig.start('old', emitting(), 'a');
  await send(rig, 'a1 a2');
  await rig.stop('old');
  rig.start('new', emitting('', { kind: 'renamed' }), 'b');
  await send(rig, 'a3');
  expect((await erase(rig.opStore)).also_erased).toEqual([
    { stream: EMITTED, erased: 2n },
    { stream: '0.renamed_emitted', erased: 1n },
  ]);
  await eraseViews(rig);
  expect([await send(rig, 'a4'), rig.told('0.renamed_emitted')]).toEqual(['', 'a4']);
  // A repeat of the request that comes late.
  await erase(rig.opStore, [3n]);
  expect(rig.told('0.renamed_emitted')).toBe('a4');
});

test.each(['', 'a1'])('PRJ-5: a worker that stalls at any call brings nothing back (after "%s")', async (earlier) => {
  for (let stallsAt = 1, hasStalled = true; hasStalled; stallsAt++) {
    const rig = new EmitRig();
    rig.start('first', emitting(), 'a');
    if (earlier) await send(rig, earlier);
    await rig.stop('first');
    let calls = 0;
    const { opStore } = rig;
    const stalling =
      <Args extends unknown[], Result>(call: (...args: Args) => Promise<Result>) =>
      async (...args: Args) => {
        if (++calls === stallsAt) await erase(opStore);
        return call.apply(opStore, args);
      };
    const log = {
      append: stalling(opStore.append),
      appendIf: stalling(opStore.appendIf),
      ends: stalling(opStore.ends),
      floor: stalling(opStore.floor),
      readAhead: stalling(opStore.readAhead),
    };
    rig.start('stalled', emitting(), 'a', { openEmitLog: async () => log });
    await send(rig, 'a2');
    hasStalled = calls >= stallsAt;
    if (!hasStalled) continue;
    expect({ stallsAt, told: rig.told() }).toEqual({ stallsAt, told: '' });
    await eraseViews(rig);
    expect({ stallsAt, told: await send(rig, 'a3') }).toEqual({ stallsAt, told: 'a3' });
  }
});

test.each(['ax', 'a1'])(
  'PRJ-5: an interrupted erasure loses no record of a later event (after %s)',
  async (earlier) => {
    const rig = new EmitRig();
    const { opStore } = rig;
    const { worker } = rig.start('worker', emitting(), 'a');
    await send(rig, 'b1');
    await opStore.erase(EMITTED);
    await send(rig, earlier);
    const interrupted = replacing(opStore, {
      erase: (stream, head) =>
        stream === EMITTED ? Promise.reject(new Fault('unavailable', 'down')) : opStore.erase(stream, head),
    });
    await expect(erase(interrupted)).rejects.toMatchObject({ outcome: 'partly' });
    await eraseViews(rig);
    await rig.post('a2');
    await rig.run();
    expect(worker.status().mismatches).toEqual([expect.stringContaining('has not reached that table yet')]);
    await erase(opStore, [2n]);
    expect(await send(rig, 'a3')).toBe('a2 a23');
  },
);

test('PRJ-5: an erasure takes what all partitions have emitted, and each of them emits again', async () => {
  const rig = await KeyedRig.create();
  const erasure = (stream: string) => readEnd(rig.opStore, stream);
  const timelines = { base: 0n, async refresh() {}, jumps: async () => [], erasure };
  const { operator } = rig.start('a', emitting(), 'a', { timelines });
  await send(rig, 'a1 b2');
  // The second erasure has nothing to erase in the partition of `b`.
  for (const [erased, entries] of [
    [2n, 'a3'],
    [1n, 'a4 b5 c6'],
  ] as const) {
    expect((await erase(rig.opStore)).also_erased).toEqual([{ stream: EMITTED, erased }]);
    await operator.erase(STREAM, 0n);
    expect((await send(rig, entries)).split(' ').sort().join(' ')).toBe(entries);
  }
});
