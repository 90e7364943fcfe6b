import { Fault } from '@tidemark/kernel';
import { anOp } from '@tidemark/op-store/testing';
import { NO_NOTES, DELETION, type Views } from '@tidemark/views';
import { MemoryViews } from '@tidemark/views/testing';
import { FoldOperator } from '../operator/fold-operator.ts';
import type { FoldWorker, FoldWorkerOptions } from '../worker/fold-worker.ts';
import { eventReducer } from '../reducers/event-reducer.ts';
import type { Reducer } from '../reducers/reducer.ts';
import { withBuiltIn } from '../reducers/undeclared.ts';
import { Crash, crashing } from '../testing/crash.ts';
import { TableMarks } from '../read/table-marks.ts';
import { Rig, anEvent } from '../testing/rig.ts';
import { Subscriber, subscriptionsOf } from '../testing/subscriber.ts';
import {
  MemoryTables,
  PER_CUSTOMER,
  aRide,
  bodyOfRides,
  range,
  replacing,
  rest,
  ride,
  shownTotals,
} from '../testing/totals.ts';
import { repairView, wrongDocuments } from '../operator/verify-view.ts';
import { Total } from '../totals/total.ts';

const S = '0.events';
const KIND = PER_CUSTOMER.name;
const tables = new MemoryTables().set(S, 1, PER_CUSTOMER);

let rig: Rig;
beforeEach(() => void (rig = new Rig()));

const workerWith = (options: Partial<FoldWorkerOptions> = {}) => rig.worker({ tables, ...options });
const expectRides = async (rides: number[]) =>
  expect(await shownTotals(rig.views, S)).toEqual({ Bo: bodyOfRides(rides) });
const plant = (...rides: number[]) => rides.forEach((nth) => rig.opStore.plant(S, BigInt(nth), aRide(nth)));
const operatorOf = (worker: FoldWorker) =>
  new FoldOperator({ opStore: rig.opStore, views: rig.views, worker, reducers: [eventReducer], clock: rig.time });

/** Each total is that of its rides up to some seq, and that seq is not below the watermark. */
async function assertTotalsAreTrue(customerOf: (nth: number) => string, last: number): Promise<void> {
  const through = Number(await rig.foldedThrough(S));
  const shown = await shownTotals(rig.views, S);
  for (const [customer, rides] of Map.groupBy(range(1, last), customerOf)) {
    const due = rides.filter((nth) => nth <= through).length;
    const allowed = range(due, rides.length).map((count) =>
      count === 0 ? undefined : bodyOfRides(rides.slice(0, count), customer),
    );
    if (!allowed.includes(shown[customer]))
      throw new Error(`with the watermark ${through} a total is ${shown[customer]}`);
  }
}

describe('a total', () => {
  it.each([
    ['before', 2],
    ['after', 2],
    ['before', 8],
    ['after', 8],
  ] as const)(
    'TOT-1, TOT-2: is true at every moment, with a crash %s any call, and pages of %i for a backlog',
    async (when, backlogPageOpsMax) => {
      const sleeper = { sleep: async () => {} };
      const customerOf = (nth: number) => `c${nth % 5}`;
      for (let at = 1, isOver = true; isOver; at++) {
        rig = new Rig();
        await rig.append(S, ...range(1, 14).map((nth) => aRide(nth, customerOf(nth))));
        for (const head of [9n, 14n, 2n]) rig.changes.announce(S, head);
        const [crash, wrong] = [new Crash(at, when), [] as unknown[]];
        const seen = () => assertTotalsAreTrue(customerOf, 14).catch((error: unknown) => void wrong.push(error));
        const mortal = workerWith({ views: crashing(rig.views, crash, seen), backlogPageOpsMax, sleeper });
        for (let tick = 0; tick < 6 && !crash.over; tick++) await mortal.tick();
        isOver = crash.over;
        expect(isOver).toBe(at <= crash.calls);
        await rig.announce(S);
        await rest(workerWith({ pageOpsMax: 3, views: crashing(rig.views, new Crash(), seen) }));
        expect([wrong, await rig.foldedThrough(S)]).toEqual([[], 14n]);
      }
    },
  );

  it('TOT-1: counts only the events of its table, and each event of a document that is written again', async () => {
    const again = { ...aRide(2), targetId: 'ride-1' };
    await rig.append(S, aRide(1), again, { ...aRide(3), targetKind: 'other' }, { ...aRide(4), domain: 'task' });
    await ride(rig, S, 5);
    await rest(workerWith());
    await expectRides([1, 2, 5]);
  });

  it('TOT-2: reaches a watermark that only the marks of two workers make together', async () => {
    rig.opStore.holdsHoles = true;
    plant(1, 2);
    await rig.announce(S);
    const above = workerWith();
    await rest(above);
    plant(3);
    await rig.announce(S);
    let hasPaused = false;
    const pausing = replacing(rig.views, {
      async saveMark(...save) {
        if (!hasPaused) {
          hasPaused = true;
          plant(4, 5, 6);
          rig.opStore.unshown.set(S, new Set([3n]));
          await above.look(S);
          await above.tick();
          rig.opStore.unshown.clear();
        }
        return rig.views.saveMark(...save);
      },
    });
    await workerWith({ views: pausing }).tick();
    expect([await rig.foldedThrough(S), rig.counted.conflicts]).toEqual([6n, 1]);
    await expectRides(range(1, 6));
  });

  it('TOT-2: stops at the next hole when one is filled', async () => {
    rig.opStore.holdsHoles = true;
    for (const rides of [[1, 3, 5], [2], [4]]) {
      plant(...rides);
      await rig.announce(S);
      await workerWith({ pageOpsMax: 10 }).tick();
    }
    await expectRides(range(1, 5));
  });

  it('TOT-2: gets no gap when a failover undoes saves that its worker remembers', async () => {
    const worker = workerWith({ groupBytesMax: 0 });
    await ride(rig, S, 1, 2).then(() => rest(worker));
    const copy = structuredClone({ rows: rig.viewsStore.rows, epochs: rig.viewsStore.epochs });
    await ride(rig, S, 3, 4).then(() => rest(worker));
    Object.assign(rig.viewsStore, copy);
    await ride(rig, S, 5, 6).then(() => rest(worker));
    await expectRides(range(1, 6));
  });

  it('TOT-4: is not passed by a worker whose Node does not know its zone', async () => {
    const by = [{ kind: 'period', field: null, every: 'day', zone: 'Mars/Olympus' } as const];
    const worker = workerWith({ tables: new MemoryTables().set(S, 1, { ...PER_CUSTOMER, by }) });
    await ride(rig, S, 1).then(() => worker.tick());
    expect(worker.status().stuck[0]?.message).toMatch(/Mars\/Olympus.*run the same version of Tidemark and Node/);
    expect([await rig.foldedThrough(S), rig.counted.parked]).toEqual([0n, 0]);
  });

  it('TOT-1: stops the stream with the cure if it is damaged, instead of starting from 0', async () => {
    await ride(rig, S, 1).then(() => rest(workerWith()));
    const version = { rank: 0n, lamport: 2n, site: 0n, seq: 1n };
    await rig.views.apply(S, 1, [
      {
        effect: 'register',
        kind: KIND,
        id: 'Bo',
        field: 'body',
        shape: 'register',
        member: '',
        rule: 'higher',
        value: '{}',
        version,
      },
    ]);
    const worker = workerWith();
    await ride(rig, S, 2).then(() => worker.tick());
    expect(worker.status().stuck[0]?.message).toBe(
      'the stored total "per_customer" "Bo" of stream "0.events" is damaged: rebuild the stream',
    );
    await operatorOf(worker).rebuild(S);
    await rest(worker);
    await expectRides([1, 2]);
  });
});

describe('the cost of totals', () => {
  function counted() {
    const calls = { reads: 0, totals: 0, saves: 0 };
    const views: Views = replacing(rig.views, {
      registers: (...asked) => (calls.reads++, rig.views.registers(...asked)),
      saveMark: (...save) => (calls.saves++, rig.views.saveMark(...save)),
      apply(stream, epoch, changes) {
        calls.totals += changes.filter(({ kind }) => kind === KIND).length;
        return rig.views.apply(stream, epoch, changes);
      },
    });
    return { calls, views };
  }

  it('TOT-3: an event costs one write of one register and no read, however many its group has', async () => {
    const { calls, views } = counted();
    const worker = workerWith({ views });
    for (const nth of range(1, 40)) await ride(rig, S, nth).then(() => rest(worker));
    expect(calls).toEqual({ reads: 1, totals: 40, saves: 41 });
    expect((await rig.views.document(S, KIND, 'Bo'))?.fields.get('body')?.members.size).toBe(1);
  });

  it.each([
    [undefined, 100],
    [3000, 400],
  ])(
    'TOT-3: a backlog writes a group once for many events, as far as the memory of %s bytes goes',
    async (groupBytesMax, writesMax) => {
      const customerOf = (nth: number) => `c${nth % 20}`;
      await rig.append(S, ...range(1, 400).map((nth) => aRide(nth, customerOf(nth))));
      await rig.announce(S);
      const { calls, views } = counted();
      await rest(workerWith({ views, pageOpsMax: 10, ...(groupBytesMax && { groupBytesMax }) }));
      expect(await rig.foldedThrough(S)).toBe(400n);
      await assertTotalsAreTrue(customerOf, 400);
      expect(calls.totals).toBeLessThanOrEqual(writesMax);
      expect([calls.reads > 2, rig.counted.folded]).toEqual([groupBytesMax !== undefined, 400]);
    },
  );

  it('TOT-2: has the events of a step whose write of a remembered group failed', async () => {
    let failures = 0;
    const views = replacing(rig.views, {
      apply: (stream, epoch, changes) =>
        changes.some(({ kind }) => kind === KIND) && failures-- > 0
          ? Promise.reject(new Fault('deadline', 'too slow'))
          : rig.views.apply(stream, epoch, changes),
    });
    const worker = workerWith({ views });
    await ride(rig, S, 1).then(() => rest(worker));
    failures = 1;
    await ride(rig, S, 2).then(() => rest(worker));
    await expectRides([1, 2]);
  });

  it('TOT-2: a backlog is folded although no long run of pages ever succeeds', async () => {
    const customerOf = (nth: number) => `c${nth % 50}`;
    await rig.append(S, ...range(1, 100).map((nth) => aRide(nth, customerOf(nth))));
    await rig.announce(S);
    let calls = 0;
    const views = replacing(rig.views, {
      apply: (...given) =>
        ++calls % 7 === 0 ? Promise.reject(new Fault('unavailable', 'throttled')) : rig.views.apply(...given),
    });
    await rest(workerWith({ views }));
    await assertTotalsAreTrue(customerOf, 100);
    expect(await rig.foldedThrough(S)).toBe(100n);
  });

  it('a table without totals keeps the mark and the calls of a stream without a table', async () => {
    await ride(rig, S, ...range(1, 4));
    const { calls, views } = counted();
    await rest(workerWith({ views, tables: new MemoryTables().set(S, 3) }));
    expect(calls).toEqual({ reads: 0, totals: 0, saves: 3 });
    expect(await rig.views.mark(S)).toEqual({
      epoch: 1,
      version: 3,
      notes: { ...NO_NOTES, domains: ['event'] },
      watermark: expect.anything(),
      revisions: { reducers: new Map([['event', 0]]), totals: null },
    });
  });
});

describe('ops that take effect below the watermark', () => {
  const GRACE_MS = 1000;

  async function skipThird(views: Views) {
    rig.opStore.holdsHoles = true;
    plant(1, 2, 4);
    await rig.announce(S);
    const worker = workerWith({ views, legacyGraceMs: GRACE_MS });
    await worker.tick();
    rig.time.advance(GRACE_MS);
    await worker.tick();
    return worker;
  }

  it('TOT-1: an event whose document is parked counts at once, and not again when it is retried', async () => {
    let isFull = true;
    const views = replacing(rig.views, {
      apply: (...given) =>
        isFull && given[2].some(({ id }) => id === 'ride-2')
          ? Promise.reject(new Fault('too_large', 'full'))
          : rig.views.apply(...given),
    });
    const worker = workerWith({ views });
    await ride(rig, S, 1, 2, 3).then(() => rest(worker));
    expect(rig.counted.parked).toBe(1);
    await expectRides([1, 2, 3]);
    isFull = false;
    expect(await operatorOf(worker).retry(S, 2n)).toEqual({ kind: 'folded' });
    await ride(rig, S, 4).then(() => rest(worker));
    await expectRides([1, 2, 3, 4]);
    expect(rig.epochs).toEqual([]);
  });

  it('TOT-1: the retry of an op that could not be read rebuilds the totals', async () => {
    await rig.append(S, aRide(1), { ...aRide(2), extra: '{"cut' });
    const worker = workerWith();
    await ride(rig, S, 3).then(() => rest(worker));
    await expectRides([1, 3]);
    expect(await worker.notices.warningOf(await TableMarks.read(rig.views, [S]), KIND, [], true)).toMatch(
      /^the op with seq 2 cannot be read/,
    );
    Object.assign(rig.opLog.streams.get(S)!.ops[1]!.op, { extra: '{}' });
    await operatorOf(worker).retry(S, 2n);
    await rest(worker);
    await expectRides([1, 2, 3]);
  });

  it('TOT-1: a late op in a skipped range rebuilds the totals', async () => {
    const worker = await skipThird(rig.views);
    expect(await rig.views.mark(S)).toMatchObject({
      watermark: { foldedThrough: 4n, skipped: [{ from: 3n, to: 3n }] },
    });
    await expectRides([1, 2, 4]);
    plant(3);
    rig.changes.announce(S, 3n);
    await rest(worker);
    await expectRides([1, 2, 3, 4]);
    expect((await rig.views.mark(S))?.notes).toEqual({ ...NO_NOTES, domains: ['event'] });
  });

  it('TOT-2: so does one that totals had passed when their worker died, before the watermark told of the skip', async () => {
    const dying = replacing(rig.views, {
      saveMark: (...save) =>
        save[2].skipped.length > 0 ? Promise.reject(new Fault('unavailable', 'killed')) : rig.views.saveMark(...save),
    });
    await skipThird(dying);
    expect(await rig.foldedThrough(S)).toBe(2n);
    await expectRides([1, 2, 4]);
    plant(3);
    await rig.announce(S);
    await rest(workerWith());
    await expectRides([1, 2, 3, 4]);
  });
});

describe('only counting writes a total', () => {
  const forged = { targetKind: KIND, targetId: 'Bo', field: 'body', value: '{"count":0}', lamport: 99n };

  it('TOT-4: ops of clients that set or delete one are not folded, and are counted as such', async () => {
    const ops = [
      anOp({ ...forged, opId: 'set', domain: 'notes', opType: 'set' }),
      anOp({ ...forged, opId: 'delete', domain: 'notes', opType: 'delete' }),
      anEvent('Bo', 99, forged),
    ];
    await rig.append(S, aRide(1), ...ops);
    await ride(rig, S, 2).then(() => rest(workerWith({ reducers: withBuiltIn([]) })));
    await expectRides([1, 2]);
    expect((await rig.views.mark(S))?.notes?.notFolded).toEqual(
      new Map([
        ['notes', 2],
        ['event', 1],
      ]),
    );
  });

  it('TOT-4: a reducer that deletes one keeps its other changes, and parks nothing', async () => {
    const meddling: Reducer = {
      ...eventReducer,
      reduce(sequenced) {
        const reduced = eventReducer.reduce(sequenced);
        if (reduced.kind !== 'folded') return reduced;
        const own = reduced.changes[0]!;
        return { kind: 'folded', changes: [own, { ...own, ...DELETION, kind: KIND, id: 'Bo' }] };
      },
    };
    await rig.append(S, { ...aRide(1), lamport: 50n });
    await ride(rig, S, 2).then(() => rest(workerWith({ reducers: [meddling] })));
    await expectRides([1, 2]);
    expect([(await rig.bodies(S)).size, rig.counted]).toMatchObject([2, { parked: 0, not_folded: 2 }]);
  });
});

test('LIF-18: a subscriber of a total gets the groups that changed, also from a worker without tables', async () => {
  const worker = workerWith();
  const subscriptions = subscriptionsOf({ views: rig.views, opStore: rig.opStore, reducers: [eventReducer] });
  await rig.append(S, aRide(1, 'Al'));
  await ride(rig, S, 2).then(() => rest(worker));
  const subscriber = new Subscriber({ stream: S, kind: KIND, prefix: '' });
  await subscriber.read(subscriptions);
  subscriber.documents.clear();
  await ride(rig, S, 3, 4).then(() => rest(worker));
  await subscriber.read(subscriptions);
  expect([...subscriber.documents]).toEqual([['Bo', { body: JSON.parse(bodyOfRides([2, 3, 4])) }]]);
  expect([subscriber.through, subscriber.resets]).toEqual([4n, 1]);
});

describe('verify', () => {
  const optionsOf = () => ({ opStore: rig.opStore, views: rig.views, reducers: [eventReducer], clock: rig.time });
  const wrong = () => wrongDocuments({ ...optionsOf(), scratch: new MemoryViews(), folded: async () => {} }, S);

  it('LIF-17: accepts a total whose unfiltered events were not counted, as by 0.12.0', async () => {
    const filtered = new MemoryTables().set(S, 1, { ...PER_CUSTOMER, where: '{"paid":true}' });
    const findGaps = jest.spyOn(Total.prototype, 'findGaps').mockReturnValue();
    await ride(rig, S, 1, 2).then(() => rest(workerWith({ tables: filtered })));
    findGaps.mockRestore();
    expect(await wrong()).toEqual([]);
  });

  it('LIF-17: accepts totals that are ahead of the watermark', async () => {
    await ride(rig, S, 1, 2).then(() => rest(workerWith()));
    const dying = replacing(rig.views, { saveMark: () => Promise.reject(new Fault('unavailable', 'killed')) });
    await ride(rig, S, 3).then(() => workerWith({ views: dying }).tick());
    await expectRides([1, 2, 3]);
    expect(await wrong()).toEqual([]);
  });

  it('LIF-17: compares a total that is ahead of the watermark with the log up to its own last op', async () => {
    await ride(rig, S, 1, 2).then(() => rest(workerWith()));
    const dying = replacing(rig.views, { saveMark: () => Promise.reject(new Fault('unavailable', 'killed')) });
    await ride(rig, S, 3, 4).then(() => workerWith({ views: dying }).tick());
    await ride(rig, S, 5);
    expect(await wrong()).toEqual([]);
    const rows = rig.viewsStore.rows.get(JSON.stringify([S, 1, KIND]))!;
    const { members } = rows.get('Bo')!.get('body')!;
    members.set('', { ...members.get('')!, value: bodyOfRides([2, 3, 4]) });
    expect(await wrong()).toMatchObject([{ name: '["per_customer","Bo"]' }]);
  });

  it.each(['short', 'missing'])('LIF-17: finds a %s total whose next op is not folded yet', async (damage) => {
    await ride(rig, S, 1, 2).then(() => rest(workerWith()));
    const rows = rig.viewsStore.rows.get(JSON.stringify([S, 1, KIND]))!;
    const { members } = rows.get('Bo')!.get('body')!;
    if (damage === 'missing') rows.delete('Bo');
    else members.set('', { ...members.get('')!, value: bodyOfRides([1]) });
    await ride(rig, S, 3);
    expect(await wrong()).toMatchObject([{ name: '["per_customer","Bo"]' }]);
  });

  it('LIF-17: finds a wrong total and repairs it, without the file of the table', async () => {
    await ride(rig, S, 1, 2, 3).then(() => rest(workerWith()));
    const { members } = rig.viewsStore.rows
      .get(JSON.stringify([S, 1, KIND]))!
      .get('Bo')!
      .get('body')!;
    members.set('', { ...members.get('')!, value: bodyOfRides([1, 3]) });
    expect(await wrong()).toMatchObject([{ name: '["per_customer","Bo"]', kind: 'disputed' }]);
    await repairView(optionsOf(), S);
    await expectRides([1, 2, 3]);
  });
});
