import { serverTests } from '@tidemark/tools-services/testing';
import { claimSeq } from '@tidemark/wire';
import { anOp, someOps } from '../testing/index.ts';
import { type Item, claimItem } from './op-row.ts';
import { JUDGE, range, seqsOf, withOps } from '../testing/dynamodb/reads.ts';
import { SpecStore } from '../testing/dynamodb/store.ts';

const dynamodbTest = serverTests('dynamodb');

describe('a page', () => {
  dynamodbTest(
    'RLY-1: of 40 ops of 30 kB is one, in order, though the table gives 1 MB at a time',
    async ({ endpoint }) => {
      const { store, client } = (await SpecStore.make(endpoint)).open();
      await store.append(
        's',
        someOps(40).map((op) => ({ ...op, value: 'v'.repeat(30_000) })),
      );
      client.counts();
      const page = await store.read('s', 0n, 100);
      expect(seqsOf(page)).toEqual(range(1, 40));
      expect(page.next).toBe(40n);
      expect(client.counts()).toEqual({ Query: 2 });
    },
  );

  dynamodbTest(
    'RLY-1: of ops of nearly 400 kB goes on at each call, one op if more are not wanted',
    async ({ endpoint }) => {
      const { store } = (await SpecStore.make(endpoint)).open();
      await store.append(
        's',
        someOps(5).map((op) => ({ ...op, value: 'v'.repeat(399_000) })),
      );
      for (let after = 0n; after < 5n; after++) {
        expect(seqsOf(await store.read('s', after, 1))).toEqual([after + 1n]);
        expect(seqsOf(await store.read('s', after, 10, 1))).toEqual([after + 1n]);
      }
      expect(seqsOf(await store.read('s', 0n, 10, 900_000))).toEqual([1n, 2n]);
    },
  );

  dynamodbTest(
    'RLY-1: ends before an op that cannot be read, which is a fault where it is the first',
    async ({ endpoint }) => {
      const spec = await withOps(endpoint, [1, 2, 4], 4n);
      await spec.plant('s', 3n, anOp({ opId: 'corrupt', extra: 'no object' }));
      const { store } = spec.open();
      const page = await store.read('s', 0n, 10);
      expect([seqsOf(page), page.next]).toEqual([[1n, 2n], 2n]);
      for (let n = 0; n < 2; n++)
        await expect(store.read('s', 2n, 10)).rejects.toMatchObject({
          code: 'corrupt',
          message: expect.stringContaining('seq 3'),
        });
      expect(seqsOf(await store.read('s', 3n, 10))).toEqual([4n]);
    },
  );

  dynamodbTest(
    'RLY-1: ends before an op that cannot be read also where the table gives it first in a page of its own',
    async ({ endpoint }) => {
      const spec = await withOps(endpoint, [1, 2], 3n);
      await spec.plant('s', 3n, anOp({ opId: 'corrupt', extra: 'no object' }));
      const { store, client } = spec.open();
      client.between = async ({ name, input }, pass) => {
        const answer = (await pass()) as { Items?: Item[] };
        const isFirst = name === 'Query' && JSON.stringify(input).includes('":a":{"N":"0"}');
        return isFirst ? { Items: answer.Items?.slice(0, 2), LastEvaluatedKey: {} } : answer;
      };
      const page = await store.read('s', 0n, 10);
      expect([seqsOf(page), page.next]).toEqual([[1n, 2n], 2n]);
      expect(client.counts()).toEqual({ Query: 2 });
    },
  );

  dynamodbTest('RLY-9: of a dense stream costs one Query, and nothing is judged', async ({ endpoint }) => {
    const { store, client } = (await SpecStore.make(endpoint)).open();
    await store.append('s', someOps(60));
    client.counts();
    await store.read('s', 0n, 100);
    expect(client.counts()).toEqual({ Query: 1 });
  });
});

describe('a hole', () => {
  dynamodbTest(
    'RLY-9: in each place of a page is judged together with the others, and then known',
    async ({ endpoint }) => {
      const odd = range(1, 400).filter((seq) => seq % 2n === 1n);
      const spec = await withOps(endpoint, odd.map(Number), 400n);
      const { store, client, holes } = spec.open();
      expect(seqsOf(await store.read('s', 0n, 500))).toEqual(odd);
      // 199 holes in groups of 99: one, then the others at once; the counter after each.
      expect(client.counts()).toEqual({ Query: 1 + 2, [JUDGE]: 3 });
      expect(holes.length).toBe(199);
      expect(seqsOf(await store.read('s', 0n, 500))).toEqual(odd);
      expect(client.counts()).toEqual({ Query: 1 });
    },
  );
});

describe('a look ahead', () => {
  dynamodbTest('FLD-2: goes on through the 1 MB of one answer of the table', async ({ endpoint }) => {
    const { store, client } = (await SpecStore.make(endpoint)).open();
    await store.append(
      's',
      someOps(40).map((op) => ({ ...op, value: 'v'.repeat(30_000) })),
    );
    client.counts();
    expect(await store.readAhead('s', 0n, 100)).toHaveLength(40);
    expect(client.counts()).toEqual({ Query: 2 });
  });
});

describe('the place of an op', () => {
  dynamodbTest('FLD-8: is told by its claim once the op itself is shown', async ({ endpoint }) => {
    const spec = await withOps(endpoint, [1, 2], 3n);
    const { store, client } = spec.open();
    for (const [opId, seq] of [
      ['op-2', 2n],
      ['op-3', 3n],
      ['other', 1n],
    ] as const)
      await spec.put(claimItem('s', opId, seq));
    await spec.put({ ...claimItem('s', 'foreign', 1n), seq: { N: String(claimSeq('op-1')) } });
    const found = await Promise.all(['op-2', 'op-3', 'other', 'op-1', 'never'].map((opId) => store.seqOf('s', opId)));
    expect(found).toEqual([2n, null, null, null, null]);
    client.counts();
    await store.seqOf('s', 'op-2');
    expect(client.counts()).toEqual({ GetItem: 1, Query: 1 });
  });
});
