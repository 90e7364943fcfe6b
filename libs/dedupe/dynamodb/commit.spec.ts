import type { Claim, ClaimedKey } from '../index.ts';
import {
  RecordedMetrics,
  ScriptedTable,
  keyOf,
  sdkError,
  throttle,
  conditionFailed,
  keyNameOf,
} from '../testing/dynamodb/table.ts';

const claimOf = (id: string): Claim => ({ status: 'claimed', key: keyOf(id), token: 'aabb' });

const claims = (count: number): Claim[] => Array.from({ length: count }, (_, i) => claimOf(`${i}`));

interface Batch {
  readonly RequestItems: {
    readonly ids: { readonly PutRequest: { readonly Item: { readonly pk: { readonly S: string } } } }[];
  };
}

const requestsOf = (input: Batch) => input.RequestItems.ids;

const keysIn = (input: Batch) => requestsOf(input).map(({ PutRequest }) => PutRequest.Item.pk.S);

describe('a commit', () => {
  test('DDP-1: of 60 claims and a repeat is 3 batches, what each hands back is sent once more, and every key is written once', async () => {
    const asked = new Map<string, number>();
    const metrics = new RecordedMetrics();
    const table = new ScriptedTable(({ input }) => {
      for (const key of keysIn(input)) asked.set(key, (asked.get(key) ?? 0) + 1);
      const isFirst = keysIn(input).some((key) => asked.get(key) === 1);
      return isFirst ? { UnprocessedItems: { ids: requestsOf(input).slice(0, 2) } } : {};
    });
    const store = await table.open({ metrics });
    await store.commit([...claims(60), claimOf('7')], 0);
    expect(table.sent.map(({ input }) => keysIn(input).length).sort((a, b) => b - a)).toEqual([25, 25, 10, 2, 2, 2]);
    expect(asked.size).toBe(60);
    expect(metrics.unprocessedItems).toBe(6);
  });

  test('DDP-6: gives up after 8 rounds, unavailable and with an unknown outcome', async () => {
    const table = new ScriptedTable(({ input }) => ({ UnprocessedItems: input.RequestItems }));
    const store = await table.open();
    await expect(store.commit(claims(3), 0)).rejects.toMatchObject({
      code: 'unavailable',
      outcome: 'unknown',
      message: 'the dedupe table "ids" did not write 3 ids of a commit in 8 attempts',
    });
    expect(table.sent).toHaveLength(8);
  });

  test('DDP-6: gives up on a silent table within 13 seconds', async () => {
    const table = new ScriptedTable(() => new Promise(() => {}));
    const store = await table.open();
    const fault = store.commit(claims(1), 0).catch((thrown: unknown) => thrown);
    for (let ms = 0; ms < 13_000; ms += 50) {
      await new Promise(setImmediate);
      table.time.advance(50);
    }
    expect(await fault).toMatchObject({ code: 'unavailable', outcome: 'unknown' });
    expect(table.sent).toHaveLength(6);
  });

  test('DDP-6: waits between its rounds with full jitter, 25 ms doubling to 200', async () => {
    const waits: number[] = [];
    const table = new ScriptedTable(({ input }) => ({ UnprocessedItems: input.RequestItems }));
    const sleep = (ms: number, signal?: AbortSignal) => {
      if (ms >= 250) return table.time.sleep(ms, signal);
      waits.push(Math.round(ms));
      return Promise.resolve();
    };
    const store = await table.open({
      sleeper: { sleep },
      random: { bytes: (n) => new Uint8Array(n), fraction: () => 0.9999 },
    });
    await expect(store.commit(claims(1), 0)).rejects.toThrow();
    expect(waits).toEqual([25, 50, 100, 200, 200, 200, 200]);
  });

  test('DDP-6: repeats a batch whole that was throttled, or got no answer', async () => {
    const thrown = [throttle(), sdkError('TimeoutError', { $metadata: {} })];
    const table = new ScriptedTable(() => {
      const error = thrown.shift();
      if (error) throw error;
    });
    const store = await table.open({ attemptsMax: 1 });
    await store.commit(claims(3), 0);
    expect(table.sent.map(({ input }) => keysIn(input).length)).toEqual([3, 3, 3]);
  });

  test('DDP-6: ends at once where the table is missing, and the other batches are written all the same', async () => {
    const table = new ScriptedTable(({ input }) => {
      if (keysIn(input).includes('acme/clicks/0')) throw sdkError('ResourceNotFoundException');
    });
    const store = await table.open();
    await expect(store.commit(claims(60), 0)).rejects.toMatchObject({
      code: 'misconfigured',
      outcome: 'unknown',
      cause: { name: 'ResourceNotFoundException' },
    });
    expect(table.sent.map(({ input }) => keysIn(input).length)).toEqual([25, 25, 10]);
  });

  test('DDP-1: a repeat of an attempt writes the same items, so that one that arrives late changes nothing', async () => {
    let first = true;
    const table = new ScriptedTable(() => {
      if (!first) return;
      first = false;
      table.time.advance(7000);
      throw throttle();
    });
    const store = await table.open();
    await store.commit(claims(1), 60_000);
    expect(table.sent).toHaveLength(2);
    expect(table.sent[0]!.input).toEqual(table.sent[1]!.input);
  });
});

const held: Claim[] = ['a', 'b', 'c'].map((id) => ({ status: 'claimed', key: keyOf(id), token: 'aabb' }));

describe('a release', () => {
  test('DDP-4: is a delete under the condition that token and state are as they were', async () => {
    const table = new ScriptedTable();
    await (await table.open()).release([...held.slice(0, 1), { status: 'duplicate', key: keyOf('b') }]);
    expect(table.sent).toEqual([
      {
        name: 'DeleteItem',
        input: {
          TableName: 'ids',
          Key: { pk: { S: 'acme/clicks/a' } },
          ConditionExpression: 'tk = :tk AND st = :pending',
          ExpressionAttributeValues: { ':tk': { B: Buffer.from('aabb', 'hex') }, ':pending': { N: '1' } },
        },
      },
    ]);
  });

  test('DDP-8: of an id that can come again ends the claim and leaves its event, which an earlier holder may have published', async () => {
    const table = new ScriptedTable();
    await (await table.open()).release([{ ...(held[0] as ClaimedKey), occurrence: 7 }]);
    expect(table.sent).toMatchObject([
      {
        name: 'PutItem',
        input: {
          Item: { st: { N: '1' }, oc: { N: '7' }, ex: { N: `${table.time.now() / 1000}` } },
          ConditionExpression: 'tk = :tk AND st = :pending',
        },
      },
    ]);
  });

  test('DDP-4: a claim that is not ours any more is as good as released', async () => {
    const table = new ScriptedTable(() => {
      throw conditionFailed();
    });
    await (await table.open()).release(held);
    expect(table.keys('DeleteItem')).toEqual(['a', 'b', 'c']);
  });

  test('DDP-6: every claim is attempted; a missing table is not unavailable, and every fault stays reachable', async () => {
    const table = new ScriptedTable((call) => {
      if (keyNameOf(call) === 'a') throw throttle();
      if (keyNameOf(call) === 'b') throw sdkError('ResourceNotFoundException');
    });
    const store = await table.open({ attemptsMax: 1 });
    await expect(store.release(held)).rejects.toMatchObject({
      code: 'misconfigured',
      outcome: 'unknown',
      cause: { errors: [{ code: 'unavailable' }, { code: 'misconfigured' }] },
    });
    expect(table.keys('DeleteItem')).toEqual(['a', 'b', 'c']);
  });
});
