import { requireStandby, ScratchSchema } from '@tidemark/driver/postgres/testing';
import { until } from '@tidemark/kernel/testing';
import { promote, standbyTests } from '@tidemark/tools-services/testing';
import { PostgresHarness } from '../testing/postgres/broker.ts';
import { realTime } from '../testing/real-time.ts';

const TOPIC = { queueName: 'acme', table: 'clicks' };
const RELAY = { name: 'relay', ackWaitMs: 600_000 };

const standbyTest = standbyTests();

standbyTest(
  'BRK-5: after a failover that lost messages, an ack of a lost one settles no other, and no seq comes again',
  async (standby, primary) => {
    const schema = await ScratchSchema.make(primary);
    const before = new PostgresHarness({ url: schema.url });
    const old = await before.open();
    await old.openQueue('acme', 1n << 40n);
    const oldConsumer = await old.consume('acme', RELAY);
    const first = await old.publish(TOPIC, Buffer.from('both have it'), { idempotencyKey: 'first' });
    const copy = new ScratchSchemaCopy(schema, standby);
    await until(() => copy.has('queue_batches', 2));
    await copy.query(`ALTER SYSTEM SET primary_conninfo = ''`);
    await copy.query('SELECT pg_reload_conf()');
    await until(async () => !(await copy.isReceiving()));
    const lost = await old.publish(TOPIC, Buffer.from('lost'), { idempotencyKey: 'lost' });
    const deliveries = await oldConsumer.fetch(10, 0);
    expect(deliveries).toHaveLength(2);

    await promote(standby);
    const after = new PostgresHarness({ url: copy.url });
    const broker = await after.open();
    const next = await broker.publish(TOPIC, Buffer.from('new'), { idempotencyKey: 'new' });
    const repeat = await broker.publish(TOPIC, Buffer.from('repeat'), { idempotencyKey: 'first' });
    expect(next).toMatchObject({ kind: 'stored' });
    expect(repeat).toEqual({ ...first, kind: 'duplicate' });
    expect((next as { seq: bigint }).seq).toBeGreaterThan((lost as { seq: bigint }).seq);
    const consumer = await broker.consume('acme', RELAY);
    const [one, two] = await consumer.fetch(10, 0);
    expect(Buffer.from(two!.body).toString()).toBe('new');
    await consumer.ack(deliveries);
    expect(await consumer.pending()).toBe(1n);
    await consumer.nak([one!, two!], 0);
    expect((await consumer.fetch(10, 0)).map(({ seq }) => seq)).toEqual([two!.seq]);
    await before.close();
    await after.close();
  },
);

standbyTest(
  'BRK-2: a publish that waits for a synchronous standby in vain is answered in 15 s, and is stored once',
  async (_standby, primary) => {
    const schema = await ScratchSchema.make(primary);
    const harness = new PostgresHarness({ url: schema.url });
    const broker = await harness.open();
    await broker.openQueue('acme', 1n << 40n);
    const publish = () => broker.publish(TOPIC, Buffer.from('a'), { idempotencyKey: 'a' });
    // After this the publish that is timed starts its timer without another round trip.
    await broker.publish(TOPIC, Buffer.from('first'));
    await requireStandby(primary, 'gone');
    // The timers of a process fire in their order, however late.
    const answered = new AbortController();
    const publishing = publish().finally(() => answered.abort());
    const late = realTime.sleep(17_000, answered.signal).then(() => !answered.signal.aborted);
    expect(await publishing).toMatchObject({ kind: 'unavailable' });
    expect(await late).toBe(false);
    await requireStandby(primary, '');
    expect(await publish()).toMatchObject({ kind: 'duplicate' });
    await harness.close();
  },
);

/** The schema on the standby. */
class ScratchSchemaCopy {
  readonly url: string;
  readonly #schema: ScratchSchema;

  constructor(schema: ScratchSchema, endpoint: string) {
    this.#schema = schema;
    this.url = schema.through(endpoint);
  }

  async query(sql: string): Promise<Record<string, unknown>[]> {
    return (await this.#schema.query(sql, [], this.url)).rows;
  }

  async has(table: string, rows: number): Promise<boolean> {
    const [found] = await this.query(`SELECT count(*)::integer AS count FROM ${table}`).catch(() => []);
    return found?.['count'] === rows;
  }

  async isReceiving(): Promise<boolean> {
    return (await this.query('SELECT FROM pg_stat_wal_receiver')).length > 0;
  }
}
