import { until } from '@tidemark/kernel/testing';
import {
  type FaultProxy,
  callsOf,
  deny,
  fail,
  first,
  hold,
  leaveUnprocessed,
  loseResponse,
  serverTests,
  startFaultProxy,
  throttle,
} from '@tidemark/tools-services/testing';
import type { Deduplicator, MovableDeduplicator } from '../index.ts';
import type { ListedIds } from '../transfer.ts';
import {
  LEASE_MS,
  RecordedLog,
  RecordedMetrics,
  SpecTable,
  keyOf,
  keysOf,
  statuses,
} from '../testing/dynamodb/table.ts';

const dynamodbTest = serverTests('dynamodb');

interface Scene {
  readonly proxy: FaultProxy;
  readonly table: SpecTable;
  readonly store: Deduplicator;
  readonly metrics: RecordedMetrics;
}

/** A store on a table of its own, behind the fault proxy. */
function proxiedTest(title: string, run: (scene: Scene) => Promise<void>): void {
  dynamodbTest(
    title,
    async ({ endpoint }) => {
      const proxy = await startFaultProxy(endpoint);
      try {
        const table = await SpecTable.make(proxy.endpoint);
        const metrics = new RecordedMetrics();
        const store = await table.open({ metrics });
        proxy.traffic();
        metrics.requests.splice(0);
        await run({ proxy, table, store, metrics });
        proxy.clear();
        await store.close();
      } finally {
        await proxy.close();
      }
    },
    120_000,
  );
}

const puts = callsOf('PutItem');

const deletes = callsOf('DeleteItem');

const batches = callsOf('BatchWriteItem');

const UNAVAILABLE = { code: 'unavailable' };

proxiedTest('MOV-1: a move waits for ids that are throttled or handed back', async ({ proxy, store }) => {
  const transfer = (store as MovableDeduplicator).transfer as ListedIds;
  const ids = Array.from({ length: 20 }, (_, n) => ({ key: keyOf(`id-${n}`), occurrence: 0, endsMs: null }));
  proxy.add(leaveUnprocessed(2));
  proxy.add(throttle(first(30, batches)));
  await transfer.remember(ids);
  expect(proxy.traffic().writeUnits).toEqual({ BatchWriteItem: 20 });
  proxy.add(throttle(first(6, callsOf('Scan'))));
  expect((await Array.fromAsync(transfer.list())).flat()).toHaveLength(20);
});

describe('a reserve', () => {
  proxiedTest(
    'DDP-6: a throttled put is tried again; one that stays throttled is unavailable and holds nothing',
    async (scene) => {
      const { proxy, store, metrics } = scene;
      proxy.add(throttle(first(2, puts)));
      expect(statuses(await store.reserve([keyOf('a')], LEASE_MS))).toEqual(['claimed']);
      expect(proxy.traffic().requests).toEqual({ PutItem: 3 });
      proxy.add(throttle(puts));
      await expect(store.reserve([keyOf('b'), keyOf('c')], LEASE_MS)).rejects.toMatchObject({
        ...UNAVAILABLE,
        cause: { name: 'ProvisionedThroughputExceededException' },
      });
      proxy.clear();
      expect(statuses(await store.reserve([keyOf('b'), keyOf('c')], LEASE_MS))).toEqual(['claimed', 'claimed']);
      expect(metrics.requests.filter((request) => request.startsWith('put_item')).sort()).toEqual(
        ['ok', 'ok', 'ok', 'unavailable', 'unavailable'].map((outcome) => `put_item ${outcome}`),
      );
    },
  );

  proxiedTest(
    'DDP-2: a claim whose answer was lost is known again by its own token',
    async ({ proxy, store, table }) => {
      proxy.add(loseResponse(first(1, puts)));
      const claims = await store.reserve([keyOf('a')], LEASE_MS);
      expect(statuses(claims)).toEqual(['claimed']);
      expect(proxy.traffic().requests).toEqual({ PutItem: 2 });
      expect(statuses(await store.reserve([keyOf('a')], LEASE_MS))).toEqual(['in_flight']);
      await store.release(claims);
      expect(await table.items()).toEqual([]);
    },
  );

  proxiedTest('DDP-1: claims whose answers were all lost are given up', async ({ proxy, store, table }) => {
    proxy.add(loseResponse(puts));
    await expect(store.reserve(keysOf(3), LEASE_MS)).rejects.toMatchObject({ ...UNAVAILABLE, outcome: 'not-done' });
    expect(await table.items()).toEqual([]);
  });

  proxiedTest(
    'DDP-6: a put that is answered too late three times is unavailable; what it left lapses with its lease',
    async (scene) => {
      const { proxy, store, table } = scene;
      const attempts = Array.from({ length: 3 }, () => hold(first(1, puts)));
      for (const { rule } of attempts.toReversed()) proxy.add(rule);
      const reserving = store.reserve([keyOf('a')], LEASE_MS);
      for (const { arrived } of attempts) {
        await arrived;
        table.time.advance(4000);
      }
      await expect(reserving).rejects.toMatchObject({ ...UNAVAILABLE, cause: { name: 'DeadlinePassed' } });
      attempts[0]!.release();
      await until(async () => (await table.items()).length !== 0);
      expect(statuses(await store.reserve([keyOf('a')], LEASE_MS))).toEqual(['in_flight']);
      table.time.advance(LEASE_MS + 1000);
      expect(statuses(await store.reserve([keyOf('a')], LEASE_MS))).toEqual(['claimed']);
    },
  );

  proxiedTest(
    'DDP-6: a reserve that cannot give up its claims leaves them to lapse',
    async ({ proxy, store, table }) => {
      const isC = first(
        9,
        ({ name, actions }) => name === 'PutItem' && actions[0]?.item?.['pk']?.['S'] === 'acme/clicks/c',
      );
      proxy.add(throttle(isC));
      proxy.add(throttle(deletes));
      await expect(store.reserve([keyOf('a'), keyOf('c')], LEASE_MS)).rejects.toMatchObject(UNAVAILABLE);
      proxy.clear();
      expect(statuses(await store.reserve([keyOf('a'), keyOf('c')], LEASE_MS))).toEqual(['in_flight', 'claimed']);
      table.time.advance(LEASE_MS + 1000);
      expect(statuses(await store.reserve([keyOf('a')], LEASE_MS))).toEqual(['claimed']);
    },
  );
});

describe('commit and release', () => {
  proxiedTest('DDP-3: what a batch hands back is written in later rounds', async ({ proxy, store, metrics }) => {
    const claims = await store.reserve(keysOf(30), LEASE_MS);
    proxy.add(leaveUnprocessed(1, first(4, batches)));
    await store.commit(claims, 0);
    expect(metrics.unprocessedItems).toBeGreaterThan(0);
    expect(new Set(statuses(await store.reserve(keysOf(30), LEASE_MS)))).toEqual(new Set(['duplicate']));
  });

  proxiedTest('DDP-3: a commit is repeated while it is throttled or its answer is lost', async ({ proxy, store }) => {
    const claims = await store.reserve(keysOf(30), LEASE_MS);
    proxy.add(throttle(first(7, batches)));
    proxy.add(loseResponse(first(2, batches)));
    await store.commit(claims, 0);
    expect(new Set(statuses(await store.reserve(keysOf(30), LEASE_MS)))).toEqual(new Set(['duplicate']));
  });

  proxiedTest(
    'DDP-6: a commit that stays throttled is unavailable with an unknown outcome, and can be repeated',
    async (scene) => {
      const { proxy, store } = scene;
      const claims = await store.reserve(keysOf(2), LEASE_MS);
      proxy.add(throttle(batches));
      await expect(store.commit(claims, 0)).rejects.toMatchObject({
        ...UNAVAILABLE,
        outcome: 'unknown',
        cause: { cause: { name: 'ProvisionedThroughputExceededException' } },
      });
      expect(proxy.traffic().requests['BatchWriteItem']).toBe(24);
      proxy.clear();
      await store.commit(claims, 0);
      expect(statuses(await store.reserve(keysOf(2), LEASE_MS))).toEqual(['duplicate', 'duplicate']);
    },
  );

  proxiedTest('DDP-4: a release whose answer was lost is a release', async ({ proxy, store, metrics }) => {
    const claims = await store.reserve([keyOf('a')], LEASE_MS);
    proxy.add(loseResponse(first(1, deletes)));
    await store.release(claims);
    expect(metrics.requests.at(-1)).toBe('delete_item condition_failed');
    expect(statuses(await store.reserve([keyOf('a')], LEASE_MS))).toEqual(['claimed']);
  });

  proxiedTest(
    'DDP-6: a right that is taken away, or a table, is misconfigured, and says so without an address',
    async (scene) => {
      const { proxy, store, table } = scene;
      const claims = await store.reserve([keyOf('a')], LEASE_MS);
      const calls: [string, () => Promise<unknown>][] = [
        ['PutItem', () => store.reserve([keyOf('b')], LEASE_MS)],
        ['BatchWriteItem', () => store.commit(claims, 0)],
        ['DeleteItem', () => store.release(claims)],
        ['DeleteItem', () => store.ping()],
      ];
      for (const [action, call] of calls) {
        const allow = proxy.add(deny(action));
        await expect(call()).rejects.toMatchObject({
          code: 'misconfigured',
          message: `the dedupe table "${table.name}" denied access (AccessDeniedException)`,
          cause: { name: 'AccessDeniedException' },
        });
        allow();
      }
      await table.drop();
      for (const [, call] of calls)
        await expect(call()).rejects.toMatchObject({
          code: 'misconfigured',
          message: `the dedupe table "${table.name}" does not exist (ResourceNotFoundException)`,
        });
    },
  );
});

describe('the start', () => {
  const rights = ['DescribeTable', 'DescribeTimeToLive', 'PutItem', 'DeleteItem', 'BatchWriteItem'];
  for (const action of rights)
    proxiedTest(
      `DDP-6: without the right ${action} the store refuses to open, and names it`,
      async ({ proxy, table }) => {
        proxy.add(deny(action));
        await expect(table.open()).rejects.toMatchObject({
          code: 'misconfigured',
          message: `INGEST_DEDUPE_TABLE: dynamodb:${action} is not allowed on the table "${table.name}"`,
        });
        expect(await table.items()).toEqual([]);
      },
    );

  proxiedTest(
    'DDP-6: a table that is throttled or failing does not stop it: calls are unavailable until it was seen',
    async (scene) => {
      const { proxy, table } = scene;
      for (const rule of [throttle(callsOf('DescribeTable')), fail(puts, 'InternalServerError', 500)]) {
        const log = new RecordedLog();
        const remove = proxy.add(rule);
        const store = await table.open({ log });
        expect(log.warnings).toEqual(['the dedupe table cannot be used yet, and will be retried']);
        for (const call of [() => store.reserve([keyOf('a')], LEASE_MS), () => store.ping()])
          await expect(call()).rejects.toMatchObject(UNAVAILABLE);
        remove();
        await expect(store.ping()).rejects.toMatchObject(UNAVAILABLE);
        table.time.advance(2000);
        await until(() => log.infos.length !== 0);
        await store.ping();
        await store.close();
      }
    },
  );

  proxiedTest(
    'DDP-6: a table that turns out wrong in the background is misconfigured from then on, until it is right',
    async (scene) => {
      const { proxy, table } = scene;
      const throttled = proxy.add(throttle(callsOf('DescribeTable')));
      const log = new RecordedLog();
      const store = await table.open({ log });
      const denied = proxy.add(deny('DescribeTable'));
      throttled();
      table.time.advance(2000);
      const codeOf = () =>
        store.ping().then(
          () => 'open',
          (fault) => fault.code,
        );
      await until(async () => (await codeOf()) === 'misconfigured');
      denied();
      table.time.advance(30_000);
      await until(async () => (await codeOf()) === 'open');
    },
  );

  proxiedTest('DDP-6: a store that is closed before it opened looks no more', async ({ proxy, table }) => {
    proxy.add(throttle(callsOf('DescribeTable')));
    const store = await table.open();
    await store.close();
    expect(table.time.sleepers).toBe(0);
  });

  dynamodbTest('DDP-6: a DynamoDB that is out of reach does not stop it', async ({ endpoint }) => {
    const proxy = await startFaultProxy(endpoint);
    const table = await SpecTable.make(proxy.endpoint);
    await proxy.close();
    const store = await table.open();
    await expect(store.reserve([keyOf('a')], LEASE_MS)).rejects.toMatchObject({
      ...UNAVAILABLE,
      message: expect.stringMatching(/^the dedupe table "[\w-]+" does not respond \(\w+\)$/),
    });
    await store.close();
  });
});
