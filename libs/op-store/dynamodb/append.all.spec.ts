import { ConditionalCheckFailedException, PutItemCommand, UpdateItemCommand } from '@aws-sdk/client-dynamodb';
import { deny, leaveUnprocessed, type Rule, throttle } from '@tidemark/tools-services';
import { serverTests, startFaultProxy } from '@tidemark/tools-services/testing';
import { claimSeq, I64_MAX, type Op } from '@tidemark/wire';
import type { AppendOutcome } from '../index.ts';
import { anOp, readAll, someOps } from '../testing/index.ts';
import { claimItem, itemKey, opItem } from './op-row.ts';
import { Aborted, untilAborted } from './aborted.ts';
import { type Between, type OpenedStore, type Sent, SpecStore, specClient } from '../testing/dynamodb/store.ts';

const dynamodbTest = serverTests('dynamodb');

const ROUND = 'TransactWriteItems';

describe('what an append costs', () => {
  dynamodbTest(
    'RLY-7, RLY-8: the first append of a stream reads twice, later ones nothing, and 49 ops take one transaction',
    async ({ endpoint }) => {
      const { store, client } = (await SpecStore.make(endpoint)).open();
      await store.append('s', someOps(100, 'a'));
      expect(client.counts()).toEqual({ Query: 2, [ROUND]: 3 });
      await store.append('s', someOps(49, 'b'));
      expect(client.counts()).toEqual({ [ROUND]: 1 });
      await store.append('other', someOps(1));
      expect(client.counts()).toEqual({ Query: 2, [ROUND]: 1 });
    },
  );

  dynamodbTest(
    'RLY-8: with rounds of one op each op is the four items of the single-op protocol',
    async ({ endpoint }) => {
      const { store, client } = (await SpecStore.make(endpoint)).open({ maxOpsPerRound: 1 });
      await store.append('s', someOps(3));
      const rounds = client.sent.filter(({ name }) => name === ROUND);
      expect(
        rounds.map(({ input }) => (input['TransactItems'] as object[]).map((item) => Object.keys(item)[0])),
      ).toEqual([
        ['Update', 'Put', 'Put'],
        ['Update', 'Put', 'ConditionCheck', 'Put'],
        ['Update', 'Put', 'ConditionCheck', 'Put'],
      ]);
    },
  );

  dynamodbTest(
    'RLY-5: a full repeat stores nothing, and costs one cancelled round, batch reads of the further claims, and one look at the ops',
    async ({ endpoint }) => {
      const spec = await SpecStore.make(endpoint);
      const first = await spec.open().store.append('s', someOps(200));
      const before = (await spec.tables.items(spec.tables.opsTable)).length;
      const { store, client, rounds } = spec.open();
      const again = await store.append('s', someOps(200));
      expect(again).toEqual(first.map(({ seq }) => ({ kind: 'existing', seq })));
      expect(rounds).toEqual(['claimed']);
      // The counter, the newest op, and the ops of the round, of 100 and of 51 more.
      expect(client.counts()).toEqual({ [ROUND]: 1, BatchGetItem: 2, Query: 2 + 3 });
      expect((await spec.tables.items(spec.tables.opsTable)).length).toBe(before);
      expect(await store.append('s', [anOp({ opId: 'new' })])).toEqual([{ kind: 'stored', seq: 201n }]);
      expect(client.counts()).toEqual({ [ROUND]: 1, GetItem: 1 });
    },
  );

  dynamodbTest(
    'RLY-5: a repeat that is cut into appends costs one cancelled round in all, and what is new behind it one read more, once',
    async ({ endpoint }) => {
      const spec = await SpecStore.make(endpoint);
      const ops = someOps(147);
      await spec.open().store.append('s', ops);
      const { store, client, rounds } = spec.open();
      const counts: object[] = [];
      for (const from of [0, 49, 98]) {
        const told = await store.append('s', ops.slice(from, from + 49));
        expect(told).toEqual(told.map((_, i) => ({ kind: 'existing', seq: BigInt(from + i + 1) })));
        counts.push(client.counts());
      }
      // Each piece behind the first: its first claim and op, and then the others.
      const piece = { GetItem: 1, BatchGetItem: 1, Query: 1 + 1 };
      expect(counts).toEqual([{ [ROUND]: 1, Query: 2 + 1 }, piece, piece]);
      expect(rounds).toEqual(['claimed']);
      await store.append('s', someOps(49, 'new'));
      expect(client.counts()).toEqual({ GetItem: 1, [ROUND]: 1 });
      await store.append('s', someOps(49, 'newer'));
      expect(client.counts()).toEqual({ [ROUND]: 1 });
    },
  );

  dynamodbTest(
    'RLY-5: of an append behind a repeat, what is free alone is sent, in its order',
    async ({ endpoint }) => {
      const spec = await SpecStore.make(endpoint);
      await spec.open().store.append('s', someOps(6));
      const { store, rounds } = spec.open();
      await store.append('s', someOps(3));
      const told = await store.append('s', [...someOps(6).slice(3), ...someOps(2, 'new')]);
      expect(told.map(({ kind, seq }) => `${kind} ${seq}`)).toEqual([
        ...['existing 4', 'existing 5', 'existing 6'],
        ...['stored 7', 'stored 8'],
      ]);
      expect(rounds).toEqual(['claimed', 'stored']);
    },
  );

  dynamodbTest('RLY-5: a push of which a part is stored costs one round more', async ({ endpoint }) => {
    const spec = await SpecStore.make(endpoint);
    await spec.open().store.append('s', someOps(10));
    const { store, rounds, client } = spec.open();
    expect((await store.append('s', someOps(30))).map(({ seq }) => seq)).toEqual(
      someOps(30).map((_, i) => BigInt(i + 1)),
    );
    expect(rounds).toEqual(['claimed', 'stored']);
    // No claim is read: the cancelled round brought them along.
    expect(client.counts()).toEqual({ [ROUND]: 2, Query: 2 + 1 });
  });

  dynamodbTest(
    'RLY-8: a full round of small ops costs 200 write units, a lone op 8, and one behind a large op as much more as that has KB',
    async ({ endpoint }) => {
      const proxy = await startFaultProxy(endpoint);
      try {
        const { store } = (await SpecStore.make(endpoint)).open({ client: specClient(proxy.endpoint) });
        const costOf = async (ops: readonly Op[]) => {
          proxy.traffic();
          await store.append('s', ops);
          return proxy.traffic().writeUnits;
        };
        await costOf(someOps(1, 'first'));
        expect(await costOf(someOps(49))).toEqual({ UpdateItem: 2, PutItem: 49 * (2 + 2), ConditionCheckItem: 2 });
        expect(await costOf(someOps(1, 'lone'))).toEqual({ UpdateItem: 2, PutItem: 2 + 2, ConditionCheckItem: 2 });
        const large = anOp({ opId: 'large', value: 'v'.repeat(9_500) });
        expect(await costOf([large])).toEqual({ UpdateItem: 2, PutItem: 2 + 20, ConditionCheckItem: 2 });
        expect(await costOf(someOps(1, 'behind'))).toEqual({ UpdateItem: 2, PutItem: 2 + 2, ConditionCheckItem: 20 });
      } finally {
        await proxy.close();
      }
    },
  );

  dynamodbTest('RLY-8: no two rounds have the same token', async ({ endpoint }) => {
    const spec = await SpecStore.make(endpoint);
    const [one, other] = [spec.open({ maxOpsPerRound: 3 }), spec.open()];
    await one.store.append('s', someOps(20, 'a'));
    await other.store.append('s', someOps(20, 'b'));
    const tokens = [one, other].flatMap(({ client }) =>
      client.sent.flatMap(({ input }) => input['ClientRequestToken'] ?? []),
    );
    expect(tokens.every((token) => /^[0-9a-f]{32}$/.test(token as string))).toBe(true);
    expect(new Set(tokens).size).toBe(tokens.length);
    expect(tokens.length).toBe(8);
  });
});

describe('a table with limits', () => {
  async function behind(endpoint: string, rule: Rule, use: (opened: OpenedStore) => Promise<void>): Promise<void> {
    const proxy = await startFaultProxy(endpoint);
    proxy.add(rule);
    const spec = await SpecStore.make(endpoint);
    await use(spec.open({ client: specClient(proxy.endpoint) })).finally(() => proxy.close());
  }

  async function repeat({ store, client }: OpenedStore): Promise<Record<string, number>> {
    client.counts();
    const existing = someOps(6).map((_, i) => ({ kind: 'existing', seq: BigInt(i + 1) }));
    expect(await store.append('s', someOps(6))).toEqual(existing);
    return client.counts();
  }

  dynamodbTest('RLY-5: without the right to batch reads, claims are read one by one for an hour', ({ endpoint }) =>
    behind(endpoint, deny('BatchGetItem'), async (opened) => {
      await opened.store.append('s', someOps(6));
      await repeat(opened);
      expect(await repeat(opened)).toEqual({ BatchGetItem: 1, GetItem: 6, Query: 2 });
      expect(await repeat(opened)).toEqual({ GetItem: 6, Query: 2 });
      expect(opened.logged).toMatchObject([{ message: expect.stringContaining('dynamodb:BatchGetItem') }]);
      opened.time.advance(3_600_000);
      expect(await repeat(opened)).toMatchObject({ BatchGetItem: 1 });
    }),
  );

  dynamodbTest('RLY-5: claims that a batch leaves unprocessed are read, not taken for missing', ({ endpoint }) =>
    behind(endpoint, leaveUnprocessed(3), async (opened) => {
      await opened.store.append('s', someOps(6));
      await repeat(opened);
      expect(await repeat(opened)).toEqual({ BatchGetItem: 1, GetItem: 1 + 2, Query: 2 });
    }),
  );

  const tooCostly = throttle(({ costs }) => costs.reduce((sum, { units }) => sum + units, 0) > 1000);

  dynamodbTest('RLY-8: large ops are stored where a round above 1,000 write units never passes', ({ endpoint }) =>
    behind(endpoint, tooCostly, async ({ store, rounds }) => {
      const large = (n: number, name: string, bytes: number) =>
        someOps(n, name).map((op) => ({ ...op, value: 'v'.repeat(bytes) }));
      await store.append('s', large(12, 'a', 50_000));
      expect(rounds.splice(0)).toEqual(['stored', 'stored', 'stored']);
      await store.append('s', [...large(1, 'b', 400_000), ...large(5, 'c', 50_000)]);
      expect(rounds).toEqual(['stored', 'throttled', 'throttled', 'throttled', 'stored', 'stored']);
      expect(await store.head('s')).toBe(18n);
    }),
  );
});

describe('a stream that was written by others', () => {
  dynamodbTest(
    'RLY-7: a counter at 4 with op 4 missing costs one round that stores nothing, once',
    async ({ endpoint }) => {
      const spec = await SpecStore.make(endpoint);
      await spec.plant('s', 3n, anOp({ opId: 'old' }));
      await spec.plantCounter('s', 4n);
      const { store, rounds, client } = spec.open();
      const counters: (string | undefined)[] = [];
      client.between = async ({ name }, pass) => {
        if (name === ROUND) counters.push(await spec.counter('s'));
        return pass();
      };
      expect(await store.append('s', someOps(1))).toEqual([{ kind: 'stored', seq: 5n }]);
      expect(rounds).toEqual(['gap', 'stored']);
      expect(counters).toEqual(['4', '4']);
      expect(checksOf({ client })).toEqual(['exists 4', 'not_exists 4']);
      expect(await store.append('s', [anOp({ opId: 'next' })])).toEqual([{ kind: 'stored', seq: 6n }]);
      expect(rounds).toEqual(['gap', 'stored', 'stored']);
    },
  );

  dynamodbTest(
    'RLY-7: an op that appears where absence was proved is checked for presence again',
    async ({ endpoint }) => {
      const spec = await SpecStore.make(endpoint);
      await spec.plantCounter('s', 4n);
      const { store, rounds, client } = spec.open();
      client.between = async ({ name }, pass) => {
        if (name === ROUND && rounds.length === 1) await spec.plant('s', 4n, anOp({ opId: 'late' }));
        return pass();
      };
      expect(await store.append('s', someOps(1))).toEqual([{ kind: 'stored', seq: 5n }]);
      expect(rounds).toEqual(['gap', 'gap', 'stored']);
      expect(checksOf({ client })).toEqual(['exists 4', 'not_exists 4', 'exists 4']);
    },
  );

  dynamodbTest('RLY-7: a proof of absence is dropped with the place it was for', async ({ endpoint }) => {
    const spec = await SpecStore.make(endpoint);
    await spec.plantCounter('s', 4n);
    const { store, rounds, client } = spec.open();
    client.between = async ({ name }, pass) => {
      if (name === ROUND && rounds.length === 1) await spec.open().store.append('s', someOps(2, 'other'));
      return pass();
    };
    expect(await store.append('s', someOps(1))).toEqual([{ kind: 'stored', seq: 7n }]);
    expect(rounds).toEqual(['gap', 'lost', 'stored']);
    expect(checksOf({ client })).toEqual(['exists 4', 'not_exists 4', 'exists 6']);
  });

  dynamodbTest(
    'RLY-7: 40 ops above the counter of this process cost one round, however many they are',
    async ({ endpoint }) => {
      const spec = await SpecStore.make(endpoint);
      const { store, rounds, client } = spec.open();
      await store.append('s', someOps(1));
      for (let seq = 2n; seq <= 41n; seq++) await spec.plant('s', seq, anOp({ opId: `old-${seq}` }));
      client.counts();
      expect(await store.append('s', [anOp({ opId: 'new' })])).toEqual([{ kind: 'stored', seq: 42n }]);
      expect(rounds).toEqual(['stored', 'taken', 'stored']);
      expect(client.counts()).toEqual({ [ROUND]: 2, Query: 1 });
      expect(await spec.counter('s')).toBe('42');
    },
  );

  dynamodbTest(
    'RLY-7b: a process that is new to 40 ops without a counter looks for the newest, and loses no round',
    async ({ endpoint }) => {
      const spec = await SpecStore.make(endpoint);
      for (let seq = 1n; seq <= 40n; seq++) await spec.plant('s', seq, anOp({ opId: `old-${seq}` }));
      const { store, rounds, client } = spec.open();
      expect(await store.append('s', [anOp({ opId: 'new' })])).toEqual([{ kind: 'stored', seq: 41n }]);
      expect(rounds).toEqual(['stored']);
      expect(client.sent.find(({ name }) => name === ROUND)?.input).toMatchObject({
        TransactItems: [
          { Update: { ExpressionAttributeValues: { ':expected': { N: '0' }, ':seq': { N: '41' } } } },
          {},
          { ConditionCheck: { Key: { seq: { N: '40' } } } },
          {},
        ],
      });
    },
  );

  dynamodbTest(
    'RLY-7b: a counter that is lost under a live process is floored again by what its hint says',
    async ({ endpoint }) => {
      const spec = await SpecStore.make(endpoint);
      const { store, rounds } = spec.open();
      await store.append('s', someOps(3));
      await spec.remove('s', 0n);
      for (const seq of [1n, 2n]) await spec.remove('s', seq);
      expect(await store.append('s', [anOp({ opId: 'new' })])).toEqual([{ kind: 'stored', seq: 4n }]);
      expect(rounds).toEqual(['stored', 'lost', 'stored']);
      expect(await spec.item('s', 1n)).toBeUndefined();
    },
  );

  for (const end of ['throttled', 'conflict', 'unanswered'] as const)
    dynamodbTest(`RLY-7b: a floored round that is ${end} is floored again (C13)`, async ({ endpoint }) => {
      const spec = await SpecStore.make(endpoint);
      await spec.plant('s', 2n, anOp({ opId: 'old' }));
      const { store, rounds, client } = spec.open();
      client.between = once(ROUND, async (sent) => {
        throw FAILURES[end](sent);
      });
      expect(await store.append('s', someOps(1))).toEqual([{ kind: 'stored', seq: 3n }]);
      expect(rounds).toEqual([end, 'stored']);
      expect(client.counts()).toEqual({ Query: 2 + 2, [ROUND]: 2 });
      expect(await spec.item('s', 1n)).toBeUndefined();
    });

  dynamodbTest(
    'RLY-5: an op from before there were claims is stored once more, and found from then on',
    async ({ endpoint }) => {
      const spec = await SpecStore.make(endpoint);
      await spec.plant('s', 1n, anOp({ opId: 'legacy' }));
      const push = (opId: string) => spec.open().store.append('s', [anOp({ opId })]);
      expect(await push('legacy')).toEqual([{ kind: 'stored', seq: 2n }]);
      expect(await push('legacy')).toEqual([{ kind: 'existing', seq: 2n }]);
      expect(await push('fresh')).toEqual([{ kind: 'stored', seq: 3n }]);
      const stored = await readAll(spec.open().store, 's', 10);
      expect(stored.map(({ op }) => op.opId)).toEqual(['legacy', 'legacy', 'fresh']);
    },
  );

  dynamodbTest(
    'RLY-13: an ADD-allocating relay that takes two seqs meanwhile is overwritten nowhere, and the counter never goes back',
    async ({ endpoint }) => {
      const spec = await SpecStore.make(endpoint);
      const { store, client, rounds } = spec.open();
      await store.append('s', someOps(3));
      const counters: bigint[] = [];
      client.between = async ({ name }, pass) => {
        if (name === ROUND && rounds.length === 1) for (const seq of ['4', '5']) expect(await addOne(spec)).toBe(seq);
        counters.push(BigInt((await spec.counter('s')) ?? '-1'));
        return pass();
      };
      expect(await store.append('s', [anOp({ opId: 'new' })])).toEqual([{ kind: 'stored', seq: 6n }]);
      expect(rounds).toEqual(['stored', 'lost', 'gap', 'stored']);
      expect(counters.every((counter, i) => i === 0 || counter >= (counters[i - 1] as bigint))).toBe(true);
      for (const seq of [4n, 5n]) await putOnce(spec, seq);
      const ids = (await readAll(spec.open().store, 's', 10)).map(({ op }) => op.opId);
      expect(ids).toEqual(['op-1', 'op-2', 'op-3', 'add-4', 'add-5', 'new']);
    },
  );

  dynamodbTest(
    'RLY-4: a counter without a next seq is a loud fault, and nothing wraps around',
    async ({ endpoint }) => {
      const spec = await SpecStore.make(endpoint);
      await spec.plantCounter('s', I64_MAX);
      const { store, rounds } = spec.open();
      await expect(store.append('s', someOps(1))).rejects.toMatchObject({ code: 'corrupt', outcome: 'not-done' });
      await spec.plantCounter('near', I64_MAX - 1n);
      await spec.plant('near', I64_MAX - 1n, anOp({ opId: 'old' }));
      await expect(store.append('near', someOps(2))).rejects.toMatchObject({ code: 'corrupt', outcome: 'partly' });
      expect(rounds).toEqual(['stored']);
    },
  );

  dynamodbTest(
    'RLY-7: a counter that is no number is a loud fault of appends and of the head; reads go on, and appends once it is set',
    async ({ endpoint }) => {
      const spec = await SpecStore.make(endpoint);
      await spec.open().store.append('s', someOps(3));
      await spec.put({ ...itemKey('s', 0n), next_seq: { S: 'three' } });
      const { store } = spec.open();
      const loud = { code: 'corrupt', outcome: 'not-done', message: expect.stringContaining('next_seq') };
      await expect(store.append('s', [anOp({ opId: 'new' })])).rejects.toMatchObject(loud);
      await expect(store.head('s')).rejects.toMatchObject(loud);
      expect((await store.read('s', 0n, 10)).next).toBe(3n);
      expect((await store.append('other', someOps(1))).length).toBe(1);
      await spec.plantCounter('s', 3n);
      expect(await store.append('s', [anOp({ opId: 'new' })])).toEqual([{ kind: 'stored', seq: 4n }]);
    },
  );
});

describe('writers that meet', () => {
  dynamodbTest(
    'RLY-3: an append that was held before its write lands above the one that overtook it, checking that one’s op',
    async ({ endpoint }) => {
      const spec = await SpecStore.make(endpoint);
      const [a, b, reader] = [spec.open(), spec.open(), spec.open().store];
      a.client.between = once(ROUND, async (_, pass) => {
        expect(await b.store.append('s', [anOp({ opId: 'b' })])).toEqual([{ kind: 'stored', seq: 1n }]);
        expect((await reader.read('s', 0n, 10)).next).toBe(1n);
        return pass();
      });
      expect(await a.store.append('s', [anOp({ opId: 'a' })])).toEqual([{ kind: 'stored', seq: 2n }]);
      expect(a.rounds).toEqual(['lost', 'stored']);
      expect(checksOf(a)).toEqual(['exists 1']);
      // What cancelled the round said where the counter is.
      expect(a.client.counts()).toEqual({ Query: 2, [ROUND]: 2 });
      expect((await reader.read('s', 1n, 10)).ops.map(({ op }) => op.opId)).toEqual(['a']);
    },
  );

  dynamodbTest(
    'RLY-5: a repeat that lost the counter too answers its own seq in one round, and burns none',
    async ({ endpoint }) => {
      const spec = await SpecStore.make(endpoint);
      await spec.open().store.append('s', [anOp({ opId: 'o1' })]);
      const { store, rounds, client } = spec.open();
      client.between = once(ROUND, async (_, pass) => {
        await spec.open().store.append('s', [anOp({ opId: 'o2' })]);
        return pass();
      });
      expect(await store.append('s', [anOp({ opId: 'o1' })])).toEqual([{ kind: 'existing', seq: 1n }]);
      expect(rounds).toEqual(['claimed']);
      expect(await store.append('s', [anOp({ opId: 'o3' })])).toEqual([{ kind: 'stored', seq: 3n }]);
      expect(rounds).toEqual(['claimed', 'stored']);
    },
  );

  dynamodbTest(
    'RLY-18, RLY-5: 8 writers that push the same 50 ops agree on each seq, and each is stored once',
    async ({ endpoint }) => {
      const spec = await SpecStore.make(endpoint);
      const pushed = await Promise.all(
        Array.from({ length: 8 }, () => spec.open({ contentionRounds: 10_000 }).store.append('s', someOps(50))),
      );
      const stored = await readAll(spec.open().store, 's', 100);
      expect(stored.map(({ seq }) => seq)).toEqual(someOps(50).map((_, i) => BigInt(i + 1)));
      const places = new Map(stored.map(({ seq, op }) => [op.opId, seq]));
      for (const outcomes of pushed)
        expect(outcomes.map(({ seq }) => seq)).toEqual(someOps(50).map(({ opId }) => places.get(opId)));
    },
  );

  dynamodbTest(
    'RLY-7: appends of one process take turns, in their order, and lose no round to each other',
    async ({ endpoint }) => {
      const { store, rounds } = (await SpecStore.make(endpoint)).open();
      const pushed = await Promise.all(['a', 'b', 'c', 'd'].map((prefix) => store.append('s', someOps(3, prefix))));
      expect(pushed.flat().map(({ seq }) => seq)).toEqual(someOps(12).map((_, i) => BigInt(i + 1)));
      expect(rounds).toEqual(['stored', 'stored', 'stored', 'stored']);
    },
  );

  dynamodbTest(
    'RLY-11: rounds lost in a row are counted, with a wait of its own after each, and their end is unavailable',
    async ({ endpoint }) => {
      const spec = await SpecStore.make(endpoint);
      const { store, rounds, client, time, logged } = spec.open({ contentionRounds: 5 });
      client.between = async (sent, pass) => {
        if (sent.name === ROUND) throw FAILURES.conflict(sent);
        return pass();
      };
      const startedAtMs = time.monotonic();
      await expect(store.append('s', someOps(1))).rejects.toMatchObject({
        code: 'unavailable',
        outcome: 'not-done',
        retryAfterMs: 1000,
      });
      expect(rounds).toEqual(Array(6).fill('conflict'));
      expect(time.slept.length).toBe(5);
      // All of them 0 would be no jitter.
      expect(new Set(time.slept).size).toBe(5);
      expect(time.monotonic() - startedAtMs).toBeLessThan(5 + 4 * 80);
      expect(time.slept[0]).toBeLessThan(5);
      expect(logged.at(-1)).toMatchObject({ level: 'warn', fields: { stream: 's', bound: 5 } });
      expect(logged.at(-1)?.message).toContain('RELAY_CONTENTION_ROUNDS');
    },
  );

  dynamodbTest(
    'RLY-11: a table that throttles on and on gets a bounded and definite answer, and takes the push afterwards',
    async ({ endpoint }) => {
      const { store, client, rounds, time } = (await SpecStore.make(endpoint)).open();
      const refused = { code: 'unavailable', outcome: 'not-done', retryAfterMs: 1000 };
      client.between = async ({ name }, pass) => {
        if (name === ROUND) throw FAILURES.throttled();
        return pass();
      };
      await expect(store.append('s', someOps(1))).rejects.toMatchObject(refused);
      expect(rounds).toEqual(Array(101).fill('throttled'));
      expect(time.monotonic()).toBeLessThan(100_000);
      // What the SDK was answered for its last attempt of a read.
      client.between = async () => {
        throw Object.assign(named('ProvisionedThroughputExceededException'), { $metadata: { attempts: 3 } });
      };
      await expect(store.append('s', someOps(1))).rejects.toMatchObject(refused);
      client.between = (_, pass) => pass();
      expect(await store.append('s', someOps(1))).toEqual([{ kind: 'stored', seq: 1n }]);
    },
  );

  dynamodbTest(
    'RLY-11: throttled rounds are logged at most once in 10 s, with how many there were',
    async ({ endpoint }) => {
      const { store, client, time, logged } = (await SpecStore.make(endpoint)).open();
      let throttles = 3;
      client.between = async (sent, pass) => {
        if (sent.name === ROUND && throttles-- > 0) throw FAILURES.throttled();
        return pass();
      };
      await store.append('s', someOps(1, 'a'));
      expect(logged).toMatchObject([{ level: 'warn', fields: { stream: 's', rounds: 1 } }]);
      time.advance(10_000);
      throttles = 1;
      await store.append('other', someOps(1, 'b'));
      expect(logged.slice(1)).toMatchObject([{ level: 'warn', fields: { stream: 'other', rounds: 3 } }]);
    },
  );

  dynamodbTest(
    'RLY-8, RLY-11: a writer that lost twice in a row tries with one op, and goes on with full rounds',
    async ({ endpoint }) => {
      const spec = await SpecStore.make(endpoint);
      const other = spec.open().store;
      const { store, client, rounds } = spec.open();
      client.between = async (sent, pass) => {
        if (sent.name === ROUND && rounds.length < 3)
          await other.append('s', [anOp({ opId: `other-${rounds.length}` })]);
        return pass();
      };
      await store.append('s', someOps(60));
      expect(rounds).toEqual(['lost', 'lost', 'lost', 'stored', 'stored', 'stored']);
      const sizes = client.sent.flatMap(({ name, input }) =>
        name === ROUND ? [(input['TransactItems'] as object[]).length] : [],
      );
      expect(sizes).toEqual([99, 100, 4, 4, 100, 22]);
    },
  );

  dynamodbTest('RLY-11: a round that stores something begins the count anew', async ({ endpoint }) => {
    const spec = await SpecStore.make(endpoint);
    const { store, rounds, client } = spec.open({ contentionRounds: 2, maxOpsPerRound: 1 });
    let nth = 0;
    client.between = async (sent, pass) => {
      if (sent.name === ROUND && nth++ % 3 < 2) throw FAILURES.conflict(sent);
      return pass();
    };
    expect((await store.append('s', someOps(4))).length).toBe(4);
    expect(rounds.filter((end) => end === 'conflict').length).toBe(8);
  });

  dynamodbTest(
    'RLY-11: a round that brings something to light ends the row of lost ones, but not for ever',
    async ({ endpoint }) => {
      const spec = await SpecStore.make(endpoint);
      await spec.plantCounter('s', 4n);
      const { store, client } = spec.open({ contentionRounds: 3 });
      // A table that says of the same op that it is there, and that it is not.
      client.between = async ({ name }, pass) => {
        if (name === ROUND) throw cancelled(['None', 'None', 'ConditionalCheckFailed', 'None']);
        return pass();
      };
      await expect(store.append('s', someOps(1))).rejects.toMatchObject({ code: 'unavailable', outcome: 'not-done' });
      expect(client.counts()[ROUND]).toBe(31);
    },
  );
});

describe('a claim that is there already', () => {
  dynamodbTest(
    'RLY-5: that names the place of another op, as after a restore, is not answered: the op is stored without one',
    async ({ endpoint }) => {
      const spec = await SpecStore.make(endpoint);
      await spec.open().store.append('s', someOps(3));
      // A backup that was cut inside a transaction: op 3 and the counter are lost, and its claim is not.
      await spec.remove('s', 3n);
      await spec.plantCounter('s', 2n);
      await spec.open().store.append('s', [anOp({ opId: 'taker' })]);
      const { store, rounds, logged } = spec.open();
      expect(await store.append('s', someOps(3))).toEqual([
        { kind: 'existing', seq: 1n },
        { kind: 'existing', seq: 2n },
        { kind: 'stored', seq: 4n },
      ]);
      expect(rounds).toEqual(['claimed', 'stored']);
      expect(logged).toMatchObject([{ level: 'warn', fields: { stream: 's', op: 'op-3', owner: 'taker', seq: 3n } }]);
      const stored = await readAll(spec.open().store, 's', 10);
      expect(stored.map(({ op }) => op.opId)).toEqual(['op-1', 'op-2', 'taker', 'op-3']);
    },
  );

  dynamodbTest('RLY-5: is answered once its op is shown, and not before', async ({ endpoint }) => {
    const spec = await SpecStore.make(endpoint);
    await spec.put(claimItem('s', 'op-1', 1n));
    await spec.plantCounter('s', 1n);
    const { store, client, time } = spec.open();
    let looks = 0;
    client.between = async ({ name, input }, pass) => {
      if (name === 'Query' && String(input['KeyConditionExpression']).includes('BETWEEN') && ++looks === 3)
        await spec.plant('s', 1n, anOp());
      return pass();
    };
    expect(await store.append('s', someOps(1))).toEqual([{ kind: 'existing', seq: 1n }]);
    expect(looks).toBe(3);
    expect(time.slept.length).toBe(2);
  });

  dynamodbTest(
    'RLY-10, OPS-6: whose op is not shown by the deadline has an unknown outcome, and one that is shown says nothing of the rest',
    async ({ endpoint }) => {
      const spec = await SpecStore.make(endpoint);
      await spec.put(claimItem('s', 'op-1', 1n));
      await spec.plantCounter('s', 1n);
      const unwanted = new AbortController();
      const { store } = spec.open({ sleeper: { sleep: async () => unwanted.abort() } });
      await expect(store.append('s', someOps(1), unwanted.signal)).rejects.toMatchObject({
        code: 'deadline',
        outcome: 'unknown',
      });
      await spec.plant('s', 1n, anOp());
      const { store: other, client, rounds } = spec.open();
      client.between = async (sent, pass) => {
        if (sent.name === ROUND && rounds.length === 1) throw named('AccessDeniedException');
        return pass();
      };
      await expect(other.append('s', someOps(2))).rejects.toMatchObject({ code: 'misconfigured', outcome: 'partly' });
    },
  );

  dynamodbTest(
    'RLY-19, RLY-5: that an erasure takes away while its op is waited for leaves the op to be stored anew',
    async ({ endpoint }) => {
      const spec = await SpecStore.make(endpoint);
      await spec.open().store.append('s', someOps(1));
      const { store, client, rounds } = spec.open();
      client.between = once(ROUND, async (_, pass) => {
        try {
          return await pass();
        } finally {
          await spec.open().store.erase('s');
        }
      });
      expect(await store.append('s', someOps(1))).toEqual([{ kind: 'stored', seq: 2n }]);
      expect(rounds).toEqual(['claimed', 'gap', 'stored']);
    },
  );

  dynamodbTest('RLY-5: is read back where the cancelled round did not bring it along', async ({ endpoint }) => {
    const spec = await SpecStore.make(endpoint);
    await spec.open().store.append('s', someOps(2));
    const { store, client } = spec.open();
    client.between = async (_, pass) =>
      pass().catch((thrown) => {
        for (const reason of thrown.CancellationReasons ?? []) delete reason.Item;
        throw thrown;
      });
    expect(await store.append('s', someOps(2))).toEqual([
      { kind: 'existing', seq: 1n },
      { kind: 'existing', seq: 2n },
    ]);
    expect(client.counts()).toEqual({ [ROUND]: 1, BatchGetItem: 1, Query: 2 + 1 });
  });

  dynamodbTest('RLY-5: that is gone when it is read back leaves the op in', async ({ endpoint }) => {
    const spec = await SpecStore.make(endpoint);
    const { store, client, rounds } = spec.open();
    client.between = once(ROUND, async () => {
      throw cancelled(['None', 'ConditionalCheckFailed', 'None']);
    });
    expect(await store.append('s', someOps(1))).toEqual([{ kind: 'stored', seq: 1n }]);
    expect(rounds).toEqual(['claimed', 'stored']);
  });
});

describe('a round without an answer', () => {
  dynamodbTest('RLY-5: that was stored is found by its claims, and answers its own seqs', async ({ endpoint }) => {
    const spec = await SpecStore.make(endpoint);
    const { store, client, rounds } = spec.open();
    client.between = once(ROUND, async (_, pass) => {
      await pass();
      throw FAILURES.unanswered();
    });
    expect((await store.append('s', someOps(60))).map(({ seq }) => seq)).toEqual(
      someOps(60).map((_, i) => BigInt(i + 1)),
    );
    expect(rounds).toEqual(['unanswered', 'claimed', 'stored']);
    expect((await readAll(spec.open().store, 's', 100)).length).toBe(60);
  });

  dynamodbTest(
    'RLY-5: that commits late, behind the one planned after it, stores nothing twice',
    async ({ endpoint }) => {
      const spec = await SpecStore.make(endpoint);
      const { store, client } = spec.open();
      let late = (): Promise<unknown> => Promise.resolve();
      client.between = once(ROUND, async (_, pass) => {
        late = pass;
        throw FAILURES.unanswered();
      });
      expect(await store.append('s', someOps(2))).toEqual([
        { kind: 'stored', seq: 1n },
        { kind: 'stored', seq: 2n },
      ]);
      await expect(late()).rejects.toMatchObject({ name: 'TransactionCanceledException' });
      expect((await readAll(spec.open().store, 's', 10)).length).toBe(2);
    },
  );

  dynamodbTest(
    'OPS-6: is one whose repeats by the SDK went unanswered before the last was refused',
    async ({ endpoint }) => {
      const spec = await SpecStore.make(endpoint);
      const { store, client } = spec.open({ contentionRounds: 0 });
      client.between = async (sent, pass) => {
        if (sent.name === ROUND) throw Object.assign(FAILURES.conflict(sent), { $metadata: { attempts: 2 } });
        return pass();
      };
      await expect(store.append('s', someOps(1))).rejects.toMatchObject({ code: 'unavailable', outcome: 'unknown' });
    },
  );

  dynamodbTest('RLY-5: of an op without a claim may store it twice, and says so', async ({ endpoint }) => {
    const spec = await SpecStore.make(endpoint);
    await spec.put({ ...claimItem('s', 'intruder', 77n), ...itemKey('s', claimSeq('victim')) });
    const { store, client, logged, rounds } = spec.open();
    client.between = async ({ name }, pass) => {
      const answer = await pass();
      if (name === ROUND && rounds.length === 1) throw FAILURES.unanswered();
      return answer;
    };
    expect(await store.append('s', [anOp({ opId: 'victim' })])).toEqual([{ kind: 'stored', seq: 2n }]);
    expect(logged.at(-1)).toMatchObject({
      message: expect.stringContaining('stored twice'),
      fields: { op: 'victim', seq: 2n },
    });
  });
});

describe('faults of an append', () => {
  for (const [name, code] of [
    ['AccessDeniedException', 'misconfigured'],
    ['ResourceNotFoundException', 'misconfigured'],
    ['ValidationException', 'misconfigured'],
    ['IdempotentParameterMismatchException', 'internal'],
  ])
    dynamodbTest(
      `DDP-6, OPS-6: ${name} is ${code} and not done, or partly when ops before it are stored`,
      async ({ endpoint }) => {
        const spec = await SpecStore.make(endpoint);
        const { store, client } = spec.open({ maxOpsPerRound: 2 });
        let nth = 0;
        client.between = async (sent, pass) => {
          if (sent.name === ROUND && nth++ !== 1) throw named(name as string);
          return pass();
        };
        await expect(store.append('s', someOps(3))).rejects.toMatchObject({ code, outcome: 'not-done' });
        await expect(store.append('s', someOps(3))).rejects.toMatchObject({ code, outcome: 'partly' });
      },
    );

  dynamodbTest(
    'RLY-12: an op that fits no item of its stream is too large before anything of it is sent; ops before it are stored',
    async ({ endpoint }) => {
      const { store, client } = (await SpecStore.make(endpoint)).open();
      // The store's refusal does not know how long the stream's id is.
      const stream = 's'.repeat(2048);
      const large = anOp({ opId: 'large', value: 'v'.repeat(408_000) });
      expect(store.refusal(large)).toBeNull();
      const refused = { code: 'too_large', message: expect.stringContaining('"large"') };
      await expect(store.append(stream, [large, anOp()])).rejects.toMatchObject({ ...refused, outcome: 'not-done' });
      expect(client.counts()).toEqual({});
      await expect(store.append(stream, [anOp(), large, anOp({ opId: 'behind' })])).rejects.toMatchObject({
        ...refused,
        outcome: 'partly',
      });
      expect(client.counts()).toEqual({ Query: 2, [ROUND]: 1 });
      expect((await readAll(store, stream, 10)).map(({ op }) => op.opId)).toEqual(['op-1']);
      expect(await store.append(stream, [anOp(), { ...large, value: 'small' }])).toEqual([
        { kind: 'existing', seq: 1n },
        { kind: 'stored', seq: 2n },
      ]);
    },
  );

  dynamodbTest(
    'RLY-12: a size that the table alone refuses is tried once, burns no seq, and leaves the op id as it was',
    async ({ endpoint }) => {
      const { store, client } = (await SpecStore.make(endpoint)).open();
      client.between = once(ROUND, async () => {
        throw cancelled(['None', 'None', 'ValidationError'], 'Item size has exceeded the maximum allowed size');
      });
      await expect(store.append('s', someOps(1))).rejects.toMatchObject({
        code: 'internal',
        outcome: 'not-done',
        message: expect.stringContaining('Item size has exceeded'),
      });
      expect(client.counts()[ROUND]).toBe(1);
      expect(await store.append('s', someOps(1))).toEqual([{ kind: 'stored', seq: 1n }]);
    },
  );

  dynamodbTest(
    'RLY-1: a stream whose id no key can hold is refused by writes, and empty for reads',
    async ({ endpoint }) => {
      const { store } = (await SpecStore.make(endpoint)).open();
      for (const stream of ['', 's'.repeat(2049)]) {
        await expect(store.append(stream, someOps(1))).rejects.toMatchObject({
          code: 'malformed',
          outcome: 'not-done',
        });
        expect(await store.read(stream, 3n, 10)).toEqual({ ops: [], next: 3n });
        expect([await store.head(stream), await store.erase(stream)]).toEqual([0n, 0n]);
        expect(await store.describe(stream)).toEqual({ head: 0n, burned: 0n });
      }
      expect((await store.append('s'.repeat(2048), someOps(1))).length).toBe(1);
    },
  );
});

describe('an append that nobody wants any more', () => {
  dynamodbTest('RLY-10: sends no further round, keeps what is stored, and says partly', async ({ endpoint }) => {
    const spec = await SpecStore.make(endpoint);
    const unwanted = new AbortController();
    const sleeper = { sleep: async () => unwanted.abort() };
    const { store, client, rounds } = spec.open({ maxOpsPerRound: 2, sleeper });
    client.between = async (sent, pass) => {
      if (sent.name === ROUND && rounds.length === 1) throw FAILURES.conflict(sent);
      return pass();
    };
    await expect(store.append('s', someOps(9), unwanted.signal)).rejects.toMatchObject({
      code: 'deadline',
      outcome: 'partly',
    });
    expect(rounds).toEqual(['stored', 'conflict']);
    expect((await readAll(spec.open().store, 's', 10)).length).toBe(2);
  });

  dynamodbTest(
    'RLY-10: is answered while its round is in flight, as unknown; the round may still store it',
    async ({ endpoint }) => {
      const spec = await SpecStore.make(endpoint);
      const { store, client, rounds } = spec.open();
      const unwanted = new AbortController();
      let finish = (): Promise<unknown> => Promise.resolve();
      client.between = once(ROUND, (_, pass) => {
        finish = pass;
        unwanted.abort();
        return new Promise(() => {});
      });
      await expect(store.append('s', someOps(2), unwanted.signal)).rejects.toMatchObject({
        code: 'deadline',
        outcome: 'unknown',
      });
      expect(rounds).toEqual(['unanswered']);
      await finish();
      expect(await store.append('s', someOps(2))).toEqual([
        { kind: 'existing', seq: 1n },
        { kind: 'existing', seq: 2n },
      ]);
    },
  );

  dynamodbTest(
    'RLY-10, OPS-6: is not done when its round still waits to be sent, or was only ever throttled',
    async ({ endpoint }) => {
      const spec = await SpecStore.make(endpoint);
      const { store, client, rounds } = spec.open();
      const unwanted = new AbortController();
      client.between = once(ROUND, (_sent, _pass, options) => {
        options?.mayArrive?.(true);
        options?.mayArrive?.(false);
        unwanted.abort();
        return new Promise(() => {});
      });
      await expect(store.append('s', someOps(2), unwanted.signal)).rejects.toMatchObject({
        code: 'deadline',
        outcome: 'not-done',
      });
      expect(rounds).toEqual(['throttled']);
    },
  );

  dynamodbTest('RLY-10: is told of it in its calls, and not done before its first round', async ({ endpoint }) => {
    const spec = await SpecStore.make(endpoint);
    const { store, client } = spec.open();
    const unwanted = new AbortController();
    let signal: AbortSignal | undefined;
    client.between = (_, __, options) => {
      signal = options?.abortSignal;
      unwanted.abort();
      return Promise.reject(named('AbortError'));
    };
    await expect(store.append('s', someOps(1), unwanted.signal)).rejects.toMatchObject({
      code: 'deadline',
      outcome: 'not-done',
    });
    expect(signal?.aborted).toBe(true);
    client.counts();
    await expect(store.append('s', someOps(1), AbortSignal.abort())).rejects.toMatchObject({
      code: 'deadline',
      outcome: 'not-done',
    });
    expect(client.counts()).toEqual({});
  });

  dynamodbTest('RLY-10: is told in the log, at most once in 10 s, with how many there were', async ({ endpoint }) => {
    const spec = await SpecStore.make(endpoint);
    const { store, time, logged } = spec.open();
    for (const ms of [0, 5000, 5000]) {
      time.advance(ms);
      await expect(store.append('s', someOps(1), AbortSignal.abort())).rejects.toMatchObject({ code: 'deadline' });
    }
    await expect(store.append('', someOps(1))).rejects.toMatchObject({ code: 'malformed' });
    expect(logged).toMatchObject([
      { level: 'warn', fields: { stream: 's', appends: 1 } },
      { level: 'warn', fields: { stream: 's', appends: 2 } },
    ]);
  });

  dynamodbTest('RLY-10: leaves its place in the queue of its stream', async ({ endpoint }) => {
    const spec = await SpecStore.make(endpoint);
    const { store, client } = spec.open();
    const unwanted = new AbortController();
    let release = (): void => {};
    const held = new Promise<void>((resolve) => (release = resolve));
    client.between = once(ROUND, async (_, pass) => {
      await held;
      return pass();
    });
    const first = store.append('s', someOps(1, 'first'));
    const second = store.append('s', someOps(1, 'second'), unwanted.signal);
    const third = store.append('s', someOps(1, 'third'));
    unwanted.abort();
    await expect(second).rejects.toMatchObject({ code: 'deadline', outcome: 'not-done' });
    release();
    expect([await first, await third]).toEqual([
      [{ kind: 'stored', seq: 1n }],
      [{ kind: 'stored', seq: 2n }],
    ] satisfies AppendOutcome[][]);
  });
});

const FAILURES = {
  /** As many reasons as the round has items. */
  conflict: ({ input }: Sent) =>
    cancelled((input['TransactItems'] as object[]).map((_, i) => (i === 0 ? 'TransactionConflict' : 'None'))),
  throttled: () => named('ThrottlingException'),
  unanswered: () => Object.assign(named('TimeoutError'), { $metadata: { attempts: 3 } }),
};

function named(name: string): Error {
  return Object.assign(new Error(`said by the test: ${name}`), { name, $metadata: { attempts: 1 } });
}

function cancelled(codes: readonly string[], message?: string): Error {
  const reasons = codes.map((code) => ({
    Code: code,
    ...(message === undefined || code === 'None' ? {} : { Message: message }),
  }));
  return Object.assign(named('TransactionCanceledException'), { CancellationReasons: reasons });
}

/** Does that in place of the first such call, and lets all others pass. */
function once(name: string, between: Between): Between {
  let isDone = false;
  return (sent, pass, options) => {
    if (sent.name !== name || isDone) return pass();
    isDone = true;
    return between(sent, pass, options);
  };
}

/** What each round demanded of the op before it. */
function checksOf({ client }: Pick<OpenedStore, 'client'>): string[] {
  const items = client.sent
    .filter(({ name }) => name === ROUND)
    .flatMap(({ input }) => input['TransactItems'] as object[]);
  return items.flatMap((item) => {
    const { ConditionCheck: check } = item as {
      ConditionCheck?: { ConditionExpression: string; Key: { seq: { N: string } } };
    };
    return check === undefined
      ? []
      : [`${check.ConditionExpression.replace(/^attribute_|\(.*$/g, '')} ${check.Key.seq.N}`];
  });
}

async function addOne(spec: SpecStore): Promise<string | undefined> {
  const { Attributes } = await spec.tables.client.send(
    new UpdateItemCommand({
      TableName: spec.tables.opsTable,
      Key: itemKey('s', 0n),
      UpdateExpression: 'ADD next_seq :one',
      ExpressionAttributeValues: { ':one': { N: '1' } },
      ReturnValues: 'UPDATED_NEW',
    }),
  );
  return Attributes?.['next_seq']?.N;
}

/** As an ADD-allocating relay puts the op whose seq it took before. */
async function putOnce(spec: SpecStore, seq: bigint): Promise<void> {
  const command = new PutItemCommand({
    TableName: spec.tables.opsTable,
    Item: opItem('s', seq, anOp({ opId: `add-${seq}` })),
    ConditionExpression: 'attribute_not_exists(stream_id)',
  });
  await spec.tables.client.send(command);
  await expect(spec.tables.client.send(command)).rejects.toBeInstanceOf(ConditionalCheckFailedException);
}

describe('calls while they are wanted', () => {
  it('RLY-10: answer, or fail, as they do', async () => {
    const { signal } = new AbortController();
    expect(await untilAborted(undefined, async (options) => options)).toEqual({});
    expect(await untilAborted(signal, async (options) => options)).toEqual({ abortSignal: signal });
    await expect(untilAborted(signal, () => Promise.reject(new Error('failed')))).rejects.toThrow('failed');
  });

  it('RLY-10: do not begin when nobody waits', async () => {
    const calls = jest.fn();
    await expect(untilAborted(AbortSignal.abort(), calls)).rejects.toBeInstanceOf(Aborted);
    expect(calls).not.toHaveBeenCalled();
  });

  it('RLY-10: are left alone when nobody waits any more, also if they say so themselves', async () => {
    const [silent, speaking] = [new AbortController(), new AbortController()];
    const left = untilAborted(silent.signal, () => new Promise(() => {}));
    silent.abort();
    await expect(left).rejects.toBeInstanceOf(Aborted);
    const told = untilAborted(speaking.signal, ({ abortSignal }) => {
      return new Promise((_, reject) => abortSignal?.addEventListener('abort', () => reject(new Error('aborted'))));
    });
    speaking.abort();
    await expect(told).rejects.toBeInstanceOf(Aborted);
  });
});

describe('a conditional append', () => {
  const storedAt = (seq: bigint) => ({ kind: 'appended', outcomes: [{ kind: 'stored', seq }] });

  dynamodbTest('CON-7: without a rival it is one transaction, and a refusal writes nothing', async ({ endpoint }) => {
    const { store, client } = (await SpecStore.make(endpoint)).open();
    await store.append('s', someOps(1));
    client.counts();
    expect(await store.appendIf('s', someOps(1, 'a'), 1n)).toEqual(storedAt(2n));
    expect(client.counts()).toEqual({ [ROUND]: 1 });
    expect(await store.appendIf('s', someOps(1, 'b'), 1n)).toEqual({ kind: 'head_differs', head: 2n });
    expect(client.counts()).toEqual({ Query: 2, TransactGetItems: 1 });
  });

  dynamodbTest('CON-7: it passes burned seqs at the end, which no pull does, but no op', async ({ endpoint }) => {
    const spec = await SpecStore.make(endpoint);
    const { store } = spec.open();
    await store.append('s', someOps(2));
    await spec.plantCounter('s', 150n);
    expect((await store.read('s', 0n, 10)).next).toBe(2n);
    expect(await store.appendIf('s', someOps(1, 'a'), 1n)).toEqual({ kind: 'head_differs', head: 150n });
    expect(await store.appendIf('s', someOps(1, 'a'), 2n)).toEqual(storedAt(151n));
    expect(await store.appendIf('s', someOps(1, 'b'), 2n)).toEqual({ kind: 'head_differs', head: 151n });
  });

  dynamodbTest('CON-7: a lost counter does not make an old head right', async ({ endpoint }) => {
    const spec = await SpecStore.make(endpoint);
    const { store } = spec.open();
    await store.append('s', someOps(2));
    await spec.remove('s', 0n);
    for (const one of [spec.open().store, store])
      expect(await one.appendIf('s', someOps(1, 'a'), 0n)).toEqual({ kind: 'head_differs', head: 2n });
    expect(await store.appendIf('s', someOps(1, 'a'), 2n)).toEqual(storedAt(3n));
  });

  dynamodbTest('CON-7: ops that need two rounds are refused before anything is sent', async ({ endpoint }) => {
    const { store, client } = (await SpecStore.make(endpoint)).open({ maxOpsPerRound: 2 });
    const large = someOps(2).map((op) => ({ ...op, value: 'x'.repeat(200_000) }));
    for (const [ops, why] of [[someOps(3), 'MAX_OPS_PER_ROUND is 2'] as const, [large, 'too large'] as const]) {
      const refusal = { code: 'too_large', outcome: 'not-done', message: expect.stringContaining(why) };
      await expect(store.appendIf('s', ops, 0n)).rejects.toMatchObject(refusal);
    }
    expect(client.sent).toEqual([]);
  });
});
