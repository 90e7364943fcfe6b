import { setImmediate } from 'node:timers/promises';
import type { Fault } from '@tidemark/kernel';
import { ManualTime } from '@tidemark/kernel/testing';
import { QueryAdmission } from './admission.ts';

let time: ManualTime;
let admission: QueryAdmission;
beforeEach(() => {
  time = new ManualTime();
  admission = new QueryAdmission({ clock: time, sleeper: time });
});

/** Starts a query that scans until `end` is called. Only `billing` may read everything. */
function start(name: string, bytes = 0) {
  const ended = Promise.withResolvers<void>();
  const gone = new AbortController();
  const query = { state: 'waiting', end: ended.resolve, fail: ended.reject, leave: () => gone.abort() };
  const scan = async (pause: (bytes: number) => Promise<void>) => {
    await pause(bytes);
    query.state = 'scanning';
    await ended.promise;
    await pause(bytes);
    query.state = 'done';
  };
  admission
    .run({ name, isCustomer: name !== 'billing' }, gone.signal, (turn) => turn(scan))
    .catch((fault: Fault) => {
      query.state = fault.code;
    });
  return query;
}

async function statesOf(...queries: { state: string }[]): Promise<string[]> {
  await setImmediate();
  time.advance(100);
  await setImmediate();
  return queries.map(({ state }) => state);
}

test('QRY-3: of 1,000 queries of one customer, two scan, and other callers do not wait', async () => {
  const states = await statesOf(...Array.from({ length: 1000 }, () => start('acme')));
  expect(states).toEqual(['scanning', 'scanning', ...Array(98).fill('waiting'), ...Array(900).fill('overloaded')]);
  expect(await statesOf(start('other'), start('billing'))).toEqual(['scanning', 'scanning']);
});

test('QRY-3: all customers together leave the slots of readers free', async () => {
  const states = await statesOf(...Array.from({ length: 2001 }, (_, nth) => start(`customer-${nth}`)));
  expect(states).toEqual([...Array(4).fill('scanning'), ...Array(1996).fill('waiting'), 'overloaded']);
  expect(await statesOf(start('billing'))).toEqual(['scanning']);
});

test('QRY-3: a slot passes to the next query that is still wanted, and a wait ends after 20 seconds', async () => {
  const queries = Array.from({ length: 5 }, () => start('acme'));
  queries[2]!.leave();
  await statesOf();
  queries[0]!.fail({ code: 'unavailable' });
  expect(await statesOf(...queries)).toEqual(['unavailable', 'scanning', 'overloaded', 'scanning', 'waiting']);
  time.advance(20_000);
  expect(await statesOf(...queries)).toEqual(['unavailable', 'scanning', 'overloaded', 'scanning', 'overloaded']);
});

test('QRY-3: large queries take turns instead of failing, and small ones pass them', async () => {
  const queries = [start('acme', 150e6), start('acme', 150e6), start('globex', 150e6), start('other', 1000)];
  expect(await statesOf(...queries)).toEqual(['scanning', 'waiting', 'waiting', 'scanning']);
  time.advance(60_000);
  queries[1]!.leave();
  queries[0]!.end();
  await statesOf();
  expect(await statesOf(...queries)).toEqual(['done', 'deadline', 'scanning', 'scanning']);
});

test("QRY-3: a customer's large query gives way to a large invoice", async () => {
  const queries = [start('acme', 150e6)];
  await statesOf();
  queries.push(start('billing', 150e6), start('billing', 150e6));
  expect(await statesOf(...queries)).toEqual(['scanning', 'scanning', 'waiting']);
  queries[0]!.end();
  expect(await statesOf(queries[0]!, start('other', 1000))).toEqual(['overloaded', 'scanning']);
  for (const query of queries) query.end();
  await statesOf();
  await statesOf();
  expect(await statesOf(...queries, start('acme', 150e6))).toEqual(['overloaded', 'done', 'done', 'scanning']);
});

test.each([
  [0, 0],
  [50, 30],
])('QRY-3: beside %i other queries, a scan rests for %i ms after a page of 10 ms', async (others, restMs) => {
  await statesOf(...Array.from({ length: others }, () => start('acme')));
  const sleep = jest.spyOn(time, 'sleep');
  const scan = (pause: (bytes: number) => Promise<void>) => {
    time.advance(10);
    sleep.mockClear();
    return pause(0);
  };
  void admission.run({ name: 'other', isCustomer: true }, new AbortController().signal, (turn) => turn(scan));
  await statesOf();
  expect(sleep.mock.calls).toEqual([[restMs]]);
});
