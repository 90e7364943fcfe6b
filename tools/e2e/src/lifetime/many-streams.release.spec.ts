import { BatchWriteItemCommand } from '@aws-sdk/client-dynamodb';
import { MemoryChangeLog, MemoryFeed } from '@tidemark/feed/testing';
import { eventReducer, FoldWorker, STREAM_REST_MS } from '@tidemark/fold';
import { FoldReporter, Retention } from '@tidemark/lifetime';
import { HOUR, Rig, rulesOf } from '@tidemark/lifetime/testing';
import { countReadUnits, startFaultProxy } from '@tidemark/tools-services';
import { serverTests } from '@tidemark/tools-services/testing';
import { createViewsTable, dynamoViews } from '@tidemark/views/dynamodb';
import { dynamodbPlace } from '../testing/lifetime-dynamodb.ts';
import { closedAfterTest } from '../testing/lifetime-places.ts';

type Site = Awaited<ReturnType<typeof siteOf>>;

const dynamodbTest = serverTests('dynamodb');
const OLD = { age: '90d' };
const TIMEOUT_MS = 300_000;

/** A log with streams of one op each, behind a proxy that counts. */
async function siteOf(endpoint: string, length: number, opBytes = 0) {
  const proxy = closedAfterTest(await startFaultProxy(endpoint));
  const place = await dynamodbPlace(proxy.endpoint);
  const rig = await new Rig(place).open();
  const streams = Array.from({ length }, (_, nth) => `s${nth}`);
  await rig.push(1, 'op', 's0');
  const op = { ...(await place.get('s0', 1n)), ...(opBytes > 0 && { value: { S: `"${'x'.repeat(opBytes)}"` } }) };
  const items = [await place.get('s0', 0n), op];
  const puts = streams.flatMap((S) => items.map((item) => ({ PutRequest: { Item: { ...item, stream_id: { S } } } })));
  while (puts.length > 0)
    await place.client.send(new BatchWriteItemCommand({ RequestItems: { [place.opsTable]: puts.splice(0, 25) } }));
  const costOf = async (work: () => Promise<unknown>) => {
    let units = 0;
    const remove = proxy.add(countReadUnits((read) => (units += read)));
    proxy.traffic();
    await work().finally(remove);
    return { units, requests: proxy.traffic().requests };
  };
  return { place, rig, streams, costOf };
}

/** A worker that has folded all streams. Its interval is a second, so that few streams count as many. */
async function foldOf({ place, rig, streams }: Site, rule: object = OLD) {
  const table = `views_${crypto.randomUUID()}`;
  await createViewsTable(place.client, table, rig.parts.sleeper);
  const views = dynamoViews({ client: place.client, table });
  const reporter = new FoldReporter(rig.parts, 'f', views, STREAM_REST_MS);
  const { clock, sleeper, random } = rig.parts;
  const changes = new MemoryChangeLog();
  const worker = new FoldWorker({
    clock,
    sleeper,
    random,
    views,
    feed: new MemoryFeed(changes, sleeper),
    opStore: rig.log,
    reducers: [eventReducer],
    sweepMs: 1000,
    streamRestMs: STREAM_REST_MS,
    onProgress: (stream) => reporter.folded(stream),
  });
  const run = async (seconds: number) => {
    for (let second = 0; second < seconds; second++) {
      rig.time.advance(1000);
      await worker.tick();
      await reporter.report();
    }
  };
  for (const stream of streams) changes.announce(stream, 1n);
  do await worker.tick();
  while (worker.status().pending > 0);
  await rig.retain(rule);
  await run(3);
  return { changes, run };
}

describe("a list in the store's order", () => {
  dynamodbTest(
    'costs the same for a page at 100 streams as at 10,000',
    async ({ endpoint }) => {
      for (const count of [100, 10_000]) {
        const { rig, costOf } = await siteOf(endpoint, count);
        const after = (await rig.log.streams(null, 30, 'store')).at(-1)!.stream;
        const { requests, units } = await costOf(() => rig.log.streams(after, 10, 'store'));
        expect(requests).toEqual({ Scan: 1, Query: 20 });
        expect(units).toBeLessThanOrEqual(24);
      }
    },
    TIMEOUT_MS,
  );

  dynamodbTest(
    'has each stream with ops once, also behind one that was erased meanwhile',
    async ({ endpoint }) => {
      const { rig } = await siteOf(endpoint, 50);
      await rig.push(90, 'op', 'long');
      await rig.log.erase('s7');
      const sorted = await rig.log.streams(null, 99);
      const listed = [];
      for (let page = await rig.log.streams('', 7, 'store'); page.length > 0;) {
        listed.push(...page);
        await rig.log.erase(page.at(-1)!.stream);
        page = await rig.log.streams(page.at(-1)!.stream, 7, 'store');
      }
      expect([listed.length, new Set(listed)]).toEqual([50, new Set(sorted)]);
      await expect(rig.log.streams('x'.repeat(3000), 1, 'store')).rejects.toMatchObject({ code: 'malformed' });
    },
    TIMEOUT_MS,
  );
});

describe('a fold-worker with retention', () => {
  dynamodbTest(
    'LIF-4: reports idle streams as soon as a new rule covers them',
    async ({ endpoint }) => {
      const site = await siteOf(endpoint, 60);
      const { run } = await foldOf(site, { ...OLD, streams: ['none'] });
      await site.rig.retain(OLD, 0);
      await run(2);
      expect((await site.rig.parts.lifetime.stream('s1')).folds).toEqual([{ name: 'f', through: 1n }]);
    },
    TIMEOUT_MS,
  );

  for (const [count, opBytes] of [
    [20, 100_000],
    [120, 100],
  ] as const)
    dynamodbTest(
      `reads about 25 units a second for ${count} idle streams with ops of ${opBytes} bytes`,
      async ({ endpoint }) => {
        const site = await siteOf(endpoint, count, opBytes);
        const { run } = await foldOf(site);
        const seconds = (count * STREAM_REST_MS) / 1000 + 2;
        const { units } = await site.costOf(() => run(seconds));
        expect(units / count).toBeGreaterThanOrEqual(6);
        expect(units / seconds).toBeLessThan(30);
      },
      TIMEOUT_MS,
    );

  dynamodbTest(
    'LIF-4: reports a stream that it has folded before the next full report',
    async ({ endpoint }) => {
      const site = await siteOf(endpoint, 60);
      const { rig, costOf } = site;
      const { changes, run } = await foldOf(site);
      const reported = async () =>
        (await rig.parts.lifetime.streams(['s1', 'new'])).map(({ folds }) => folds[0]?.through);
      for (const stream of ['s1', 'new', 'without-rule']) {
        await rig.push(2, 'more', stream);
        changes.announce(stream, await rig.log.head(stream));
      }
      await run(1);
      expect(await reported()).toEqual([1n, undefined]);
      await rig.cut('new', OLD);
      await run(2);
      expect(await reported()).toEqual([3n, 2n]);
      expect((await costOf(() => run(1))).requests).toEqual({ GetItem: 1 });
    },
    TIMEOUT_MS,
  );
});

dynamodbTest(
  'LIF-5: retention serves due streams during its scan, and a new relay continues the scan',
  async ({ endpoint }) => {
    const { rig, streams, costOf } = await siteOf(endpoint, 30);
    const rules = [...rulesOf({ streams: ['busy'], ops: 4 }), ...rulesOf(OLD)];
    const visited: string[] = [];
    const lifetime = {
      ...rig.parts.lifetime,
      lastOp(stream: string, through: bigint) {
        if (through > 0n && streams.includes(stream)) {
          visited.push(stream);
          rig.time.advance(100);
        }
        return rig.parts.lifetime.lastOp(stream, through);
      },
    };
    const runOfNewRelay = async () => {
      rig.time.advance(HOUR);
      const { problems } = await new Retention({
        ...rig.parts,
        lifetime,
        everyMs: 1000,
        rules: async () => rules,
      }).tick();
      expect(problems).toEqual([]);
    };
    await runOfNewRelay();
    await rig.push(10, 'op', 'busy');
    await runOfNewRelay();
    expect([await rig.floor('busy'), visited.length]).toEqual([4n, 20]);
    await runOfNewRelay();
    await runOfNewRelay();
    expect(visited.toSorted()).toEqual(streams.toSorted());
    const { units } = await costOf(() => rig.retain(OLD));
    expect(units / streams.length).toBeLessThan(10);
  },
  TIMEOUT_MS,
);
