/** Routings, splits and merges that are tempting and wrong, each as a change to what the real code is given. */
import type { QueueConsumer } from '@tidemark/broker';
import { waitForHeads, waitForOp } from '@tidemark/fold';
import { Router, type RouterOptions } from '@tidemark/relay';
import { decodeEvent, decodeMarker, type Layout, partitionName } from '@tidemark/wire';
import type { ReadMutant } from './reader.ts';
import { type PartitionedCall, overriding, type PartitionMutant, TABLE } from './world.ts';

const TWICE = /is stored 2 times/;
const LATE = /reached the old stream after the split/;

const callIn = (body: Uint8Array): PartitionedCall => JSON.parse(decodeEvent(body).data) as PartitionedCall;
const nth = (n: number, partitions: number): string => partitionName(TABLE, 1 + (n % partitions), partitions);

const changed =
  (changesOf: (router: Router) => Partial<Router>) =>
  (options: RouterOptions): Router => {
    const router = new Router(options);
    return overriding(router, changesOf(router));
  };

export const PARTITION_MUTANTS: Readonly<Record<string, PartitionMutant & ReadMutant>> = {
  'partitions by customer': {
    by: TWICE,
    router: changed(() => ({ partitionOf: ({ body }, { partitions }) => nth(callIn(body).customer, partitions) })),
  },
  'has a stream for each customer': {
    by: TWICE,
    router: changed(() => ({ partitionOf: ({ body }) => `${TABLE}~${callIn(body).customer}` })),
  },
  'remembers the partition with the id, and chooses again when the ids are lost': {
    by: TWICE,
    queueOf: ({ event_id = '0' }, partitions, { idLosses }) => nth(Number(event_id) + idLosses, partitions),
  },
  "routes by the file's number": {
    by: TWICE,
    router: changed((router) => ({
      partitionOf: (event, layout) =>
        event.topic.queueName === '0' ? router.partitionOf(event, layout) : event.topic.queueName,
    })),
  },
  'does not look for ids in the old stream': {
    by: TWICE,
    router: changed(() => ({ oldSeqsOf: async (_table, _layout, ops) => ops.map(() => null) })),
  },
  'caches the absence of a layout until it splits the table itself': {
    by: LATE,
    router: changed((router) => {
      let known: Layout | null | undefined;
      return {
        layoutOf: async (table) => (known === undefined ? (known = await router.layoutOf(table)) : known),
        split: (...asked) => router.split(...asked).then(() => (known = undefined)),
      };
    }),
  },
  'does not copy the consumers': {
    by: /lacks the consumer/,
    router: (options) => new Router({ ...options, consumers: { ofStream: async () => [], save: async () => true } }),
  },
  'writes the layout without a marker': {
    by: LATE,
    broker: (_, router) => ({
      publish: (_topic, body) => router.split(TABLE, decodeMarker(body)!).then(() => ({ kind: 'stored', seq: 0n })),
    }),
  },
  'acknowledges the marker first': {
    by: LATE,
    broker: (broker) => ({
      async consume(...asked) {
        const consumer = await broker.consume(...asked);
        const fetch: QueueConsumer['fetch'] = async (...page) => {
          const fetched = await consumer.fetch(...page);
          const markers = fetched.filter(({ body }) => decodeMarker(body) !== null);
          if (markers.length > 0) await consumer.ack(markers);
          return fetched;
        };
        return overriding(consumer, { fetch });
      },
    }),
  },
  "filters each partition's totals": {
    by: /the filtered total differs/,
    documents: (views, _, where) => (stream, kind, after, limit, bytes) =>
      views.documents(stream, kind, after, limit, bytes, where),
  },
  'ends a page at the highest next': {
    by: /the pages differ/,
    documents: (views, streams) => async (stream, kind, after) => {
      // A store may end a page before its limit.
      const pages = await Promise.all(streams.map((one) => views.documents(one, kind, after, 6)));
      const ends = pages.flatMap(({ next }) => next ?? []);
      return { ...pages[streams.indexOf(stream)]!, next: ends.sort().at(-1) ?? null };
    },
  },
  'has one watermark for the table': {
    by: /after the wait/,
    wait: (parts, _, waitMs) => waitForHeads(parts, [TABLE], waitMs),
  },
  "waits for a batch's last op": {
    by: /after the wait/,
    wait: (parts, lastOp, waitMs) => waitForOp(parts, TABLE, lastOp, waitMs),
  },
};
