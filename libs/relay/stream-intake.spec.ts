import { LruMap } from '@tidemark/kernel';
import { ManualTime, SeededRandom } from '@tidemark/kernel/testing';
import { MemoryOpStore, anOp } from '@tidemark/op-store/testing';
import { encodeEvent } from '@tidemark/wire';
import { type StreamLamports, StreamIntake } from './stream-intake.ts';

test('LIF-16: events that arrive after a restore win over all from before it, which keep their lamports', async () => {
  const opStore = Object.assign(new MemoryOpStore(), { base: () => 5000n });
  const options = {
    opStore,
    sleeper: new ManualTime(),
    random: new SeededRandom(1),
    log: { warn() {} },
    metrics: { appended() {}, repeated() {}, parked() {} },
  };
  const intake = new StreamIntake('0.t', { deadLetter: jest.fn(), nak: jest.fn() }, options);
  const receivedAt = (ms: number) => ({
    queue: 'q',
    seq: BigInt(ms),
    topic: { queueName: '0', table: 't' },
    idempotencyKey: null,
    attempt: 1,
    body: encodeEvent({
      table: 't',
      receivedTimestamp: new Date(ms).toISOString(),
      id: null,
      entity: null,
      data: '{}',
    }),
  });
  for (const batch of [[3], [4, 6], [7]])
    await intake.store(batch.map(receivedAt), async () => true, new AbortController().signal);
  expect((await opStore.read('0.t', 0n, 9)).ops.map(({ op }) => op.lamport)).toEqual([3n, 4n, 6001n, 6002n]);
});

describe('RLY-20: an event after the pushes of a client', () => {
  const RECEIVED_US = 9_000_000n;

  /** One term of a relay, which keeps `streamEnds` for its next one. */
  function open(opStore = new MemoryOpStore(), streamEnds = new LruMap<string, StreamLamports>(1)) {
    const metrics = { appended() {}, repeated() {}, parked() {} };
    const options = { opStore, metrics, sleeper: new ManualTime(), random: new SeededRandom(1), log: { warn() {} } };
    const intake = new StreamIntake('0.t', { deadLetter: jest.fn(), nak: jest.fn() }, { ...options, streamEnds });
    const receivedTimestamp = new Date(Number(RECEIVED_US / 1000n)).toISOString();
    const body = encodeEvent({ table: 't', receivedTimestamp, id: null, entity: null, data: '{}' });
    return {
      opStore,
      nextTerm: () => open(opStore, streamEnds),
      /** Stores the event with this number of the queue, and returns its lamport. */
      async event(seq: bigint): Promise<bigint | undefined> {
        const topic = { queueName: '0', table: 't' };
        const delivery = { queue: 'q', seq, topic, idempotencyKey: null, attempt: 1, body };
        await intake.store([delivery], async () => true, new AbortController().signal);
        return (await opStore.read('0.t', (await opStore.head('0.t')) - 1n, 1)).ops[0]?.op.lamport;
      },
      async push(...lamports: bigint[]): Promise<void> {
        const ops = lamports.map((lamport, at) => anOp({ opId: `${lamports[0]}-${at}`, site: 7n, lamport }));
        await opStore.append('0.t', ops);
      },
    };
  }

  test('BRK-9: wins over earlier events when the queue has gone back to lower numbers', async () => {
    const { event } = open();
    expect([await event(100n), await event(90n), await event(91n)]).toEqual([100n, 101n, 102n]);
  });

  test('wins over them, each time, and keeps its number while it is ahead', async () => {
    const { event, push } = open();
    expect(await event(100n)).toBe(100n);
    await push(5n);
    expect(await event(101n)).toBe(101n);
    await push(120n, 102n);
    expect([await event(102n), await event(103n)]).toEqual([121n, 122n]);
    await push(140n);
    expect([await event(104n), await event(200n)]).toEqual([141n, 200n]);
  });

  test('wins over them in the next term of the lease', async () => {
    const { event, push, opStore } = open();
    await event(100n);
    await push(120n);
    expect(await open(opStore).event(101n)).toBe(121n);
  });

  test('wins over the events of another relay, also if a term that had lost its lease has seen them', async () => {
    const { event, push, opStore, nextTerm } = open();
    await push(120n);
    await event(100n);
    const other = open(opStore);
    expect([await other.event(101n), await other.event(102n)]).toEqual([122n, 123n]);
    // The first relay wakes from a pause, and repeats an event that it still held.
    await event(101n);
    expect(await nextTerm().event(103n)).toBe(124n);
  });

  test('wins over the last event in a next term whose queue goes on with lower numbers', async () => {
    const { event, nextTerm } = open();
    await event(100n);
    expect(await nextTerm().event(7n)).toBe(101n);
  });

  test('wins over a push that came between the look at the log and the append of an earlier event', async () => {
    const { event, push, opStore } = open();
    await event(100n);
    jest.spyOn(opStore, 'head').mockImplementationOnce(() => push(120n).then(() => 1n));
    expect([await event(101n), await event(102n)]).toEqual([101n, 121n]);
  });

  test('gets the microsecond of its arrival if they are too many to read', async () => {
    const { event, push } = open();
    await event(100n);
    await push(120n, ...Array<bigint>(1000).fill(1n));
    expect(await event(101n)).toBe(RECEIVED_US + 1n);
  });

  test('reads no ops while nobody else appends', async () => {
    const { event, opStore } = open();
    await event(100n);
    const readAhead = jest.spyOn(opStore, 'readAhead');
    await event(101n);
    expect(readAhead).not.toHaveBeenCalled();
  });
});
