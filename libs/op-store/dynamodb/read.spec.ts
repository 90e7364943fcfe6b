// How holes are judged. The cases with much data are in read.all.spec.ts.
import { serverTests } from '@tidemark/tools-services/testing';
import { anOp } from '../testing/index.ts';
import type { Item } from './op-row.ts';
import { JUDGE, range, seqsOf, withOps } from '../testing/dynamodb/reads.ts';
import type { Between, OpenedStore, Sent } from '../testing/dynamodb/store.ts';

const dynamodbTest = serverTests('dynamodb');

dynamodbTest('RLY-9: a page that has reached its bytes ends, although more ops follow', async ({ endpoint }) => {
  const { store, client } = (await withOps(endpoint, [1, 2, 3], 3n)).open();
  client.between = (_, pass) => (client.sent.length > 1 ? Promise.reject(new Error('a second Query')) : pass());
  expect(await store.read('s', 0n, 2, 1)).toMatchObject({ ops: [{ seq: 1n }], next: 1n });
});

describe('a hole', () => {
  dynamodbTest(
    'RLY-9: that is burned is judged once with the op above it as a witness, remembered, counted and logged',
    async ({ endpoint }) => {
      const spec = await withOps(endpoint, [1, 2, 6, 7], 7n);
      const { store, client, holes, logged } = spec.open();
      for (let n = 0; n < 3; n++) expect(seqsOf(await store.read('s', 0n, 10))).toEqual([1n, 2n, 6n, 7n]);
      const [judge] = client.sent.filter(({ name }) => name === JUDGE);
      expect(keysOf(judge as Sent)).toEqual(['3', '4', '5', '6']);
      // The pages, and the counter once, after the judgement.
      expect(client.sent.slice(0, 3).map(({ name }) => name)).toEqual(['Query', JUDGE, 'Query']);
      expect(client.counts()).toEqual({ Query: 3 + 1, [JUDGE]: 1 });
      expect(holes).toEqual([['burned', 3]]);
      expect(logged).toEqual([{ level: 'info', fields: { stream: 's', from: '3', to: '5' }, message: 'burned seqs' }]);
    },
  );

  dynamodbTest('RLY-9: is judged from the cursor on, not from the first op of the page', async ({ endpoint }) => {
    const spec = await withOps(endpoint, [1, 5], 5n);
    const { store, client } = spec.open();
    hide(client, ['3']);
    expect(await store.read('s', 1n, 10)).toEqual({ ops: [], next: 1n });
    const [judge] = client.sent.filter(({ name }) => name === JUDGE);
    expect(keysOf(judge as Sent)).toEqual(['2', '3', '4', '5']);
  });

  dynamodbTest('RLY-9: at the end of a page is judged with the next one', async ({ endpoint }) => {
    const spec = await withOps(endpoint, [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 13, 14], 14n);
    const { store } = spec.open();
    expect(seqsOf(await store.read('s', 0n, 10))).toEqual(range(1, 10));
    expect(seqsOf(await store.read('s', 10n, 10))).toEqual([13n, 14n]);
  });

  dynamodbTest(
    'RLY-3: that holds an op by the time it is judged is read again, and the op served',
    async ({ endpoint }) => {
      const spec = await withOps(endpoint, [1, 3], 3n);
      const { store, client } = spec.open();
      client.between = once(JUDGE, async (_, pass) => {
        await spec.plant('s', 2n, anOp({ opId: 'late' }));
        return pass();
      });
      expect(seqsOf(await store.read('s', 0n, 10))).toEqual([1n, 2n, 3n]);
    },
  );

  dynamodbTest('RLY-3: is not passed on a snapshot that does not hold the witness yet', async ({ endpoint }) => {
    const spec = await withOps(endpoint, [1, 3], 3n);
    const { store, client, holes } = spec.open({ patienceMs: 0 });
    client.between = async ({ name }, pass) => (name === JUDGE ? { Responses: [{}, {}] } : pass());
    expect(await store.read('s', 0n, 10)).toMatchObject({ ops: [{ seq: 1n }], next: 1n });
    expect(holes).toEqual([['held', 1]]);
  });

  dynamodbTest(
    'RLY-3, RLY-9: beside a transaction is waited for, with jitter, as long as patience lasts, and never passed for the time that went by',
    async ({ endpoint }) => {
      const spec = await withOps(endpoint, [1, 3], 3n);
      const { store, client, time, holes } = spec.open({ patienceMs: 250 });
      client.between = async ({ name }, pass) => {
        if (name === JUDGE) throw cancelled(['TransactionConflict', 'None']);
        return pass();
      };
      expect(await store.read('s', 0n, 10)).toMatchObject({ ops: [{ seq: 1n }], next: 1n });
      expect(time.monotonic()).toBeCloseTo(250, 6);
      expect(new Set(time.slept).size).toBeGreaterThan(2);
      for (const idleMs of [0, 60_000, 86_400_000]) {
        time.advance(idleMs);
        expect(await store.read('s', 1n, 10)).toEqual({ ops: [], next: 1n });
      }
      expect(holes.every(([end]) => end === 'held')).toBe(true);
    },
  );

  dynamodbTest('RLY-3, RLY-9: is passed as soon as it may be, and what was collected is kept', async ({ endpoint }) => {
    const spec = await withOps(endpoint, [1, 3], 3n);
    const { store, client } = spec.open();
    let nth = 0;
    client.between = async ({ name }, pass) => {
      if (name === JUDGE && nth++ < 3) throw cancelled(['None', 'TransactionConflict']);
      return pass();
    };
    expect(seqsOf(await store.read('s', 0n, 10))).toEqual([1n, 3n]);
    const cursors = client.sent.flatMap(({ input }) => {
      const values = input['ExpressionAttributeValues'] as Item | undefined;
      return String(input['KeyConditionExpression']).includes('seq > ') ? [values?.[':a']?.N] : [];
    });
    expect(cursors).toEqual(['0', '1', '1', '1']);
  });

  dynamodbTest(
    'DDP-6: is never seen in a missing right, or in anything else but a conflict or a throttle',
    async ({ endpoint }) => {
      const spec = await withOps(endpoint, [1, 3], 3n);
      const { store, client } = spec.open();
      for (const [thrown, code] of [
        [named('AccessDeniedException'), 'misconfigured'],
        [cancelled(['AccessDenied', 'None']), 'internal'],
        [cancelled(['ValidationError', 'TransactionConflict']), 'internal'],
        [cancelled([]), 'internal'],
        [named('TimeoutError'), 'unavailable'],
      ] as const) {
        client.between = once(JUDGE, async () => {
          throw thrown;
        });
        await expect(store.read('s', 0n, 10)).rejects.toMatchObject({ code });
      }
      client.between = once(JUDGE, async () => {
        throw named('ThrottlingException');
      });
      expect(seqsOf(await store.read('s', 0n, 10))).toEqual([1n, 3n]);
    },
  );

  dynamodbTest(
    'RLY-9: is not passed beside a counter that is no number: the read fails and says so',
    async ({ endpoint }) => {
      const spec = await withOps(endpoint, [1, 3], 3n);
      await spec.put({ stream_id: { S: 's' }, seq: { N: '0' }, next_seq: { S: 'three' } });
      const { store } = spec.open();
      const loud = { code: 'corrupt', message: expect.stringContaining('next_seq') };
      await expect(store.read('s', 0n, 10)).rejects.toMatchObject(loud);
      expect(seqsOf(await store.read('s', 2n, 10))).toEqual([3n]);
    },
  );

  dynamodbTest(
    'RLY-3: of a truncation is no burned one: the read is refused, and says from where to go on',
    async ({ endpoint }) => {
      const spec = await withOps(endpoint, [5, 6], 6n);
      await spec.put({ stream_id: { S: 's' }, seq: { N: '0' }, next_seq: { N: '6' }, truncated_through: { N: '4' } });
      const { store } = spec.open();
      await expect(store.read('s', 0n, 10)).rejects.toMatchObject({
        code: 'conflict',
        message: expect.stringContaining('4'),
      });
      await expect(store.read('s', 3n, 10)).rejects.toMatchObject({ code: 'conflict' });
      expect(seqsOf(await store.read('s', 4n, 10))).toEqual([5n, 6n]);
    },
  );

  dynamodbTest(
    'RLY-9: below ops above which the counter is behind is held, or passed where that is set, and not remembered',
    async ({ endpoint }) => {
      const spec = await withOps(endpoint, [1, 3], 2n);
      const holding = spec.open({ patienceMs: 0 });
      expect(await holding.store.read('s', 0n, 10)).toMatchObject({ ops: [{ seq: 1n }], next: 1n });
      expect(holding.holes).toEqual([['held', 1]]);
      await holding.store.read('s', 1n, 10);
      expect(holding.logged).toMatchObject([{ level: 'warn', fields: { stream: 's', from: '2', to: '2' } }]);
      const passing = spec.open({ legacyHoles: 'pass' });
      for (let n = 0; n < 2; n++) expect(seqsOf(await passing.store.read('s', 0n, 10))).toEqual([1n, 3n]);
      expect(passing.holes).toEqual([
        ['legacy', 1],
        ['legacy', 1],
      ]);
      expect(passing.logged[0]).toMatchObject({ level: 'warn', fields: { stream: 's', from: '2', to: '2' } });
      expect(passing.client.counts()[JUDGE]).toBe(2);
      // An append moves the counter, and then there is nothing to hold.
      await holding.store.append('s', [anOp({ opId: 'new' })]);
      expect(seqsOf(await holding.store.read('s', 1n, 10))).toEqual([3n, 4n]);
      expect(holding.holes.at(-1)).toEqual(['burned', 1]);
    },
  );

  dynamodbTest(
    'RLY-9: that a counter behind the ops holds is judged once in a read, because no waiting helps',
    async ({ endpoint }) => {
      const spec = await withOps(endpoint, [1, 3], 2n);
      const { store, client, time } = spec.open({ patienceMs: 250 });
      expect(await store.read('s', 0n, 10)).toMatchObject({ ops: [{ seq: 1n }], next: 1n });
      // The page, and the counter.
      expect(client.counts()).toEqual({ Query: 1 + 1, [JUDGE]: 1 });
      expect(time.slept).toEqual([]);
    },
  );

  dynamodbTest('RLY-9: below a counter is burned, though others above it are held', async ({ endpoint }) => {
    const spec = await withOps(endpoint, [1, 3, 5], 3n);
    const { store, holes } = spec.open({ patienceMs: 0 });
    expect(await store.read('s', 0n, 10)).toMatchObject({ ops: [{ seq: 1n }, { seq: 3n }], next: 3n });
    expect(holes).toEqual([
      ['burned', 1],
      ['held', 1],
    ]);
  });

  dynamodbTest(
    'RLY-3: that an older writer fills after it was remembered as burned is served all the same',
    async ({ endpoint }) => {
      const spec = await withOps(endpoint, [1, 3], 3n);
      const { store } = spec.open();
      await store.read('s', 0n, 10);
      await spec.plant('s', 2n, anOp({ opId: 'add-2' }));
      expect(seqsOf(await store.read('s', 0n, 10))).toEqual([1n, 2n, 3n]);
    },
  );

  dynamodbTest(
    'RLY-9: is judged with the smallest op above it, because a witness is billed by its size',
    async ({ endpoint }) => {
      const spec = await withOps(endpoint, [1, 5], 5n);
      await spec.plant('s', 3n, anOp({ opId: 'large', value: 'v'.repeat(50_000) }));
      const { store, client } = spec.open();
      expect(seqsOf(await store.read('s', 0n, 10))).toEqual([1n, 3n, 5n]);
      expect(client.sent.filter(({ name }) => name === JUDGE).map(keysOf)).toEqual([['2', '4', '5']]);
    },
  );
});

describe('a long run of burned seqs', () => {
  dynamodbTest(
    'RLY-9: is judged for 2 s at most; the page says how far, and the next one goes on there',
    async ({ endpoint }) => {
      const spec = await withOps(endpoint, [1, 3000], 3000n);
      const { store, client, time, logged, holes } = spec.open();
      client.between = async ({ name }, pass) => {
        if (name === JUDGE) time.advance(300);
        return pass();
      };
      const nexts: bigint[] = [];
      const seqs: bigint[] = [];
      for (let after = 0n; after < 3000n; after = nexts.at(-1) as bigint) {
        const page = await store.read('s', after, 10);
        nexts.push(page.next);
        seqs.push(...seqsOf(page));
      }
      expect(seqs).toEqual([1n, 3000n]);
      // One group of 99, then 8 at once: 9 of 300 ms are past the 2 s.
      expect(nexts).toEqual([892n, 1783n, 2674n, 3000n]);
      expect(logged.map(({ fields }) => fields)).toEqual([{ stream: 's', from: '2', to: '2999' }]);
      expect(holes.reduce((sum, [, seqs]) => sum + seqs, 0)).toBe(2998);
      client.counts();
      expect(seqsOf(await store.read('s', 0n, 10))).toEqual([1n, 3000n]);
      expect(client.counts()).toEqual({ Query: 1 });
    },
  );

  dynamodbTest(
    'RLY-9: of a million is known for the price of its last 48 seqs with longRuns, and read in one call',
    async ({ endpoint }) => {
      const spec = await withOps(endpoint, [1, 1_000_002], 1_000_002n);
      const { store, client, holes } = spec.open({ longRuns: true });
      for (let n = 0; n < 2; n++) expect(seqsOf(await store.read('s', 0n, 10))).toEqual([1n, 1_000_002n]);
      const judges = client.sent.filter(({ name }) => name === JUDGE);
      expect(judges.map((judge) => keysOf(judge).length)).toEqual([49]);
      // The page, twice; the run once more after its witness; the counter.
      expect(client.counts()).toEqual({ Query: 2 + 1 + 1, [JUDGE]: 1 });
      expect(holes).toEqual([['burned', 1_000_000]]);
    },
  );

  dynamodbTest('RLY-3: in which an op has appeared is not passed by rule L', async ({ endpoint }) => {
    const spec = await withOps(endpoint, [1, 200], 200n);
    const { store, client } = spec.open({ longRuns: true });
    let nth = 0;
    client.between = async ({ name }, pass) => {
      if (name === 'Query' && ++nth === 2) await spec.plant('s', 7n, anOp({ opId: 'late' }));
      return pass();
    };
    expect(seqsOf(await store.read('s', 0n, 10))).toEqual([1n, 7n, 200n]);
  });

  dynamodbTest('RLY-3: ends at an op that appears in it, although a later group is held too', async ({ endpoint }) => {
    const spec = await withOps(endpoint, [1, 250, 400], 250n);
    const { store, client } = spec.open({ patienceMs: 0 });
    hide(client, ['120']);
    expect(await store.read('s', 0n, 10)).toMatchObject({ ops: [{ seq: 1n }], next: 100n });
  });

  dynamodbTest('RLY-9: of less than 49 is judged whole, also with longRuns', async ({ endpoint }) => {
    const spec = await withOps(endpoint, [1, 50], 50n);
    const { store, client } = spec.open({ longRuns: true });
    await store.read('s', 0n, 10);
    expect(client.counts()).toEqual({ Query: 1 + 1, [JUDGE]: 1 });
  });
});

describe('a burned tail', () => {
  dynamodbTest(
    'FLD-3: is proved by one snapshot of the counter and the seqs, counted, logged and remembered',
    async ({ endpoint }) => {
      const { store, client, holes, logged } = (await withOps(endpoint, [1, 2], 5n)).open();
      expect(await store.burnedThrough('s', 2n)).toBe(5n);
      const { input } = client.sent.find(({ name }) => name === JUDGE)!;
      expect(JSON.stringify(input).match(/"N":"\d+"/g)).toEqual(['0', '3', '4', '5'].map((seq) => `"N":"${seq}"`));
      expect(client.counts()).toEqual({ Query: 2, [JUDGE]: 1 });
      expect(holes).toEqual([['burned', 3]]);
      expect(logged).toEqual([{ level: 'info', fields: { stream: 's', from: '3', to: '5' }, message: 'burned seqs' }]);
      expect(await store.burnedThrough('s', 2n)).toBe(5n);
      expect(client.counts()).toEqual({ Query: 2 });
    },
  );

  dynamodbTest('FLD-3: at the head costs two Queries, and nothing is judged', async ({ endpoint }) => {
    const { store, client } = (await withOps(endpoint, [1, 2], 2n)).open();
    expect(await store.burnedThrough('s', 2n)).toBe(2n);
    expect(client.counts()).toEqual({ Query: 2 });
  });

  dynamodbTest('FLD-3: of 250 seqs is proved in three calls', async ({ endpoint }) => {
    const { store } = (await withOps(endpoint, [1], 251n)).open();
    const calls: bigint[] = [];
    for (let through = 1n; through < 251n; calls.push(through)) through = await store.burnedThrough('s', through);
    expect(calls).toEqual([100n, 199n, 251n]);
  });

  dynamodbTest(
    'FLD-1: that is being written is not proved, nor one that the counter of the snapshot has not given',
    async ({ endpoint }) => {
      const spec = await withOps(endpoint, [1], 9n);
      const { store, client } = spec.open();
      client.between = async ({ name }, pass) => {
        if (name === JUDGE) throw cancelled(['TransactionConflict', 'None']);
        return pass();
      };
      expect(await store.burnedThrough('s', 1n)).toBe(1n);
      client.between = async ({ name }, pass) => {
        if (name === JUDGE) await spec.plantCounter('s', 4n);
        return pass();
      };
      expect(await store.burnedThrough('s', 1n)).toBe(4n);
    },
  );

  dynamodbTest('FLD-1: in which an op appears is proved below it alone', async ({ endpoint }) => {
    const spec = await withOps(endpoint, [1], 5n);
    const { store, client } = spec.open();
    client.between = async ({ name }, pass) => {
      if (name === JUDGE) await spec.plant('s', 4n, anOp({ opId: 'late' }));
      return pass();
    };
    expect(await store.burnedThrough('s', 1n)).toBe(3n);
  });

  dynamodbTest('RLY-9: whose judgement is refused for good is a fault, not a hole', async ({ endpoint }) => {
    const { store, client } = (await withOps(endpoint, [1], 5n)).open();
    client.between = async ({ name }, pass) => {
      if (name === JUDGE) throw cancelled(['AccessDenied', 'None']);
      return pass();
    };
    await expect(store.burnedThrough('s', 1n)).rejects.toMatchObject({ code: 'internal' });
  });
});

describe('a hole below an op', () => {
  dynamodbTest('FLD-2: is proved with the op as its witness, and the counter read afterwards', async ({ endpoint }) => {
    const { store, client } = (await withOps(endpoint, [1, 5], 5n)).open();
    expect(await store.burnedThrough('s', 1n)).toBe(4n);
    expect(client.sent.map(({ name }) => name)).toEqual(['Query', JUDGE, 'Query']);
  });

  dynamodbTest('FLD-2: above which the counter is behind is not proved', async ({ endpoint }) => {
    const { store } = (await withOps(endpoint, [1, 5], 3n)).open();
    expect(await store.burnedThrough('s', 1n)).toBe(1n);
  });
});

describe('a table that ADD-allocating writers still write', () => {
  const holding = { holes: 'hold', patienceMs: 10_000 } as const;

  dynamodbTest('FLD-2: has no burned seq: a page ends at every hole, at once', async ({ endpoint }) => {
    const { store, client, time } = (await withOps(endpoint, [1, 3, 4], 4n)).open(holding);
    expect(await store.read('s', 0n, 10)).toMatchObject({ ops: [{ seq: 1n }], next: 1n });
    expect(await store.read('s', 1n, 10)).toEqual({ ops: [], next: 1n });
    expect(client.counts()).toEqual({ Query: 2 });
    expect(time.slept).toEqual([]);
  });

  dynamodbTest('FLD-2: proves nothing, neither in between nor at the end', async ({ endpoint }) => {
    const { store } = (await withOps(endpoint, [1, 3], 9n)).open(holding);
    expect([await store.burnedThrough('s', 1n), await store.burnedThrough('s', 3n)]).toEqual([1n, 3n]);
    expect((await store.readAhead('s', 0n, 10)).map(({ seq }) => seq)).toEqual([1n, 3n]);
  });
});

describe('a truncated stream', () => {
  dynamodbTest('FLD-1: tells its floor, and no seq at or below it is burned', async ({ endpoint }) => {
    const spec = await withOps(endpoint, [5, 6], 9n);
    await spec.put({ stream_id: { S: 's' }, seq: { N: '0' }, next_seq: { N: '9' }, truncated_through: { N: '4' } });
    await spec.put({ stream_id: { S: 'all' }, seq: { N: '0' }, next_seq: { N: '9' }, truncated_through: { N: '9' } });
    const { store } = spec.open();
    expect([await store.floor('s'), await store.floor('all')]).toEqual([4n, 9n]);
    for (const stream of ['s', 'all'])
      await expect(store.burnedThrough(stream, 0n)).rejects.toMatchObject({ code: 'conflict' });
    expect(await store.burnedThrough('s', 4n)).toBe(4n);
    expect(await store.burnedThrough('s', 6n)).toBe(9n);
  });
});

/** Answers that those seqs hold an op, to whoever judges. */
function hide(client: OpenedStore['client'], seqs: readonly string[]): void {
  client.between = async (sent, pass) => {
    if (sent.name !== JUDGE) return pass();
    const { Responses } = (await pass()) as { Responses: object[] };
    return { Responses: Responses.map((one, i) => (seqs.includes(keysOf(sent)[i] as string) ? { Item: {} } : one)) };
  };
}

function keysOf({ input }: Sent): string[] {
  return (input['TransactItems'] as { Get: { Key: Item } }[]).map(({ Get }) => Get.Key['seq']?.N as string);
}

function once(name: string, between: Between): Between {
  let isDone = false;
  return (sent, pass) => {
    if (sent.name !== name || isDone) return pass();
    isDone = true;
    return between(sent, pass);
  };
}

function named(name: string): Error {
  return Object.assign(new Error(`said by the test: ${name}`), { name, $metadata: {} });
}

function cancelled(codes: readonly string[]): Error {
  const CancellationReasons = codes.map((Code) => ({ Code }));
  return Object.assign(named('TransactionCanceledException'), { CancellationReasons });
}
