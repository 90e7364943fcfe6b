import { Fault } from '@tidemark/kernel';
import { ManualTime } from '@tidemark/kernel/testing';
import { Layouts } from '@tidemark/op-store';
import { anOp, MemoryOpStore, someOps, writeLayout } from '@tidemark/op-store/testing';
import { layoutName, partitionNames } from '@tidemark/wire';
import { type EraseOptions, eraseStream } from './erase.ts';

const TABLE = '0.calls';
const STREAMS = [TABLE, ...partitionNames(TABLE, 2)];
/** Ingest is notified after the ops are gone. Otherwise a record that it accepts again would be erased too. */
const STEPS = [
  ...STREAMS.map((stream) => `erase ${stream}`),
  'announce 0/calls',
  ...STREAMS.map((stream) => `drop the parked batches of ${stream}`),
  `overwrite ${TABLE}`,
];

/** A split table with one op in each of its streams. `steps` gets each step when it has ended. */
async function openTable(failingStep?: string) {
  const opStore = new MemoryOpStore();
  for (const stream of STREAMS) await opStore.append(stream, someOps(1));
  await writeLayout(opStore, TABLE, 2);
  const steps: string[] = [];
  const step = async (name: string): Promise<void> => {
    await new Promise(setImmediate);
    if (name === failingStep) throw new Fault('unavailable', 'no connection');
    steps.push(name);
  };
  const erase = opStore.erase.bind(opStore);
  const options = {
    opStore: Object.assign(opStore, {
      erase: (stream: string, head?: bigint) => step(`erase ${stream}`).then(() => erase(stream, head)),
      overwriteRemoved: (stream?: string): Promise<string | null> => step(`overwrite ${stream}`).then(() => null),
    }),
    layouts: new Layouts(opStore),
    consumers: { dropErased: (stream) => step(`drop the parked batches of ${stream}`) },
    announceErasure: ({ tenant, table }) => step(`announce ${tenant}/${table}`),
    log: { warn: jest.fn() },
  } satisfies EraseOptions;
  return { options, steps };
}

test('RLY-19, PAR-8: an erasure takes its steps in order, for every partition, before it responds', async () => {
  const { options, steps } = await openTable();
  expect(await eraseStream(options, TABLE, {})).toEqual({ stream: TABLE, erased: 3n, head: 1n, partitions: 2 });
  expect(steps).toEqual(STEPS);
});

test.each(STEPS.slice(1, -1))(
  'ERA-2: an erasure that cannot %s stops, and says that it is partly done',
  async (step) => {
    const { options, steps } = await openTable(step);
    await expect(eraseStream(options, TABLE, {})).rejects.toMatchObject({
      code: 'unavailable',
      outcome: 'partly',
      message: expect.stringContaining('erase it again'),
    });
    expect(steps).toEqual(STEPS.slice(0, STEPS.indexOf(step)));
  },
);

test.each(['tableOfPart', 'streamsOf'] as const)(
  'PAR-8: nothing is erased if %s cannot read the layout',
  async (read) => {
    const { options, steps } = await openTable();
    jest.spyOn(options.layouts, read).mockRejectedValue(new Fault('unavailable', 'no connection'));
    await expect(eraseStream(options, TABLE, {})).rejects.toMatchObject({ outcome: 'not-done' });
    expect(steps).toEqual([]);
  },
);

test.each([STREAMS[1]!, layoutName(TABLE)])('PAR-8: %s is not erased without its table', async (part) => {
  const { options, steps } = await openTable();
  await expect(eraseStream(options, part, {})).rejects.toMatchObject({ code: 'conflict' });
  expect(steps).toEqual([]);
});

test('ERA-4: an erasure reports the bytes that it could not overwrite', async () => {
  const { options } = await openTable();
  options.opStore.overwriteRemoved = async () => 'a reader is open';
  expect(await eraseStream(options, TABLE, {})).toMatchObject({ not_overwritten: 'a reader is open' });
});

test('RLY-19: a relay that cannot notify ingest logs that the records are still duplicates', async () => {
  const { options } = await openTable();
  await eraseStream({ ...options, announceErasure: null }, TABLE, { caller: 'admin' });
  expect(options.log.warn).toHaveBeenLastCalledWith(
    { caller: 'admin', stream: TABLE },
    expect.stringContaining('RELAY_INTAKE=on'),
  );
});

test('ERA-2: an erasure keeps the later ops of each stream that is erased as far as its head', async () => {
  const { options } = await openTable();
  await eraseStream(options, TABLE, {});
  for (const stream of STREAMS) await options.opStore.append(stream, someOps(1));
  expect(await eraseStream(options, TABLE, {}, { heads: [1n, 2n, 1n] })).toMatchObject({ erased: 1n });
  expect(await Promise.all(STREAMS.map((stream) => options.opStore.floor(stream)))).toEqual([1n, 2n, 1n]);
});

test.each([
  ['lacks the heads of the partitions', { heads: [1n] }, 'conflict'],
  ['has lost its caller', { hasDisconnected: () => true }, 'deadline'],
])('ERA-2: an erasure that %s does nothing', async (_, order, code) => {
  const { options, steps } = await openTable();
  await expect(eraseStream(options, TABLE, {}, order)).rejects.toMatchObject({ code, outcome: 'not-done' });
  expect(steps).toEqual([]);
});

describe('the rejects of a table', () => {
  const REJECTS = '0.calls_rejected';
  const REJECT = JSON.stringify({ id: 'a'.repeat(64), error: 'no id', text: '{}', bytes: 2 });
  const RECORD = '{"event_id":"loan-1"}';
  let serial = 0;
  const append = ({ opStore }: EraseOptions, stream: string, ...values: string[]) =>
    opStore.append(
      stream,
      values.map((value) => anOp({ opId: `value-${++serial}`, value })),
    );

  test('ERA-1: are erased before it, and ingest forgets their ids', async () => {
    const { options, steps } = await openTable();
    await append(options, REJECTS, REJECT, REJECT);
    const response = await eraseStream(options, TABLE, {});
    expect(response).toMatchObject({ erased: 3n, also_erased: [{ stream: REJECTS, erased: 2n }] });
    expect(steps).toEqual([
      `erase ${REJECTS}`,
      'announce 0/calls_rejected',
      `drop the parked batches of ${REJECTS}`,
      ...STEPS,
    ]);
  });

  test('ERA-1: are erased if the table has never had an op', async () => {
    const { options } = await openTable();
    await append(options, '0.empty_rejected', REJECT);
    await eraseStream(options, '0.empty', {}, { heads: [0n] });
    expect(await options.opStore.floor('0.empty_rejected')).toBe(1n);
  });

  test.each([
    ['has only its own records', [RECORD], 0],
    ['was added after a reject', [REJECT, RECORD], 0],
    ['was removed before a reject', [RECORD, REJECT], 0],
    ['is split', [REJECT], 2],
  ])('ERA-1: are not taken for a real table of their name that %s', async (_, values, partitions) => {
    const { options, steps } = await openTable();
    await append(options, REJECTS, ...values);
    if (partitions > 0) await writeLayout(options.opStore, REJECTS, partitions);
    expect(await eraseStream(options, TABLE, {})).not.toHaveProperty('also_erased');
    expect(steps).toEqual(STEPS);
  });

  test('ERA-1: are not taken for a table of their name that an earlier release has emptied', async () => {
    const { options, steps } = await openTable();
    await append(options, REJECTS, RECORD);
    await MemoryOpStore.prototype.erase.call(options.opStore, REJECTS);
    const ends = options.opStore.ends.bind(options.opStore);
    options.opStore.ends = async (streams) => (await ends(streams)).map(({ endsViews: _, ...end }) => end);
    await eraseStream(options, TABLE, {});
    expect(steps).toEqual(STEPS);
  });

  test.each([
    ['stay if the request is late, and the table has later ops', [1n, 1n, 1n], 0n],
    ['stay if the request only probes with heads of 0', [0n, 0n, 0n], 0n],
    ['go if the request erases any partition', [1n, 1n, 2n], 1n],
  ])('ERA-2: %s', async (_, heads, floor) => {
    const { options } = await openTable();
    await eraseStream(options, TABLE, {});
    await append(options, STREAMS[2]!, RECORD);
    await append(options, REJECTS, REJECT);
    await eraseStream(options, TABLE, {}, { heads });
    expect(await options.opStore.floor(REJECTS)).toBe(floor);
  });

  test.each(['announce 0/calls_rejected', `erase ${TABLE}`])(
    'ERA-2: an erasure that cannot %s is partly done, and its retry takes every step',
    async (step) => {
      const { options } = await openTable(step);
      await append(options, REJECTS, REJECT);
      const order = { heads: [1n, 1n, 1n] };
      await expect(eraseStream(options, TABLE, {}, order)).rejects.toMatchObject({ outcome: 'partly' });
      const announceErasure = jest.fn(async () => {});
      options.opStore.erase = MemoryOpStore.prototype.erase;
      expect(await eraseStream({ ...options, announceErasure }, TABLE, {}, order)).toMatchObject({ erased: 3n });
      expect(announceErasure).toHaveBeenCalledWith({ tenant: '0', table: 'calls_rejected' });
    },
  );

  test('ERA-2: nothing is erased if they cannot be read', async () => {
    const { options, steps } = await openTable();
    await append(options, REJECTS, REJECT);
    jest.spyOn(options.opStore, 'read').mockRejectedValue(new Fault('unavailable', 'no connection'));
    await expect(eraseStream(options, TABLE, {})).rejects.toMatchObject({ outcome: 'not-done' });
    expect(steps).toEqual([]);
  });
});

test('ERA-2: a caller that disconnects while the relay waits for the queue erases nothing', async () => {
  const { options, steps } = await openTable();
  const time = new ManualTime();
  let isGone = false;
  const queued = async () => {
    isGone = true;
    return { pending: 0n, oldestMs: 0 };
  };
  const queue = { intake: { queued }, clock: time, sleeper: time };
  const erasure = eraseStream({ ...options, queue }, TABLE, {}, { hasDisconnected: () => isGone });
  await expect(erasure).rejects.toMatchObject({ code: 'deadline', outcome: 'not-done' });
  expect(steps).toEqual([]);
});
