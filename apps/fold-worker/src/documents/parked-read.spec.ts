import { type Reducer, eventReducer } from '@tidemark/fold';
import { anEvent } from '@tidemark/fold/testing';
import { STREAM, startFold } from '../testing/fold.ts';

/** Writes a rider for each event, and throws at the event `bad`. */
const riders: Reducer = {
  domain: 'event',
  revision: 1,
  isCode: true,
  reduce({ seq, op }) {
    if (op.targetId === 'bad') throw new TypeError('no station');
    return eventReducer.reduce({ seq, op: { ...op, targetKind: 'rider' } });
  },
};

let fold: Awaited<ReturnType<typeof startFold>>;
beforeEach(async () => {
  fold = await startFold([riders]);
  await fold.append('a', 'bad', 'c');
  while ((await fold.views.mark(STREAM))?.watermark.foldedThrough !== 3n) await fold.worker.tick();
});
afterEach(() => fold.close());

async function read(route: string): Promise<unknown> {
  const response = await fetch(`${fold.url}/v1/streams/${STREAM}/${route}`);
  return { status: response.status, ...((await response.json()) as object) };
}

const REFUSED = { status: 409, error: expect.stringMatching(/seq 2.* parked.*the reducer threw TypeError/) };

test('PRJ-3: a read that waits for a parked op is refused, even with failed=skip', async () => {
  expect(await read('documents/rider?min_op=bad-1')).toMatchObject(REFUSED);
  expect(await read('documents/rider?min_op=bad-1&failed=skip')).toMatchObject(REFUSED);
  expect(await read('documents/rider?min_op=c-2')).toMatchObject({ status: 200 });
});

test('PRJ-3: a read up to a seq is refused for a parked op of the same writer, until that is dropped', async () => {
  const routes = ['documents/rider?min_seq=2', 'documents/rider/a?min_seq=3', 'parts/rider/a?min_seq=3'];
  for (const route of routes) expect(await read(route)).toMatchObject(REFUSED);
  for (const route of ['documents/rider?min_seq=1', 'documents/events?min_seq=3', 'watermark?min_seq=3'])
    expect(await read(route)).toMatchObject({ status: 200 });
  const failed = [{ key: null, event: 'bad-1', seq: 2, reason: 'the reducer threw TypeError' }];
  for (const route of ['documents/rider', 'documents/rider/a'])
    expect(await read(`${route}?min_seq=3&failed=skip`)).toMatchObject({ status: 200, failed });
  await fold.operator.drop(STREAM, 2n);
  for (const route of routes) expect(await read(route)).toMatchObject({ status: 200 });
});

test('PRJ-3: a parked op refuses neither other writers, nor reads at the head, nor a far later push', async () => {
  await fold.opStore.append(STREAM, [anEvent('d', 4, { site: 77n })]);
  await fold.append(...Array.from({ length: 998 }, (_, at) => `later${at}`));
  while ((await fold.views.mark(STREAM))?.watermark.foldedThrough !== 1002n) await fold.worker.tick();
  for (const seq of ['4', 'head', '1002'])
    expect(await read(`documents/rider/a?min_seq=${seq}`)).toMatchObject({ status: 200 });
  expect(await read('documents/rider/a?min_seq=1001')).toMatchObject(REFUSED);
});
