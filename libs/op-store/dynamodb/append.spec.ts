// What an append reports about its ops when something goes wrong. The other cases are in append.all.spec.ts.
import { setImmediate } from 'node:timers/promises';
import { serverTests } from '@tidemark/tools-services/testing';
import { claimSeq } from '@tidemark/wire';
import { SpecStore } from '../testing/dynamodb/store.ts';
import { anOp, someOps } from '../testing/index.ts';
import { claimItem, itemKey } from './op-row.ts';

const dynamodbTest = serverTests('dynamodb');

const ROUND = 'TransactWriteItems';

const named = (name: string): Error => Object.assign(new Error(name), { name });

dynamodbTest(
  'RLY-5: an op whose claim belongs to another op id is stored without one, and never gets the seq of the other',
  async ({ endpoint }) => {
    const spec = await SpecStore.make(endpoint);
    const foreign = { ...claimItem('s', 'intruder', 77n), ...itemKey('s', claimSeq('victim')) };
    await spec.put(foreign);
    const opened = spec.open();
    const { store, rounds, logged } = opened;
    expect(await store.append('s', [anOp({ opId: 'victim' })])).toEqual([{ kind: 'stored', seq: 1n }]);
    expect(rounds).toEqual(['claimed', 'stored']);
    expect(logged).toMatchObject([{ level: 'warn', fields: { stream: 's', op: 'victim', owner: 'intruder' } }]);
    expect(await spec.open().store.append('s', [anOp({ opId: 'victim' })])).toEqual([{ kind: 'stored', seq: 2n }]);
    expect(await spec.item('s', claimSeq('victim'))).toEqual(foreign);
    expect(opened.collisions).toBe(1);
  },
);

dynamodbTest(
  'RLY-5, OPS-6: a claim whose op is never shown fails the append after about a second, with an unknown outcome',
  async ({ endpoint }) => {
    const spec = await SpecStore.make(endpoint);
    await spec.put(claimItem('s', 'op-1', 1n));
    await spec.plantCounter('s', 1n);
    const { store, time } = spec.open();
    await expect(store.append('s', someOps(1))).rejects.toMatchObject({
      code: 'unavailable',
      outcome: 'unknown',
      message: expect.stringContaining('seq 1'),
    });
    // The stream waits for it; no longer than its waits can come to, whatever their jitter.
    expect(time.slept.length).toBe(20);
    expect(time.monotonic()).toBeLessThan(1750);
  },
);

dynamodbTest(
  'OPS-6: a fault after an unanswered round has an unknown outcome, even if the fault itself is certain',
  async ({ endpoint }) => {
    const spec = await SpecStore.make(endpoint);
    const { store, client } = spec.open();
    let nth = 0;
    client.between = async ({ name }, pass) => {
      if (name === ROUND && nth++ === 0) throw named('TimeoutError');
      if (name === 'Query' && nth > 0) throw named('AccessDeniedException');
      return pass();
    };
    await expect(store.append('s', someOps(1))).rejects.toMatchObject({ code: 'misconfigured', outcome: 'unknown' });
  },
);

dynamodbTest('CON-7: the repeat of an op without a claim is not said to be unstored', async ({ endpoint }) => {
  const spec = await SpecStore.make(endpoint);
  const { store } = spec.open();
  await spec.put({ ...claimItem('s', 'op-1', 9n), op_id: { S: 'another id with this hash' } });
  expect(await store.appendIf('s', someOps(1), 0n)).toEqual({
    kind: 'appended',
    outcomes: [{ kind: 'stored', seq: 1n }],
  });
  await expect(store.appendIf('s', someOps(1), 0n)).rejects.toMatchObject({ code: 'conflict', outcome: 'unknown' });
});

dynamodbTest('OPS-6: a refusal after a stored round has the outcome partly', async ({ endpoint }) => {
  const { store, client, rounds } = (await SpecStore.make(endpoint)).open({ maxOpsPerRound: 1 });
  client.between = (_, pass) => (rounds.length > 0 ? Promise.reject(named('AccessDeniedException')) : pass());
  await expect(store.append('s', someOps(2))).rejects.toMatchObject({ code: 'misconfigured', outcome: 'partly' });
});

dynamodbTest(
  'RLY-10: an append stays unknown if its retry of an unanswered round is never sent',
  async ({ endpoint }) => {
    const { store, client, rounds } = (await SpecStore.make(endpoint)).open();
    const deadline = new AbortController();
    client.between = async ({ name }, pass, sending) => {
      if (name !== ROUND) return pass();
      if (rounds.length === 0) throw named('TimeoutError');
      sending?.mayArrive?.(false);
      deadline.abort();
      return new Promise(() => {});
    };
    await expect(store.append('s', someOps(1), deadline.signal)).rejects.toMatchObject({ outcome: 'unknown' });
    expect(rounds).toEqual(['unanswered', 'throttled']);
  },
);

dynamodbTest('OPS-6: a refused retry of an unanswered attempt leaves the outcome unknown', async ({ endpoint }) => {
  const spec = await SpecStore.make(endpoint);
  const CancellationReasons = [{ Code: 'TransactionConflict' }, { Code: 'None' }, { Code: 'None' }];
  for (const name of ['ThrottlingException', 'TransactionCanceledException']) {
    const { store, client, rounds } = spec.open();
    client.between = async (sent, pass) => {
      if (rounds.length > 0) throw named('AccessDeniedException');
      if (sent.name === ROUND) throw Object.assign(named(name), { CancellationReasons, $metadata: { attempts: 2 } });
      return pass();
    };
    await expect(store.append('s', someOps(1))).rejects.toMatchObject({ code: 'misconfigured', outcome: 'unknown' });
  }
});

dynamodbTest('OPS-6: a throttled round after an unanswered one leaves the outcome unknown', async ({ endpoint }) => {
  const { store, client, rounds } = (await SpecStore.make(endpoint)).open();
  client.between = async ({ name }, pass) => {
    if (rounds.length === 2) throw named('AccessDeniedException');
    if (name === ROUND) throw named(rounds.length === 0 ? 'TimeoutError' : 'ThrottlingException');
    return pass();
  };
  await expect(store.append('s', someOps(1))).rejects.toMatchObject({ code: 'misconfigured', outcome: 'unknown' });
  expect(rounds).toEqual(['unanswered', 'throttled']);
});

dynamodbTest('OPS-6: an op that is too large fails the append, also after others are stored', async ({ endpoint }) => {
  const { store } = (await SpecStore.make(endpoint)).open();
  const ops = [anOp({ opId: 'small' }), anOp({ opId: 'large', value: 'x'.repeat(410 * 1024) })];
  await expect(store.append('s', ops)).rejects.toMatchObject({ code: 'too_large', outcome: 'partly' });
});

dynamodbTest('RLY-5: an op is stored if its claim names the seq of another op', async ({ endpoint }) => {
  const spec = await SpecStore.make(endpoint);
  const { store } = spec.open();
  await store.append('s', [anOp({ opId: 'other' })]);
  await spec.put(claimItem('s', 'op-1', 1n));
  expect(await store.seqOf('s', 'op-1')).toBeNull();
  expect(await store.append('s', someOps(1))).toEqual([{ kind: 'stored', seq: 2n }]);
});

for (const { damage, newest, left } of [
  { damage: 'lost', newest: 1n, left: null },
  { damage: 'lost, and the stream had no op', newest: null, left: null },
  { damage: 'lowered to the newest op', newest: 1n, left: 1n },
  { damage: 'lowered to a burned seq', newest: 1n, left: 3n },
])
  dynamodbTest(
    `RLY-7b: an append stays above another writer's op, if its slow read finds the counter ${damage}`,
    async ({ endpoint }) => {
      const spec = await SpecStore.make(endpoint);
      if (newest !== null) await spec.plant('s', newest, anOp({ opId: 'old' }));
      await spec.plantCounter('s', 4n);
      const { store, client } = spec.open();
      const otherCalls: Promise<unknown>[] = [];
      client.between = async ({ input }, pass) => {
        const readsCounter = String(input['KeyConditionExpression']).endsWith('seq = :a');
        if (!readsCounter) {
          const response = pass();
          otherCalls.push(response);
          return response;
        }
        await setImmediate();
        await Promise.all(otherCalls);
        expect(await spec.open().store.append('s', [anOp({ opId: 'rival' })])).toEqual([{ kind: 'stored', seq: 5n }]);
        await (left === null ? spec.remove('s', 0n) : spec.plantCounter('s', left));
        return pass();
      };
      expect(await store.append('s', someOps(1))).toEqual([{ kind: 'stored', seq: 6n }]);
    },
  );
