import { Fault } from '@tidemark/kernel';
import { ManualTime, until } from '@tidemark/kernel/testing';
import { connectRelay } from '@tidemark/libs-client';
import { someOps } from '@tidemark/op-store/testing';
import type { EventIntake } from '@tidemark/relay';
import { encodeEvent } from '@tidemark/wire';
import { type SpecRelay, type SpecRelayOptions, startRelay } from '../testing/relay.ts';
import { INTAKE } from '../tokens.ts';

const STREAM = '0.visits';

let relay: SpecRelay;
afterEach(() => relay.close());

/** The table has two ops, and an event in the queue that nothing drains yet. */
async function startWithQueuedEvent(options: SpecRelayOptions = {}) {
  relay = await startRelay(options);
  await relay.opStore.append(STREAM, someOps(2));
  await relay.broker.openQueue('0', 1n << 20n);
  const event = { table: 'visits', receivedTimestamp: '2026-03-05T10:00:00.000Z', id: 'e', entity: null, data: '{}' };
  await relay.broker.publish({ queueName: '0', table: 'visits' }, encodeEvent(event));
  const intake = relay.app.get<EventIntake>(INTAKE);
  return { intake, queued: jest.spyOn(intake, 'queued') };
}

async function erase(path = STREAM) {
  const response = await fetch(`${relay.url}/v1/streams/${path}`, { method: 'DELETE' });
  return {
    status: response.status,
    outcome: response.headers.get('tidemark-outcome'),
    ...((await response.json()) as object),
  };
}

test.each([
  ['a DELETE without head', () => erase(), 3],
  ['the client', () => connectRelay({ url: relay.url }).erase(STREAM), 3n],
])('ERA-7: %s erases an event that was still queued', async (_, order, erased) => {
  const { intake, queued } = await startWithQueuedEvent();
  let hasEnded = false;
  const erasure = order().finally(() => (hasEnded = true));
  await until(() => hasEnded || queued.mock.calls.length > 1);
  const running = intake.run(relay.stop.signal);
  const result = await erasure;
  relay.stop.abort();
  await running;
  expect(result).toMatchObject({ erased, head: erased });
});

test('ERA-7: a DELETE erases nothing if the queue takes over 10 seconds, unless it has a head', async () => {
  const time = new ManualTime();
  const { queued } = await startWithQueuedEvent({ time });
  let hasEnded = false;
  const erasure = erase().finally(() => (hasEnded = true));
  await until(() => hasEnded || queued.mock.calls.length > 0);
  time.advance(9900);
  await until(() => hasEnded || queued.mock.calls.length > 1);
  expect(hasEnded).toBe(false);
  time.advance(100);
  const error = expect.stringMatching(/^not erased: .* still queued after 10 s; .*\?head=$/);
  expect(await erasure).toEqual({ status: 503, outcome: 'not-done', error });
  expect(await erase(`${STREAM}?head=2`)).toMatchObject({ status: 200, erased: 2 });
});

test('ERA-7: a DELETE erases nothing if the queue cannot be read, and names no address', async () => {
  const { queued } = await startWithQueuedEvent();
  queued.mockRejectedValue(new Fault('unavailable', 'no connection to broker.internal'));
  const error = expect.stringMatching(/^not erased: the queue of tenant 0 cannot be read; try .*\?head=$/);
  expect(await erase()).toEqual({ status: 503, outcome: 'not-done', error });
  expect(await relay.opStore.floor(STREAM)).toBe(0n);
});

test.each(['notes', 'other.visits'])('the erasure of %s does not wait for the queue of tenant 0', async (stream) => {
  await startWithQueuedEvent({ time: new ManualTime() });
  expect(await erase(stream)).toMatchObject({ status: 200 });
});
