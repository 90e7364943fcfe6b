import { SeededRandom } from '@tidemark/kernel/testing';
import type { DynamoClient } from './client.ts';
import { PROBE_ATTEMPTS_MAX, denial, retryThrottled, shapeOf, tableShape } from './probe.ts';
import { tableDefinition } from './tables.ts';

const WANTED = tableDefinition('ops', [
  ['stream_id', 'S'],
  ['seq', 'N'],
]);

const named = (name: string, message = 'said') => Object.assign(new Error(message), { name });

/** A client of a table that is like this, or throws. */
function described(answer: object | Error): DynamoClient {
  const send = async () => {
    if (answer instanceof Error) throw answer;
    return { Table: answer };
  };
  return { send: send as DynamoClient['send'] };
}

describe('a look at a table', () => {
  it('OPS-2: finds it fit when it is active and of the key that is wanted', async () => {
    for (const TableStatus of ['ACTIVE', 'UPDATING']) {
      const table = { ...WANTED, TableStatus };
      expect(await shapeOf(described(table), WANTED)).toEqual({ kind: 'fit', table });
    }
    await expect(shapeOf(described({ ...WANTED, TableStatus: 'CREATING' }), WANTED)).rejects.toMatchObject({
      code: 'unavailable',
      message: 'the table "ops" is not active yet (CREATING)',
    });
  });

  it('OPS-2: finds it unfit when it is not there, or of another key, and says so', async () => {
    expect(await shapeOf(described(named('ResourceNotFoundException')), WANTED)).toEqual({
      kind: 'unfit',
      problem: 'there is no table "ops" (create it, or check the region)',
      isAbsent: true,
    });
    const texts = tableDefinition('ops', [
      ['stream_id', 'S'],
      ['seq', 'S'],
    ]);
    expect(await shapeOf(described({ ...texts, TableStatus: 'ACTIVE' }), WANTED)).toEqual({
      kind: 'unfit',
      problem: 'the table "ops" has the key (stream_id S, seq S), and needs (stream_id S, seq N)',
    });
    const alone = tableDefinition('ops', [['stream_id', 'S']]);
    expect(await shapeOf(described({ ...alone, TableStatus: 'ACTIVE' }), WANTED)).toMatchObject({
      problem: expect.stringContaining('has the key (stream_id S),'),
    });
  });

  it('OPS-2: names the action that may not be done, as DynamoDB names it', async () => {
    const said = named('AccessDeniedException', 'not authorized to perform: dynamodb:Describe on resource: ops');
    expect(await shapeOf(described(said), WANTED)).toEqual({
      kind: 'unknown',
      problem: 'dynamodb:Describe is not allowed on the table "ops"',
    });
    expect(await shapeOf(described(named('AccessDeniedException')), WANTED)).toMatchObject({
      problem: 'dynamodb:DescribeTable is not allowed on the table "ops" (said)',
    });
    const policy =
      'not authorized to perform: dynamodb:Query on resource: ops with an explicit deny in a service control policy';
    expect(denial(named('AccessDeniedException', policy), 'dynamodb:Query', 'the table "ops"')).toBe(
      'dynamodb:Query is not allowed on the table "ops" with an explicit deny in a service control policy',
    );
  });

  it('OPS-2: a KMS key that may not be used is told as such, and not as rights that are granted', async () => {
    const words = 'KMS key access denied error: The ciphertext refers to a customer master key that does not exist';
    expect(denial(named('AccessDeniedException', words), 'dynamodb:Query', 'the table "ops"')).toBe(
      `the KMS key of the table "ops" may not be used (${words})`,
    );
    expect(await shapeOf(described({ ...WANTED, TableStatus: 'ARCHIVED' }), WANTED)).toEqual({
      kind: 'unfit',
      problem: 'the table "ops" is ARCHIVED: DynamoDB cannot use its KMS key',
    });
  });

  it('OPS-2: a table that is not found is looked for once more: it may have been made a moment ago', async () => {
    const answers = [named('ResourceNotFoundException'), { Table: { ...WANTED, TableStatus: 'ACTIVE' } }];
    const send = async () => {
      const answer = answers.shift();
      if (answer instanceof Error) throw answer;
      return answer;
    };
    const waits: number[] = [];
    const sleeper = { sleep: async (ms: number) => void waits.push(ms) };
    const parts = { client: { send: send as DynamoClient['send'] }, sleeper, random: new SeededRandom(1) };
    expect(await tableShape(parts, WANTED)).toMatchObject({ kind: 'fit' });
    expect(waits).toEqual([2000]);
  });

  it('OPS-2: credentials that an agent brings late are waited for, and named when they do not come', async () => {
    let looks = 0;
    const parts = { sleeper: { sleep: async () => {} }, random: new SeededRandom(1), credentialsSource: 'AWS_X' };
    const late = (until: number) => async () => {
      if ((looks += 1) < until) throw named('CredentialsProviderError');
      return 'seen';
    };
    expect(await retryThrottled(parts, '"ops"', late(10))).toBe('seen');
    await expect(retryThrottled(parts, '"ops"', late(Infinity))).rejects.toMatchObject({
      code: 'misconfigured',
      message: 'no AWS credentials: the source that AWS_X names does not provide any (said)',
    });
  });

  it('OPS-2: is repeated while it is throttled, after longer and longer waits, and ends as unavailable', async () => {
    const waits: number[] = [];
    const parts = { sleeper: { sleep: async (ms: number) => void waits.push(ms) }, random: new SeededRandom(1) };
    let throttles = 2;
    const look = async (): Promise<string> => {
      if (throttles-- > 0) throw named('ThrottlingException');
      return 'seen';
    };
    expect(await retryThrottled(parts, '"ops"', look)).toBe('seen');
    expect(waits).toHaveLength(2);
    throttles = Infinity;
    await expect(retryThrottled(parts, '"ops"', look)).rejects.toMatchObject({
      code: 'unavailable',
      message: '"ops" is throttled (ThrottlingException: said)',
    });
    expect(waits).toHaveLength(2 + PROBE_ATTEMPTS_MAX - 1);
  });

  it('OPS-2: is not repeated when it is refused; without credentials it says which ones would do', async () => {
    const parts = { sleeper: { sleep: () => Promise.reject(new Error('slept')) }, random: new SeededRandom(1) };
    const refused = (name: string) => retryThrottled(parts, '"ops"', () => Promise.reject(named(name)));
    await expect(refused('ResourceNotFoundException')).rejects.toMatchObject({ code: 'misconfigured' });
    await expect(refused('CredentialsProviderError')).rejects.toMatchObject({
      code: 'misconfigured',
      message: expect.stringMatching(/^no AWS credentials were found: set AWS_ACCESS_KEY_ID .* \(said\)$/),
    });
  });
});
