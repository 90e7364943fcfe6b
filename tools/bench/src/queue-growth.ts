// The queue in Postgres after 10^7 events have passed through it, against one after 10^5: the disk that its tables
// take, and how long one event takes from publish to ack. Removal, the duplicate window and autovacuum run 50 times
// faster than in production, as the events do. Events are published together with their ids, by a statement that was
// planned for empty tables; the ids stay, and their disk is not counted.
//   node tools/bench/src/queue-growth.ts [--quick]
import { strict as assert } from 'node:assert';
import { randomBytes } from 'node:crypto';
import { setTimeout as wait } from 'node:timers/promises';
import type { Broker, QueueConsumer, PublishJointly } from '@tidemark/broker';
import { type PostgresBrokerOptions, type PostgresQueues, connectPostgresBroker } from '@tidemark/broker/postgres';
import type { DedupeKey, Deduplicator } from '@tidemark/dedupe';
import { type PostgresIds, connectPostgresDeduplicator } from '@tidemark/dedupe/postgres';
import { startServices } from '@tidemark/tools-services';
import pg from 'pg';
import { median } from './measure/median.ts';
import { printJson, printTable } from './measure/report.ts';

const FASTER = 50;
const DUPLICATE_WINDOW_MS = 120_000 / FASTER;
const BATCH = 1000;
const TOPIC = { queueName: 'acme', table: 'clicks' };
const BODY = Buffer.alloc(100, 'v');

const quick = process.argv.includes('--quick');
const [few, many] = quick ? [1e5, 1e6] : [1e5, 1e7];
const rounds = quick ? 100 : 400;

const WAYS = ['with its id', 'alone'] as const;
type Way = (typeof WAYS)[number];

class PassingQueue {
  readonly #admin: pg.Client;
  readonly #broker: Broker;
  readonly #consumer: QueueConsumer;
  readonly #ids: Deduplicator;
  readonly #publishJointly: PublishJointly<DedupeKey>;
  passed = 0;

  private constructor(admin: pg.Client, broker: PostgresQueues, ids: PostgresIds, consumer: QueueConsumer) {
    this.#ids = ids;
    this.#publishJointly = broker.jointlyWith(ids.committedIds);
    this.#admin = admin;
    this.#broker = broker;
    this.#consumer = consumer;
  }

  /** In a schema of its own. */
  static async open(endpoint: string, schema: string): Promise<PassingQueue> {
    const url = `${endpoint}?sslmode=disable&options=-c%20search_path%3D${schema}`;
    const admin = new pg.Client({ connectionString: url });
    await admin.connect();
    await admin.query(`CREATE SCHEMA ${schema}`);
    const options: PostgresBrokerOptions = {
      url,
      clock: { now: () => Date.now(), monotonic: () => performance.now() },
      sleeper: { sleep: (ms, signal) => wait(Math.max(0, ms) / FASTER, undefined, { signal }).catch(() => {}) },
      random: { bytes: (count) => randomBytes(count), fraction: () => Math.random() },
      duplicateWindowMs: DUPLICATE_WINDOW_MS,
      caFileSetting: '',
      warn: (message) => console.warn(message),
    };
    const broker = await connectPostgresBroker(options);
    const ids = await connectPostgresDeduplicator({ ...options, pool: broker.pool });
    await broker.openQueue(TOPIC.queueName, 1n << 40n);
    const consumer = await broker.consume(TOPIC.queueName, { name: 'relay', ackWaitMs: 600_000 });
    return new PassingQueue(admin, broker, ids, consumer);
  }

  async pass(events: number, report: (queue: PassingQueue) => void = () => {}): Promise<void> {
    for (const end = this.passed + events; this.passed < end; report(this)) {
      await this.#publish(BATCH, 'with its id');
      await this.#take(BATCH);
    }
  }

  /** Milliseconds from publish to ack. */
  async one(way: Way): Promise<number> {
    const startMs = performance.now();
    await this.#publish(1, way);
    await this.#take(1);
    return performance.now() - startMs;
  }

  /** What the tables take with their indexes. */
  async diskMb(): Promise<number> {
    const { rows } = await this.#admin.query(`
      SELECT sum(pg_total_relation_size(oid))::float8 / 1e6 AS mb FROM pg_class
      WHERE relnamespace = current_schema()::regnamespace AND relkind = 'r' AND relname LIKE 'queue%'`);
    return rows[0].mb;
  }

  async close(): Promise<void> {
    await this.#ids.close();
    await this.#broker.close();
    await this.#admin.end();
  }

  async #publish(count: number, way: Way): Promise<void> {
    const messages = Array.from({ length: count }, (_, nth) => {
      const id = { tenant: TOPIC.queueName, table: TOPIC.table, id: String(this.passed + nth).padStart(12, '0') };
      return { body: BODY, idempotencyKey: randomBytes(16).toString('hex'), id };
    });
    const outcomes =
      way === 'alone'
        ? await Promise.all(messages.map(({ idempotencyKey }) => this.#broker.publish(TOPIC, BODY, { idempotencyKey })))
        : [await this.#publishJointly(TOPIC, messages)];
    assert.ok(outcomes.every(({ kind }) => kind === 'stored'));
  }

  async #take(count: number): Promise<void> {
    const deliveries = await this.#consumer.fetch(count, 0);
    assert.equal(deliveries.length, count);
    await this.#consumer.ack(deliveries);
    this.passed += count;
  }
}

const { postgres, stop } = await startServices({ postgres: true });
if (postgres.kind === 'absent') throw new Error(postgres.reason);
const server = new pg.Client({ connectionString: postgres.endpoint });
await server.connect();
await server.query(`ALTER SYSTEM SET autovacuum_naptime = ${Math.ceil(60 / FASTER)}`);
await server.query('SELECT pg_reload_conf()');
await server.end();

const young = await PassingQueue.open(postgres.endpoint, 'young');
const old = await PassingQueue.open(postgres.endpoint, 'old');
const startMs = performance.now();
await young.pass(few);
await old.pass(many, ({ passed }) => {
  if (passed % (many / 20) !== 0) return;
  const seconds = Math.round((performance.now() - startMs) / 1000);
  void old.diskMb().then((mb) => console.log(`${passed} events in ${seconds} s, ${mb.toFixed(1)} MB`));
});

const queues = [young, old];
const cases = WAYS.flatMap((way) =>
  queues.map((queue) => ({ way, queue, name: `${way}, after ${queue.passed} events`, times: [] as number[] })),
);
for (let round = 0; round < rounds; round++)
  for (const { way, queue, times } of cases) times.push(await queue.one(way));
const took = new Map(cases.map(({ name, times }) => [name, median(times.slice(rounds / 4))]));
const disk = await Promise.all(queues.map((queue) => queue.diskMb()));
for (const queue of queues) await queue.close();
await stop();

printTable('one event from publish to ack', took, cases[0]!.name);
const [jointFew, jointMany, aloneFew, aloneMany] = [...took.values()] as [number, number, number, number];
const [diskRatio, timeRatio] = [disk[1]! / disk[0]!, Math.max(jointMany / jointFew, aloneMany / aloneFew)];
console.log(`disk: ${disk.map((mb) => `${mb.toFixed(1)} MB`).join(', then ')}`);
console.log(`disk ${diskRatio.toFixed(2)} x, time ${timeRatio.toFixed(2)} x`);
printJson('queue-growth', took, timeRatio);
process.exit();
