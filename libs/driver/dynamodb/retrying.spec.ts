import { PutItemCommand } from '@aws-sdk/client-dynamodb';
import { SeededRandom } from '@tidemark/kernel/testing';
import type { DynamoClient, SendOptions } from './client.ts';
import { mapWriteError } from './errors.ts';
import { retryingClient } from './retrying.ts';

const PUT = new PutItemCommand({ TableName: 'ops', Item: {} });
const WAITS = { sleeper: { sleep: async () => {} }, random: new SeededRandom(1) };

const error = (name: string, more: object = {}) => Object.assign(new Error(name), { name, ...more });
const throttled = (attempts = 1) => error('ThrottlingException', { $metadata: { attempts } });
const cancelled = (...codes: string[]) =>
  error('TransactionCanceledException', { CancellationReasons: codes.map((Code) => ({ Code })) });

/** Sends one call with a patience of three attempts. The client throws these errors, and then succeeds. */
async function resultOf(errors: readonly Error[], options?: SendOptions) {
  let sent = 0;
  const send = async () => (sent++ < errors.length ? Promise.reject(errors[sent - 1]) : {});
  const fault = await retryingClient({ send } as DynamoClient, WAITS, 3)
    .send(PUT, options)
    .then(
      () => null,
      (thrown: unknown) => mapWriteError(thrown, 'ops'),
    );
  return { sent, fault };
}

test.each([throttled(), cancelled('None', 'ThrottlingError'), cancelled('TransactionConflict')])(
  'OPS-6: a busy table is asked again, and in the end the write is unavailable and not done (%#)',
  async (busy) => {
    expect(await resultOf([busy, busy])).toEqual({ sent: 3, fault: null });
    expect(await resultOf([busy, busy, busy])).toMatchObject({
      sent: 3,
      fault: { code: 'unavailable', outcome: 'not-done' },
    });
  },
);

test.each([
  error('AccessDeniedException'),
  error('TimeoutError'),
  cancelled('ConditionalCheckFailed', 'ThrottlingError'),
])('$name is left to the caller', async (other) =>
  expect(await resultOf([other])).toMatchObject({ sent: 1, fault: { cause: other } }),
);

test('OPS-6: after an attempt without an answer the outcome stays unknown', async () => {
  for (const rest of [[throttled(), throttled()], [error('AccessDeniedException')]])
    expect((await resultOf([throttled(2), ...rest])).fault?.outcome).toBe('unknown');
});

test('the round of an append and an aborted call are not retried', async () => {
  for (const options of [{ mayArrive() {} }, { abortSignal: AbortSignal.abort() }])
    expect((await resultOf([throttled()], options)).sent).toBe(1);
});

test('a call waits for as long as other calls are served', async () => {
  let losses = 0;
  const send = async (command: unknown) => (command === PUT && losses++ < 50 ? Promise.reject(throttled()) : {});
  const sleep = async () => void (await client.send(new PutItemCommand(PUT.input)));
  const client: DynamoClient = retryingClient({ send } as DynamoClient, { ...WAITS, sleeper: { sleep } }, 3);
  expect(await client.send(PUT)).toEqual({});
  expect(retryingClient(client, WAITS)).toBe(client);
});
