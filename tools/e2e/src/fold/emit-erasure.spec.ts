// The relay's erasure beside fold-workers that emit, on the memory models.
import { EMITTED, EmitRig, KeyedRig, emitting, replacing, voidOf } from '@tidemark/fold/testing';
import { Fault } from '@tidemark/kernel';
import { Layouts, type OpStore, headsOf, readEnd } from '@tidemark/op-store';
import { eraseStream } from '@tidemark/relay';

const STREAM = '0.events';

function erase(opStore: OpStore, heads?: readonly bigint[]) {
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

/** A handle of the log that stalls before one call, so that a test can choose what happens meanwhile. */
class Stall {
  readonly log: OpStore;
  readonly #reached = Promise.withResolvers<boolean>();
  readonly #released = Promise.withResolvers<void>();

  constructor(opStore: OpStore, isChosen: (method: string, stream: unknown) => boolean) {
    const stalling =
      <Args extends unknown[], Result>(method: string, call: (...args: Args) => Promise<Result>) =>
      async (...args: Args): Promise<Result> => {
        if (isChosen(method, args[0])) {
          this.#reached.resolve(true);
          await this.#released.promise;
        }
        return call.apply(opStore, args);
      };
    this.log = replacing(opStore, {
      append: stalling('append', opStore.append),
      appendIf: stalling('appendIf', opStore.appendIf),
      ends: stalling('ends', opStore.ends),
      erase: stalling('erase', opStore.erase),
      floor: stalling('floor', opStore.floor),
      readAhead: stalling('readAhead', opStore.readAhead),
    });
  }

  static atCall(opStore: OpStore, nth: number): Stall {
    let calls = 0;
    return new Stall(opStore, () => ++calls === nth);
  }

  /** Returns false if the work has ended without the chosen call. */
  isReachedBy(work: Promise<unknown>): Promise<boolean> {
    return Promise.race([this.#reached.promise, work.then(() => false)]);
  }

  release(): void {
    this.#released.resolve();
  }
}

/** Starts a worker, and returns when it is about to store a record. The returned function lets it go on. */
async function stallBeforeRecord(rig: EmitRig, entries: string): Promise<() => Promise<void>> {
  const stall = new Stall(rig.opStore, (method, stream) => method.startsWith('append') && stream === EMITTED);
  const { worker } = rig.deploy(emitting(), 'a', { openEmitLog: async () => stall.log });
  await rig.post(entries);
  const turn = worker.tick();
  expect(await stall.isReachedBy(turn)).toBe(true);
  return async () => {
    stall.release();
    await turn;
  };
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
    const stall = Stall.atCall(rig.opStore, stallsAt);
    rig.start('stalled', emitting(), 'a', { openEmitLog: async () => stall.log });
    const folding = send(rig, 'a2');
    hasStalled = await stall.isReachedBy(folding);
    if (!hasStalled) continue;
    await erase(rig.opStore);
    stall.release();
    await folding;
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

describe('PRJ-5: the first record of an empty table meets an erasure', () => {
  /** Returns when the relay has found no table of records, and is about to erase the source. */
  async function beginErasure(rig: EmitRig, eraseSource: () => Promise<bigint>) {
    const log = replacing(rig.opStore, {
      erase: (stream, head) => (stream === STREAM ? eraseSource() : rig.opStore.erase(stream, head)),
    });
    const stall = new Stall(log, (method, stream) => method === 'erase' && stream === STREAM);
    const erasure = erase(stall.log);
    expect(await stall.isReachedBy(erasure)).toBe(true);
    return () => {
      stall.release();
      return erasure;
    };
  }

  test.each(['erasure', 'repeat'])(
    'that of a later event stays, wherever the worker and the %s stall',
    async (call) => {
      const outcomes = new Set<string>();
      for (let workerAt = 1, hasWorkerStalled = true; hasWorkerStalled; workerAt++) {
        for (let relayAt = 1, hasRelayStalled = true; hasRelayStalled; relayAt++) {
          const rig = new EmitRig();
          const worker = Stall.atCall(rig.opStore, workerAt);
          rig.start('worker', emitting(), 'a', { openEmitLog: async () => worker.log });
          await send(rig, 'ax');
          if (call === 'repeat') await erase(rig.opStore);
          // The relay first stalls when the source is erased, and then again at one of its remaining calls.
          const erased = Promise.withResolvers<void>();
          const resumed = Promise.withResolvers<void>();
          let callsLeft = Infinity;
          const relay = new Stall(rig.opStore, () => --callsLeft === 0);
          const log = replacing(relay.log, {
            async erase(stream, head) {
              const ops = await relay.log.erase(stream, head);
              if (stream === STREAM) erased.resolve();
              await resumed.promise;
              return ops;
            },
          });
          const erasure = erase(log, [1n]);
          await erased.promise;
          await eraseViews(rig);
          await rig.post('a1 a2');
          const folding = rig.run();
          hasWorkerStalled = await worker.isReachedBy(folding);
          callsLeft = relayAt;
          resumed.resolve();
          hasRelayStalled = await relay.isReachedBy(erasure);
          worker.release();
          await folding;
          relay.release();
          await erasure;
          await rig.post('a3');
          await rig.run();
          // The fence of an erasure has no value.
          const records = await rig.opStore.readAhead(EMITTED, 0n, 10);
          outcomes.add(records.map(({ op }) => JSON.parse(op?.value ?? '{}').told ?? 'fence').join(' '));
        }
      }
      expect([...outcomes]).toEqual(['a1 a12 a123']);
    },
  );

  test('that of an erased event does not follow that of a later one', async () => {
    const rig = new EmitRig();
    await rig.post('ax');
    const endErasure = await beginErasure(rig, async () => {
      const ops = await rig.opStore.erase(STREAM);
      rig.start('other', emitting(), 'a');
      await eraseViews(rig);
      expect(await send(rig, 'a2')).toBe('a2');
      return ops;
    });
    const resumeWorker = await stallBeforeRecord(rig, 'a1');
    await endErasure();
    await resumeWorker();
    expect(await send(rig, 'a3')).toBe('a2 a23');
  });

  test('that of an erased event does not follow the repeat of an interrupted erasure', async () => {
    const rig = new EmitRig();
    await rig.post('ax');
    const endErasure = await beginErasure(rig, async () => {
      await rig.opStore.erase(STREAM);
      throw new Fault('unavailable', 'down');
    });
    const resumeWorker = await stallBeforeRecord(rig, 'a1');
    await expect(endErasure()).rejects.toThrow('down');
    const repeat = await erase(rig.opStore);
    await resumeWorker();
    expect(rig.told()).toBe('');
    expect(repeat.also_erased).toEqual([{ stream: EMITTED, erased: 0n }]);
  });
});

async function startKeyed() {
  const rig = await KeyedRig.create();
  const timelines = {
    base: 0n,
    async refresh() {},
    jumps: async () => [],
    erasure: (stream: string) => readEnd(rig.opStore, stream),
    followedErasures: async (streams: readonly string[]) =>
      (await rig.opStore.ends(streams)).map((end) => end.erasedThrough),
  };
  return { rig, timelines, ...rig.start('a', emitting(), 'a', { timelines }) };
}

test('PRJ-5: an erasure takes what all partitions have emitted, and each of them emits again', async () => {
  const { rig, operator } = await startKeyed();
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

describe('PRJ-5: senders keep running while a split table is erased', () => {
  type Site = Awaited<ReturnType<typeof startKeyed>>;

  /** What `emitting` gives for the events that the log has, by account. */
  async function dueRecords({ opStore }: KeyedRig): Promise<string[]> {
    const told = new Map<string, string[]>();
    for (const stream of await new Layouts(opStore).streamsOf(STREAM)) {
      for (const { op } of await opStore.readAhead(stream, 0n, 100)) {
        const { account, add } = JSON.parse(op!.value!);
        const earlier = told.get(account) ?? [];
        told.set(account, [...earlier, (earlier.at(-1) ?? account) + add]);
      }
    }
    return byAccount([...told.values()].flat());
  }

  const byAccount = (records: string[]) => records.toSorted((a, b) => a.charCodeAt(0) - b.charCodeAt(0));
  const storedRecords = (rig: KeyedRig) => byAccount(rig.told().split(' ').filter(Boolean));

  const ENDINGS = {
    'further events': ({ rig }: Site) => rig.post('a7 b8 c9'),
    'a sweep': async ({ worker }: Site) => worker.sweepNow(),
    'the erasure of the views': ({ operator }: Site) => operator.erase(STREAM, 'last'),
  };

  // The partition of `c` is empty when the erasure is ordered. An `x` gives no record.
  describe.each(['a1 b2', 'ax bx'])('after %s', (earlier) => {
    test.each(Object.entries(ENDINGS))('each event that stays has its record after %s', async (_, end) => {
      const kept = new Set<string>();
      for (let stallsAt = 1, hasStalled = true; hasStalled; stallsAt++) {
        const site = await startKeyed();
        const { rig } = site;
        await send(rig, earlier);
        const stall = Stall.atCall(rig.opStore, stallsAt);
        const erasure = erase(stall.log);
        hasStalled = await stall.isReachedBy(erasure);
        await rig.post('a3 b4 c5 c6');
        await rig.run();
        stall.release();
        await erasure;
        await end(site);
        await rig.run();
        const due = await dueRecords(rig);
        expect({ stallsAt, told: storedRecords(rig) }).toEqual({ stallsAt, told: due });
        expect(site.worker.status().mismatches).toEqual([]);
        kept.add(due.join(' '));
      }
      // The events of `c` stayed alone, with those of one more account, and with all.
      expect(kept.size).toBe(3);
    });
  });

  const readHeads = async ({ opStore }: KeyedRig) => headsOf(opStore, await new Layouts(opStore).streamsOf(STREAM));

  test('a worker that stalls while another repairs the loss does not pass the lost records', async () => {
    for (let stallsAt = 1, hasStalled = true; hasStalled; stallsAt++) {
      const { rig, timelines } = await startKeyed();
      await send(rig, 'a1');
      const heads = await readHeads(rig);
      await send(rig, 'c2');
      await erase(rig.opStore, heads);
      await rig.stop('a');
      const stall = Stall.atCall(rig.opStore, stallsAt);
      const { worker } = rig.deploy(emitting(), 'a', { timelines, openEmitLog: async () => stall.log });
      await rig.post('c3');
      const turn = worker.tick();
      hasStalled = await stall.isReachedBy(turn);
      const openEmitLog = () => Promise.reject(new Fault('unavailable', 'down'));
      rig.start('repairing', emitting(), 'a', { timelines, openEmitLog });
      await rig.run();
      stall.release();
      await turn;
      await rig.stop('repairing');
      rig.start('last', emitting(), 'a', { timelines });
      expect({ stallsAt, told: await send(rig, 'c4') }).toEqual({ stallsAt, told: 'c2 c23 c234' });
    }
  });

  test('a worker that stalls after its append does not store states whose records are erased', async () => {
    const { rig, timelines } = await startKeyed();
    await send(rig, 'a1');
    const heads = await readHeads(rig);
    await rig.stop('a');
    const appended = Promise.withResolvers<void>();
    const resumed = Promise.withResolvers<void>();
    const log = replacing(rig.opStore, {
      async append(stream, ops) {
        const outcomes = await rig.opStore.append(stream, ops);
        appended.resolve();
        await resumed.promise;
        return outcomes;
      },
    });
    const { worker } = rig.deploy(emitting(), 'a', { timelines, openEmitLog: async () => log });
    await rig.post('c2 c3');
    const turn = worker.tick();
    await appended.promise;
    await erase(rig.opStore, heads);
    // This worker knows only of the first event, and finds no sign of the erased records.
    const other = rig.deploy(emitting(), 'a', {
      timelines,
      pageOpsMax: 1,
      backlogPageOpsMax: 1,
      openEmitLog: async () =>
        replacing(rig.opStore, {
          async append(stream, ops) {
            resumed.resolve();
            await turn;
            return rig.opStore.append(stream, ops);
          },
        }),
    });
    await other.worker.tick();
    rig.start('last', emitting(), 'a', { timelines });
    expect(await send(rig, 'c4')).toBe('c2 c23 c234');
  });

  test('rebuilds before the loss and during its repair do not skip the lost records', async () => {
    const { rig, timelines, operator } = await startKeyed();
    await send(rig, 'a1');
    const heads = await readHeads(rig);
    await send(rig, 'c2');
    // The log then has a start after that event.
    await operator.rebuild(STREAM);
    await rig.run();
    await erase(rig.opStore, heads);
    await rig.stop('a');
    const openEmitLog = () => Promise.reject(new Fault('unavailable', 'down'));
    const repairing = rig.start('repairing', emitting(), 'a', { timelines, openEmitLog });
    await rig.run();
    await repairing.operator.rebuild(STREAM);
    await rig.run();
    await rig.stop('repairing');
    rig.start('last', emitting(), 'a', { timelines });
    expect(await send(rig, 'c3')).toBe('c2 c23');
  });

  // A void whose events have no stored record is not told, just as if it had come before them.
  test.each([
    ['before the erasure', 'c6 c67'],
    ['before the loss is noticed', 'c6 c67'],
    ['before the log takes records again', 'c6 c67'],
    ['after the repair', 'c5 c56 c:56>6 c67'],
  ])('the records add up to the states if a void comes %s', async (moment, told) => {
    const { rig, timelines } = await startKeyed();
    const module = emitting('', {
      emit: ({ id, data: { key, before, after } }) => ({
        told: id.startsWith('tidemark:void:') ? `${key}:${before}>${after}` : key + after,
      }),
    });
    async function voidIfChosen(now: string): Promise<void> {
      if (now === moment) rig.setFile(STREAM, { revision: 2, void: [voidOf('5')] });
      await rig.run();
    }
    let isLogUp = true;
    const log = replacing(rig.opStore, {
      appendIf: (...args) =>
        isLogUp ? rig.opStore.appendIf(...args) : Promise.reject(new Fault('unavailable', 'down')),
    });
    await rig.stopAll();
    const { worker } = rig.start('b', module, 'b', { timelines, openEmitLog: async () => log });
    await send(rig, 'a1');
    const heads = await readHeads(rig);
    await send(rig, 'c5 c6');
    await voidIfChosen('before the erasure');
    await erase(rig.opStore, heads);
    await voidIfChosen('before the loss is noticed');
    isLogUp = false;
    worker.sweepNow();
    await rig.run();
    await voidIfChosen('before the log takes records again');
    expect(rig.told()).toBe('');
    isLogUp = true;
    await rig.run();
    await voidIfChosen('after the repair');
    expect([await send(rig, 'c7'), worker.status().mismatches]).toEqual([told, []]);
  });

  test.each([
    ['a void', 'c0 c5 c6', [], ['0']],
    ['the undoing of a void', 'c5 c6', ['5'], []],
  ])('after %s during the repair, events before the first lost record emit too', async (_, entries, before, after) => {
    const { rig, timelines } = await startKeyed();
    const module = emitting('', {
      emit: ({ data }) => (['0', '05'].includes(data.after!) ? null : { told: data.key + data.after }),
    });
    await rig.stopAll();
    rig.setFile(STREAM, { revision: 2, void: before.map(voidOf) });
    rig.start('first', module, 'b', { timelines });
    await send(rig, 'a1');
    const heads = await readHeads(rig);
    await send(rig, entries);
    await rig.stopAll();
    await erase(rig.opStore, heads);
    rig.setFile(STREAM, { revision: 3, void: after.map(voidOf) });
    rig.start('last', module, 'b', { timelines });
    await rig.run();
    expect(rig.told()).toBe('c5 c56');
  });

  test.each([
    ['the table, the event that stays gets its record', STREAM, 'c5'],
    ['the records alone, it stays away', EMITTED, ''],
  ])('if the only record is that of a void, and an operator erases %s', async (_, erased, told) => {
    const { rig, timelines } = await startKeyed();
    const module = emitting('', {
      emit: ({ data }) => (['0', '05'].includes(data.after!) ? null : { told: data.key + data.after }),
    });
    await rig.stopAll();
    const { worker } = rig.start('b', module, 'b', { timelines });
    await send(rig, 'a1');
    const heads = await readHeads(rig);
    await send(rig, 'c0 c5');
    rig.setFile(STREAM, { revision: 2, void: [voidOf('0')] });
    await rig.run();
    expect(rig.told()).toBe('a1 c5');
    await (erased === STREAM ? erase(rig.opStore, heads) : rig.opStore.erase(EMITTED));
    worker.sweepNow();
    await rig.run();
    expect(rig.told()).toBe(told);
  });

  // The partition of `a` is erased first.
  test.each([
    ['repeats it', STREAM, 'a7 b8'],
    ['erases the records', EMITTED, 'a3 a37 b2 b24 b248'],
  ])('after an erasure has stopped between partitions, the operator %s as advised', async (_, advised, told) => {
    const { rig, worker } = await startKeyed();
    await send(rig, 'a1 b2');
    let erased = 0n;
    const interrupted = replacing(rig.opStore, {
      async erase(stream, head) {
        if (erased > 0n) throw new Fault('unavailable', 'down');
        return (erased = await rig.opStore.erase(stream, head));
      },
    });
    await expect(erase(interrupted)).rejects.toMatchObject({ outcome: 'partly' });
    await send(rig, 'a3 b4');
    expect(worker.status().mismatches).toEqual([expect.stringMatching(`run tidemark erase ${advised}[ ,]`)]);
    await (advised === STREAM ? erase(rig.opStore) : rig.opStore.erase(EMITTED));
    await send(rig, 'a7 b8');
    expect(storedRecords(rig).join(' ')).toBe(told);
  });

  test.each(['', 'a0'])('records that an operator has erased are not emitted again (after "%s")', async (erased) => {
    const { rig, worker } = await startKeyed();
    if (erased) await send(rig, erased);
    await erase(rig.opStore);
    await send(rig, 'a1 b2');
    await rig.opStore.erase(EMITTED);
    worker.sweepNow();
    expect(await send(rig, 'a3')).toBe('a13');
  });
});
