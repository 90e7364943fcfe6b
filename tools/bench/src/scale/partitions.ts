import { setTimeout as sleep } from 'node:timers/promises';
import { figure, printMarkdown } from '../measure/report.ts';
import { Database } from './database.ts';
import type { Figures, Run } from './figures.ts';
import { PartitionedTable, type Turn } from './partitioned-table.ts';
import { statesOver, totalOver } from './workloads.ts';

const PARTITIONS = 16;
/** Ingest checks its queues every 15 seconds, so the idle time is a multiple of that. */
const FULL = { streamEvents: 400, idleSecs: 30 };
const QUICK = { streamEvents: 100, idleSecs: 15 };
/** Until new replicas have their share, and idle queues are given up. */
const SETTLE_MS = 6000;
/** Until ingest has seen that the queues are empty. */
const REST_MS = 17_000;

/** One table from POST to total or states on DynamoDB and NATS, behind a scaled-down write limit for each key. */
export async function partitions({ postgres, figures, isQuick }: Run): Promise<void> {
  const { streamEvents } = isQuick ? QUICK : FULL;
  await measureStates(figures, streamEvents);
  const whole = await PartitionedTable.run(totalOver(0), (table) => table.measure(streamEvents));
  const turn = async (table: PartitionedTable, relays: number, workers: number): Promise<Turn> => {
    await table.scale(relays, workers);
    await sleep(SETTLE_MS);
    return table.measure(PARTITIONS * streamEvents);
  };
  const [one, two, four] = await PartitionedTable.run(totalOver(PARTITIONS), async (table) => {
    return [await turn(table, 1, 1), await turn(table, 2, 1), await turn(table, 4, 4)] as const;
  });
  // On DynamoDB, workers divide the shards of the table's change stream, and the stand-in has only one.
  const database = await Database.make(postgres, 'partitions');
  const stores = { RELAY_STORE: 'postgres', FOLD_OP_STORE: 'postgres', FOLD_VIEWS: 'postgres' };
  const onPostgres = await PartitionedTable.run(totalOver(PARTITIONS), (table) => turn(table, 4, 4), {
    ...stores,
    DATABASE_URL: database.url,
  }).finally(() => database.close());
  const turns = { 'One stream': whole, '16 partitions': one, 'With two relays': two, 'Four relays and workers': four };
  printMarkdown(
    ['Table', 'Events a second', 'Of one stream', 'Log alone, a second', 'Log units an event', 'View units an event'],
    Object.entries(turns).map(([name, { rate, logRate, logUnits, viewUnits }]) => [
      name,
      ...[rate, rate / whole.rate, logRate, logUnits, viewUnits].map(figure),
    ]),
  );
  figures.add('Rate of 16 partitions with two relays / that of one stream', two.rate / whole.rate);
  figures.add('Write units of the log for an event', two.logUnits);
  figures.add('Rate of one relay / that of two', one.rate / two.rate);
  figures.add('Four relays: work of the busiest / an equal share', largestShare(four.appended));
  figures.add('Four workers: work of the busiest / an equal share', largestShare(four.folded));
  figures.add('The same with log and views in Postgres', largestShare(onPostgres.folded));
}

/** Each run compares every state with its expected value. */
async function measureStates(figures: Figures, streamEvents: number): Promise<void> {
  const plain = await PartitionedTable.run(statesOver(0), (table) => table.measure(streamEvents));
  const [keyed, callsOfRead] = await PartitionedTable.run(statesOver(PARTITIONS), async (table) => {
    return [await table.measure(PARTITIONS * streamEvents), await table.callsOfRead()] as const;
  });
  const withHotKey = statesOver(PARTITIONS, { hasHotKey: true });
  const hot = await PartitionedTable.run(withHotKey, (table) => table.measure(2 * streamEvents));
  const turns = Object.entries({
    'One stream': plain,
    '16 partitions by key': keyed,
    'Half of the events on one key': hot,
  });
  printMarkdown(
    ['Table with states', 'Events a second', 'Of one stream'],
    turns.map(([name, { rate }]) => [name, figure(rate), figure(rate / plain.rate)]),
  );
  figures.add('States: rate of 16 partitions by key / that of one stream', keyed.rate / plain.rate);
  figures.add('The same with half of the events on one key', hot.rate / plain.rate);
  figures.add('DynamoDB calls for the read of one state of 16 partitions', callsOfRead);
  figures.published['partition-keys'] = {
    rows: Object.fromEntries(turns.map(([name, { rate }]) => [name, { rate, ratio: rate / plain.rate }])),
  };
}

export async function idlePartitions({ figures, isQuick }: Run): Promise<void> {
  const idle = (count: number) =>
    PartitionedTable.run(totalOver(count), async (table) => {
      await sleep(REST_MS);
      return table.idleRequests((isQuick ? QUICK : FULL).idleSecs);
    });
  const [whole, split] = await Promise.all([idle(0), idle(64)]);
  printMarkdown(
    ['Idle requests a second', 'One stream', '64 partitions'],
    (['nats', 'dynamodb'] as const).map((store) => [store, figure(whole[store]), figure(split[store])]),
  );
  const ratio = (split.nats + split.dynamodb) / (whole.nats + whole.dynamodb);
  figures.add('Idle requests, 64 partitions / one stream', ratio);
}

const largestShare = (work: readonly number[]): number =>
  (work.length * Math.max(...work)) / work.reduce((sum, one) => sum + one);
