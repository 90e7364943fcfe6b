import { ManualTime, SeededRandom } from '@tidemark/kernel/testing';
import {
  type FaultProxy,
  callsOf,
  cancel,
  deny,
  fail,
  first,
  loseResponse,
  serverTests,
  startFaultProxy,
} from '@tidemark/tools-services/testing';
import type { PrefixRegistry, PresenceBoard } from '../index.ts';
import {
  aConsumer,
  consumerStoreConformance,
  prefixRegistryConformance,
  presenceBoardConformance,
} from '../testing/index.ts';
import { dynamodbConsumers } from './consumers.ts';
import { dynamodbPrefixRegistry, settleClaim, dynamodbPresenceBoard } from './replicas.ts';
import { SpecClient, type SpecTables, specClient, specTables, type SpecItem } from '../testing/dynamodb/store.ts';

const dynamodbTest = serverTests('dynamodb');
const claims = callsOf('TransactWriteItems');

interface Scene {
  readonly registry: PrefixRegistry;
  readonly tables: SpecTables;
  readonly proxy: FaultProxy;
  readonly time: ManualTime;
  /** How long each wait was. */
  readonly waits: number[];
}

/** A registry behind a fault proxy; whoever waits waits no longer than time is moved. */
function registryTest(title: string, run: (scene: Scene) => Promise<void>, candidatesMax = 100_000): void {
  dynamodbTest(title, async ({ endpoint }) => {
    const proxy = await startFaultProxy(endpoint);
    try {
      const tables = await specTables(endpoint);
      const time = new ManualTime();
      const waits: number[] = [];
      const sleeper = { sleep: async (ms: number) => void waits.push(ms) };
      const client = specClient(proxy.endpoint);
      const parts = { client, table: tables.registryTable, clock: time, sleeper, random: new SeededRandom(7) };
      await run({ registry: dynamodbPrefixRegistry(parts, candidatesMax), tables, proxy, time, waits });
    } finally {
      await proxy.close();
    }
  });
}

const REGISTERED = { outcome: 'registered' };
const reassigned = (newPrefix: string) => ({ outcome: 'reassigned', newPrefix });

registryTest('RLY-15: a claim is two rows, as other relays write them', async ({ registry, tables }) => {
  await registry.register('s', 'aaaa', 'uuid-A');
  await registry.register('s', 'aaaa', 'uuid-B');
  expect(await tables.items(tables.registryTable)).toEqual(
    expect.arrayContaining([
      { stream_id: { S: 's' }, sk: { S: 'prefix#aaaa' }, replica_uuid: { S: 'uuid-A' } },
      { stream_id: { S: 's' }, sk: { S: 'uuid#uuid-A' }, prefix: { S: 'aaaa' } },
      { stream_id: { S: 's' }, sk: { S: 'prefix#d7rm' }, replica_uuid: { S: 'uuid-B' } },
      { stream_id: { S: 's' }, sk: { S: 'uuid#uuid-B' }, prefix: { S: 'd7rm' } },
    ]),
  );
});

registryTest('RLY-15: claims that another relay wrote are kept', async ({ registry, tables }) => {
  const { registryTable: table } = tables;
  await tables.put(table, { stream_id: { S: 's' }, sk: { S: 'prefix#aaaa' }, replica_uuid: { S: 'uuid-A' } });
  await tables.put(table, { stream_id: { S: 's' }, sk: { S: 'uuid#uuid-A' }, prefix: { S: 'aaaa' } });
  expect(await registry.register('s', 'aaaa', 'uuid-B')).toEqual(reassigned('d7rm'));
  expect(await registry.register('s', 'bbbb', 'uuid-A')).toEqual(reassigned('aaaa'));
});

registryTest('RLY-15: a known replica costs one read, a strong one', async ({ registry, proxy }) => {
  await registry.register('s', 'aaaa', 'uuid-A');
  proxy.traffic();
  proxy.add(async (call, forward) => {
    expect(call.body).toHaveProperty('ConsistentRead', true);
    return forward(call);
  });
  await registry.register('s', 'aaaa', 'uuid-A');
  expect(proxy.traffic().requests).toEqual({ GetItem: 1 });
});

registryTest('RLY-15: a replica that races itself gets the prefix it won, never a second one', async (scene) => {
  const { registry, tables, proxy } = scene;
  const atOnce = first(1, claims);
  proxy.add(async (call, forward) => {
    if (atOnce(call)) {
      const key = { stream_id: { S: 's' } };
      await tables.put(tables.registryTable, { ...key, sk: { S: 'prefix#zzzz' }, replica_uuid: { S: 'uuid-A' } });
      await tables.put(tables.registryTable, { ...key, sk: { S: 'uuid#uuid-A' }, prefix: { S: 'zzzz' } });
    }
    return forward(call);
  });
  expect(await registry.register('s', 'aaaa', 'uuid-A')).toEqual(reassigned('zzzz'));
  expect(proxy.traffic().requests).toEqual({ GetItem: 2, TransactWriteItems: 1 });
});

registryTest(
  'RLY-15: a claim whose answer is lost is answered as it was stored',
  async ({ registry, proxy, tables }) => {
    proxy.add(loseResponse(first(1, claims)));
    expect(await registry.register('s', 'aaaa', 'uuid-A')).toEqual(REGISTERED);
    expect(await tables.items(tables.registryTable)).toHaveLength(2);
  },
);

registryTest('RLY-15: a claim that nobody answers may be stored, and the next call finds it', async (scene) => {
  const { registry, proxy } = scene;
  const heal = proxy.add(loseResponse(claims));
  await expect(registry.register('s', 'aaaa', 'uuid-A')).rejects.toMatchObject({
    code: 'unavailable',
    outcome: 'unknown',
  });
  heal();
  expect(await registry.register('s', 'aaaa', 'uuid-A')).toEqual(REGISTERED);
});

registryTest('OPS-6: a claim that is still being stored is unavailable, its outcome unknown', async (scene) => {
  const { registry, proxy } = scene;
  const heal = proxy.add(fail(claims, 'TransactionInProgressException'));
  await expect(registry.register('s', 'aaaa', 'uuid-A')).rejects.toMatchObject({
    code: 'unavailable',
    outcome: 'unknown',
    retryAfterMs: 1000,
  });
  heal();
  expect(await registry.register('s', 'aaaa', 'uuid-A')).toEqual(REGISTERED);
});

registryTest('RLY-15: a claim that meets others is sent again, five times, for the same prefix', async (scene) => {
  const { registry, proxy, waits, tables } = scene;
  proxy.add(cancel(first(5, claims), ['TransactionConflict', 'None']));
  expect(await registry.register('s', 'aaaa', 'uuid-A')).toEqual(REGISTERED);
  expect(proxy.traffic().requests).toMatchObject({ TransactWriteItems: 6 });
  expect(waits).toHaveLength(5);
  expect(await tables.items(tables.registryTable)).toHaveLength(2);
});

registryTest(
  'RLY-15: a sixth refusal in a row ends the call, and its waits differ and add up to less than 250 ms',
  async (scene) => {
    const { registry, proxy, waits } = scene;
    const heal = proxy.add(cancel(claims, ['None', 'ThrottlingError']));
    await expect(registry.register('s', 'aaaa', 'uuid-A')).rejects.toMatchObject({
      code: 'unavailable',
      outcome: 'not-done',
      message: expect.stringContaining('6 times in a row'),
    });
    expect(proxy.traffic().requests).toMatchObject({ TransactWriteItems: 6 });
    expect(waits.reduce((sum, ms) => sum + ms)).toBeLessThan(250);
    expect(new Set(waits).size).toBe(5);
    heal();
    expect(await registry.register('s', 'aaaa', 'uuid-A')).toEqual(REGISTERED);
  },
);

registryTest(
  'RLY-15: what is certain is not sent again',
  async ({ registry, proxy, waits }) => {
    proxy.add(cancel(claims, ['ConditionalCheckFailed', 'ThrottlingError']));
    await expect(registry.register('s', 'aaaa', 'uuid-A')).rejects.toThrow('prefix space exhausted');
    expect(waits).toEqual([]);
    // The asked one and each candidate, once.
    expect(proxy.traffic().requests).toMatchObject({ TransactWriteItems: 4 });
  },
  3,
);

registryTest(
  'RLY-15: a call ends after five seconds, between two candidates',
  async ({ registry, proxy, time }) => {
    proxy.add(cancel(claims, ['ConditionalCheckFailed', 'None']));
    proxy.add(async (call, forward) => {
      const answer = await forward(call);
      if (claims(call)) time.advance(1000);
      return answer;
    });
    await expect(registry.register('s', 'aaaa', 'uuid-A')).rejects.toMatchObject({
      code: 'unavailable',
      message: expect.stringContaining('5000 ms'),
    });
    expect(proxy.traffic().requests).toMatchObject({ TransactWriteItems: 5 });
  },
  50,
);

registryTest('RLY-15: any other refusal is a fault at once, with its codes', async ({ registry, proxy, waits }) => {
  proxy.add(cancel(claims, ['ValidationError', 'None']));
  await expect(registry.register('s', 'aaaa', 'uuid-A')).rejects.toMatchObject({
    code: 'internal',
    outcome: 'not-done',
    message: expect.stringContaining('ValidationError'),
  });
  expect(waits).toEqual([]);
});

registryTest('RLY-15: a claim without its prefix is a loud error', async ({ registry, tables }) => {
  await tables.put(tables.registryTable, { stream_id: { S: 's' }, sk: { S: 'uuid#uuid-A' }, prefix: { N: '1' } });
  await expect(registry.register('s', 'aaaa', 'uuid-A')).rejects.toMatchObject({ code: 'corrupt' });
});

registryTest('RLY-15: what the table cannot hold is refused before anything is sent', async ({ registry, proxy }) => {
  for (const stream of ['', 'x'.repeat(2049)])
    await expect(registry.register(stream, 'aaaa', 'uuid-A')).rejects.toMatchObject({ code: 'malformed' });
  await expect(registry.register('s', 'aaaa', 'u'.repeat(200_000))).rejects.toMatchObject({ code: 'invalid' });
  expect(proxy.traffic().requests).toEqual({});
});

registryTest('RLY-15: a right that is taken away while the relay runs is named', async ({ registry, proxy }) => {
  for (const action of ['GetItem', 'PutItem']) {
    const allow = proxy.add(deny(action));
    await expect(registry.register('s', 'aaaa', 'uuid-A')).rejects.toMatchObject({
      code: 'misconfigured',
      message: expect.stringContaining(`dynamodb:${action}`),
    });
    allow();
  }
  expect(await registry.register('s', 'aaaa', 'uuid-A')).toEqual(REGISTERED);
});

registryTest('RLY-15: an absent table and a broken server are told apart', async ({ registry, proxy }) => {
  const heal = proxy.add(fail(() => true, 'ResourceNotFoundException'));
  await expect(registry.register('s', 'a', 'A')).rejects.toMatchObject({ code: 'misconfigured' });
  heal();
  proxy.add(fail(() => true, 'InternalServerError', 500));
  await expect(registry.register('s', 'a', 'A')).rejects.toMatchObject({ code: 'unavailable' });
});

const CODES = [
  'None',
  'ConditionalCheckFailed',
  'TransactionConflict',
  'ThrottlingError',
  'ProvisionedThroughputExceeded',
  'ItemCollectionSizeLimitExceeded',
  'ValidationError',
];
const TRANSIENT = ['TransactionConflict', 'ThrottlingError', 'ProvisionedThroughputExceeded'];

const pairs = CODES.flatMap((prefix) => CODES.map((uuid) => [prefix, uuid] as const));

test.each(pairs)(
  'RLY-15: a claim cancelled with %s for the prefix and %s for the replica has one meaning',
  (prefix, uuid) => {
    const certain = uuid === 'ConditionalCheckFailed' ? 'own' : prefix === 'ConditionalCheckFailed' ? 'taken' : null;
    const passing = TRANSIENT.includes(prefix) || TRANSIENT.includes(uuid) ? 'transient' : 'fatal';
    expect(settleClaim([{ Code: prefix }, { Code: uuid }])).toBe(certain ?? passing);
  },
);

test('RLY-15: a cancellation without reasons is a fault', () => {
  expect(settleClaim([])).toBe('fatal');
  expect(settleClaim([{}, {}])).toBe('fatal');
});

interface BoardScene {
  readonly board: PresenceBoard;
  readonly tables: SpecTables;
  readonly proxy: FaultProxy;
}

function boardTest(title: string, run: (scene: BoardScene) => Promise<void>): void {
  dynamodbTest(title, async ({ endpoint }) => {
    const proxy = await startFaultProxy(endpoint);
    try {
      const tables = await specTables(endpoint);
      const client = specClient(proxy.endpoint);
      await run({ board: dynamodbPresenceBoard({ client, table: tables.registryTable }), tables, proxy });
    } finally {
      await proxy.close();
    }
  });
}

const DAYS_30 = 2_592_000n;
const hello = { machineId: 'm', name: 'a machine', intervalSecs: 300n };
const row = (machineId: string, rest: SpecItem = {}): SpecItem => ({
  stream_id: { S: 's' },
  sk: { S: `machine#${machineId}` },
  name: { S: 'x' },
  last_seen: { N: '100' },
  interval_secs: { N: '20' },
  expires_at: { N: '2592100' },
  ...rest,
});

boardTest('RLY-15: a row is as other relays write it, with the end of its retention for the table', async (scene) => {
  const { board, tables } = scene;
  await board.announce('s', hello, 1_790_000_000n, 1_790_000_000n - DAYS_30);
  expect(await tables.items(tables.registryTable)).toEqual([
    {
      stream_id: { S: 's' },
      sk: { S: 'machine#m' },
      name: { S: 'a machine' },
      last_seen: { N: '1790000000' },
      interval_secs: { N: '300' },
      expires_at: { N: '1792592000' },
    },
  ]);
});

boardTest('RLY-15: a row past its retention is not listed, though the table still has it', async (scene) => {
  const { board, tables } = scene;
  await board.announce('s', hello, 1000n, 1000n - DAYS_30);
  const after = 1000n + DAYS_30 + 1n;
  expect((await board.machines('s', after - DAYS_30, 100)).machines).toEqual([]);
  expect((await board.machines('s', after - 1n - DAYS_30, 100)).machines).toHaveLength(1);
  expect(await tables.items(tables.registryTable)).toHaveLength(1);
});

boardTest('RLY-15: a machine with the id of a replica disturbs no claim, and is disturbed by none', async (scene) => {
  const { board, tables } = scene;
  const time = new ManualTime();
  const parts = { client: tables.client, clock: time, sleeper: time, random: new SeededRandom(1) };
  const registry = dynamodbPrefixRegistry({ ...parts, table: tables.registryTable });
  await registry.register('s', 'aaaa', 'm');
  await board.announce('s', hello, 100n, 0n);
  expect(await registry.register('s', 'aaaa', 'm')).toEqual({ outcome: 'registered' });
  expect((await board.machines('s', 0n, 100)).machines).toEqual([{ ...hello, lastSeenSecs: 100n }]);
});

boardTest('RLY-15: a list is read in two pages at most, and says that it was cut there', async (scene) => {
  const { board, tables, proxy } = scene;
  // Rows far larger than announcements may be, so that few of them fill two pages of 1 MB.
  for (let i = 0; i < 8; i++)
    await tables.put(tables.registryTable, row(`m${i}`, { name: { S: 'x'.repeat(300_000) } }));
  const { machines, truncated } = await board.machines('s', 0n, 100);
  expect(machines.length).toBeGreaterThan(4);
  expect(machines.length).toBeLessThan(8);
  expect(truncated).toBe(true);
  expect(proxy.traffic().requests).toEqual({ Query: 2 });
});

boardTest('RLY-15: equal times are ordered by the bytes of the id, also above U+FFFF', async ({ board }) => {
  for (const machineId of ['\u{1f511}', '\uffee', 'z', 'Z'])
    await board.announce('s', { ...hello, machineId }, 100n, 0n);
  const { machines } = await board.machines('s', 0n, 100);
  expect(machines.map(({ machineId }) => machineId)).toEqual(['Z', 'z', '\uffee', '\u{1f511}']);
});

boardTest('RLY-15: a row without the end of its retention is listed', async ({ board, tables }) => {
  const { expires_at: _, ...bare } = row('m');
  await tables.put(tables.registryTable, bare);
  expect((await board.machines('s', 0n, 100)).machines).toHaveLength(1);
});

boardTest('RLY-15: a row that lacks an attribute, or has one of another type, is a loud error', async (scene) => {
  const { board, tables } = scene;
  for (const attribute of ['name', 'last_seen', 'interval_secs', 'expires_at']) {
    await tables.put(tables.registryTable, row('m', { [attribute]: { BOOL: true } }));
    // Without a number as its time the row passes no filter.
    const listed = board.machines('s', 0n, 100);
    if (attribute === 'last_seen') expect((await listed).machines).toEqual([]);
    else await expect(listed).rejects.toMatchObject({ code: 'corrupt', message: expect.stringContaining(attribute) });
  }
});

boardTest('RLY-15: an announcement that nobody answers may be stored', async ({ board, proxy }) => {
  const heal = proxy.add(loseResponse(callsOf('PutItem')));
  await expect(board.announce('s', hello, 100n, 0n)).rejects.toMatchObject({
    code: 'unavailable',
    outcome: 'unknown',
  });
  heal();
  expect((await board.machines('s', 0n, 100)).machines).toHaveLength(1);
});

boardTest('RLY-15: a right that is taken away while the relay runs is named', async ({ board, proxy }) => {
  proxy.add(deny('PutItem'));
  proxy.add(deny('Query'));
  await expect(board.announce('s', hello, 100n, 0n)).rejects.toMatchObject({
    code: 'misconfigured',
    message: expect.stringContaining('dynamodb:PutItem'),
  });
  await expect(board.machines('s', 0n, 100)).rejects.toMatchObject({
    code: 'misconfigured',
    message: expect.stringContaining('dynamodb:Query'),
  });
});

boardTest('RLY-15: a stream id that no table can hold has no machines, and takes none', async ({ board, proxy }) => {
  for (const stream of ['', 'x'.repeat(2049)]) {
    expect(await board.machines(stream, 0n, 100)).toEqual({ machines: [], truncated: false });
    await expect(board.announce(stream, hello, 100n, 0n)).rejects.toMatchObject({ code: 'malformed' });
  }
  expect(proxy.traffic().requests).toEqual({});
});

describe('the prefix registry in DynamoDB', () => {
  for (const { title, run } of prefixRegistryConformance)
    dynamodbTest(title, async ({ endpoint }) => {
      const { client, registryTable: table } = await specTables(endpoint);
      const time = new ManualTime();
      const parts = { client, table, clock: time, sleeper: time, random: new SeededRandom(1) };
      await run({ open: async () => dynamodbPrefixRegistry(parts) });
    });
});

describe('the presence board in DynamoDB', () => {
  for (const { title, run } of presenceBoardConformance)
    dynamodbTest(title, async ({ endpoint }) => {
      const { client, registryTable: table } = await specTables(endpoint);
      await run({ open: async () => dynamodbPresenceBoard({ client, table }) });
    });
});

describe('the consumers in DynamoDB', () => {
  for (const { title, run } of consumerStoreConformance)
    dynamodbTest(title, async ({ endpoint }) => {
      const { client, registryTable } = await specTables(endpoint);
      await run({ open: async () => dynamodbConsumers(client, registryTable) });
    });

  dynamodbTest('a page takes two calls, or one more for each row without BatchGetItem', async ({ endpoint }) => {
    const tables = await specTables(endpoint);
    const client = new SpecClient(tables.client);
    const store = dynamodbConsumers(client, tables.registryTable);
    for (const stream of ['a', 'b', 'c']) await store.save(aConsumer({ stream }), null);
    client.counts();
    const page = await store.list(null, 9);
    expect([page.consumers.length, client.counts()]).toEqual([3, { Query: 1, BatchGetItem: 1 }]);
    const denied = Object.assign(new Error('denied'), { name: 'AccessDeniedException' });
    client.between = ({ name }, pass) => (name === 'BatchGetItem' ? Promise.reject(denied) : pass());
    expect([await store.list(null, 9), client.counts()]).toEqual([page, { Query: 1, BatchGetItem: 1, GetItem: 3 }]);
  });
});
