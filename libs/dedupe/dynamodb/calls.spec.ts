import { PutItemCommand } from '@aws-sdk/client-dynamodb';
import type { DynamoClient } from '@tidemark/driver/dynamodb';
import { Fault } from '@tidemark/kernel';
import { ManualTime, SeededRandom } from '@tidemark/kernel/testing';
import { TableCalls, type TableCallsOptions, gravestOf, isRetryable, mapError, throwJoined } from './calls.ts';
import { RecordedMetrics, conditionFailed, sdkError, throttle } from '../testing/dynamodb/table.ts';

const PUT = new PutItemCommand({ TableName: 'ids', Item: {} });

const ALMOST_ONE = { bytes: (n: number) => new Uint8Array(n), fraction: () => 0.9999 };

let time: ManualTime;

let metrics: RecordedMetrics;

let waits: number[];

beforeEach(() => {
  time = new ManualTime();
  metrics = new RecordedMetrics();
  waits = [];
});

/** A table whose answers are the given ones, in order; the last one forever. */
function callsOf(answers: (() => unknown)[], more: Partial<TableCallsOptions> = {}): TableCalls {
  let asked = 0;
  const client: DynamoClient = {
    send: async () => answers[Math.min(asked++, answers.length - 1)]!() as never,
  };
  const sleep = (ms: number, signal?: AbortSignal) => {
    if (ms >= 250) return time.sleep(ms, signal);
    waits.push(ms);
    return Promise.resolve();
  };
  const parts = { client, table: 'ids', clock: time, sleeper: { sleep }, random: ALMOST_ONE, metrics };
  return new TableCalls({ ...parts, timeoutMs: 250, attemptsMax: 3, ...more });
}

const refuse = (error: Error) => () => {
  throw error;
};

const never = () => new Promise(() => {});

test.each([
  [200, 1],
  [300, 2],
  [3000, 3],
])('OPS-4: a call to a table that takes %i ms succeeds with attempt %i', async (ms, attempts) => {
  const respond = jest.fn(() => time.sleep(ms).then(() => ({})));
  const sent = callsOf([respond]).send('delete_item', PUT, 'not-done');
  for (let step = 0; step < 100; step++) {
    await new Promise(setImmediate);
    time.advance(50);
  }
  expect(await sent).toEqual({ kind: 'done', output: {} });
  expect(respond).toHaveBeenCalledTimes(attempts);
});

test('DDP-6: what passes is tried three times, and the throttle is the cause', async () => {
  const thrown = throttle();
  await expect(callsOf([refuse(thrown)]).send('put_item', PUT, 'not-done')).rejects.toMatchObject({
    code: 'unavailable',
    outcome: 'not-done',
    cause: thrown,
  });
  expect(waits).toHaveLength(2);
  const answer = await callsOf([refuse(throttle()), refuse(throttle()), () => ({})]).send('put_item', PUT, 'not-done');
  expect(answer).toEqual({ kind: 'done', output: {} });
  expect(metrics.requests).toEqual(['put_item unavailable', 'put_item ok']);
});

test.each([2, 3, 5, 10])('DDP-6: with %i attempts the waits take at most half of the deadline', async (attemptsMax) => {
  const calls = callsOf([refuse(throttle())], { attemptsMax });
  await expect(calls.send('put_item', PUT, 'not-done')).rejects.toThrow();
  expect(waits).toHaveLength(attemptsMax - 1);
  expect(waits.reduce((sum, ms) => sum + ms)).toBeLessThanOrEqual(125);
});

test('DDP-6: waits are jittered, from a ceiling of 25 ms that doubles', async () => {
  for (const seed of [1, 2, 3]) {
    const calls = callsOf([refuse(throttle())], { random: new SeededRandom(seed) });
    await expect(calls.send('put_item', PUT, 'not-done')).rejects.toThrow();
  }
  expect(new Set(waits).size).toBe(6);
  waits.forEach((ms, i) => expect(ms).toBeLessThan(i % 2 === 0 ? 25 : 50));
});

test('DDP-6: one attempt means no wait', async () => {
  const calls = callsOf([refuse(throttle())], { attemptsMax: 1 });
  await expect(calls.send('put_item', PUT, 'not-done')).rejects.toMatchObject({ code: 'unavailable' });
  expect(waits).toEqual([]);
});

test('DDP-6: each attempt has a deadline, and the fault’s cause is what the table said last', async () => {
  const silent = callsOf([never]).send('put_item', PUT, 'unknown');
  const thrown = sdkError('InternalServerError');
  const throttledThenSilent = callsOf([refuse(thrown), never]).send('put_item', PUT, 'unknown');
  const both = Promise.allSettled([silent, throttledThenSilent]);
  for (const ms of [250, 1000, 4000]) {
    await new Promise(setImmediate);
    time.advance(ms);
  }
  const reasons = (await both).map((one) => (one.status === 'rejected' ? one.reason : null));
  expect(reasons[0]).toMatchObject({ code: 'unavailable', outcome: 'unknown', cause: { name: 'DeadlinePassed' } });
  expect(reasons[1]).toMatchObject({ code: 'unavailable', cause: thrown });
});

test('DDP-6: an attempt that is answered late is followed by another', async () => {
  const sent = callsOf([never, () => ({})]).send('put_item', PUT, 'not-done');
  time.advance(250);
  expect(await sent).toEqual({ kind: 'done', output: {} });
  expect(metrics.requests).toEqual(['put_item ok']);
});

test('DDP-6: a call that has ended leaves no deadline behind', async () => {
  await callsOf([() => ({})]).send('put_item', PUT, 'not-done');
  expect(time.sleepers).toBe(0);
});

test('DDP-6: a condition that does not hold is an answer, with what stands there', async () => {
  const held = { pk: { S: 'a' } };
  const answer = await callsOf([refuse(conditionFailed(held))]).send('put_item', PUT, 'not-done');
  expect(answer).toEqual({ kind: 'condition_failed', held });
  expect(metrics.requests).toEqual(['put_item condition_failed']);
});

test('DDP-6: what does not pass is not tried again', async () => {
  const calls = callsOf([refuse(sdkError('ResourceNotFoundException'))]);
  await expect(calls.send('put_item', PUT, 'not-done')).rejects.toMatchObject({ code: 'misconfigured' });
  expect(waits).toEqual([]);
  expect(metrics.requests).toEqual(['put_item error']);
});

const named = (name: string) => sdkError(name);

const ofSocket = (code: string) => Object.assign(new Error(`connect ${code} 10.0.0.1:443`), { code });

/** What a title says of it. */
const told = (errors: readonly Error[]) => errors.map((error) => ({ what: error.message, error }));

describe('mapError', () => {
  test.each(
    told([
      named('ThrottlingException'),
      named('TransactionConflictException'),
      named('RequestTimeoutException'),
      named('InternalServerError'),
      named('DeadlinePassed'),
      Object.assign(new Error('aborted'), { name: 'AbortError' }),
      ofSocket('ECONNREFUSED'),
    ]),
  )('DDP-6: $what may pass: unavailable, and repeated at once', ({ error: thrown }) => {
    expect(mapError(thrown, 'ids', 'not-done')).toMatchObject({ code: 'unavailable', cause: thrown });
    expect(isRetryable(thrown)).toBe(true);
  });

  test.each(
    told([
      named('ResourceNotFoundException'),
      named('AccessDeniedException'),
      named('ValidationException'),
      named('ExpiredTokenException'),
      named('SomethingElse'),
    ]),
  )('DDP-6: $what does not pass: misconfigured, and not repeated', ({ error: thrown }) => {
    expect(mapError(thrown, 'ids', 'not-done')).toMatchObject({ code: 'misconfigured', cause: thrown });
    expect(isRetryable(thrown)).toBe(false);
  });

  test('DDP-6: a signature that is too old or too new is repeated: the SDK has learned the time from it', () => {
    for (const name of ['InvalidSignatureException', 'RequestTimeTooSkewed']) {
      expect(isRetryable(named(name))).toBe(true);
      expect(mapError(named(name), 'ids', 'not-done').code).toBe('misconfigured');
    }
  });

  test('SEC-1: the text names the table and the exception, and no address', () => {
    const texts = [named('ThrottlingException'), ofSocket('ECONNREFUSED')].map(
      (thrown) => mapError(thrown, 'ids', 'not-done').message,
    );
    expect(texts).toEqual([
      'the dedupe table "ids" is throttled (ThrottlingException)',
      'the dedupe table "ids" does not respond (ECONNREFUSED)',
    ]);
  });

  test('OPS-6: a fault passes through, what is nobody of DynamoDB is internal, and the outcome is the call’s', () => {
    const fault = new Fault('deadline', 'late');
    expect(mapError(fault, 'ids', 'not-done')).toBe(fault);
    expect(mapError(new TypeError('x is not a function'), 'ids', 'unknown')).toMatchObject({ code: 'internal' });
    expect(mapError(ofSocket('ECONNRESET'), 'ids', 'unknown').outcome).toBe('unknown');
  });
});

test('DDP-6: of several faults the one that does not pass speaks, and all stay reachable', () => {
  const passing = new Fault('unavailable', 'throttled');
  const lasting = new Fault('misconfigured', 'denied');
  throwJoined([]);
  expect(() => throwJoined([passing])).toThrow(passing);
  expect(gravestOf([passing, lasting])).toBe(lasting);
  const joined = { code: 'misconfigured', message: 'denied', cause: { errors: [passing, lasting] } };
  expect(thrownBy(() => throwJoined([passing, lasting]))).toMatchObject(joined);
});

function thrownBy(call: () => void): unknown {
  try {
    return call();
  } catch (thrown) {
    return thrown;
  }
}
