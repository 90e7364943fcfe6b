import { ScratchSchema } from '@tidemark/driver/postgres/testing';
import { serverTests } from '@tidemark/tools-services/testing';
import { PostgresHarness } from '../testing/postgres/broker.ts';

const TOPIC = { queueName: 'Ωmega', table: 'clicks\0' };
const BODY = Buffer.from('a');

const postgresTest = serverTests('postgres');

postgresTest(
  'of processes that open an empty database together one makes the tables; later ones need no right to',
  async ({ endpoint }) => {
    const schema = await ScratchSchema.make(endpoint);
    const harness = new PostgresHarness({ url: schema.url });
    await Promise.all(Array.from({ length: 8 }, () => harness.open()));
    const role = `role_${schema.name}`;
    await schema.query(`
      CREATE ROLE ${role} LOGIN;
      GRANT USAGE ON SCHEMA ${schema.name} TO ${role};
      GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA ${schema.name} TO ${role}`);
    const url = new URL(schema.url);
    url.username = role;
    const broker = await harness.open({ url: url.href });
    await broker.openQueue(TOPIC.queueName, 1000n);
    expect(await broker.publish(TOPIC, BODY)).toMatchObject({ kind: 'stored' });
    const consumer = await broker.consume(TOPIC.queueName, { name: 'relay', ackWaitMs: 60_000 });
    await consumer.ack(await consumer.fetch(1, 0));
    await (await broker.acquireLease('a', 'b', 1000))!.release();
    await harness.close();
    await schema.query(`DROP OWNED BY ${role}; DROP ROLE ${role}`);
    await schema.remove();
  },
);

postgresTest('RLY-14, BRK-2: names, keys and notifications may be any text', async ({ endpoint }) => {
  const schema = await ScratchSchema.make(endpoint);
  const harness = new PostgresHarness({ url: schema.url });
  const [broker, other] = [await harness.open(), await harness.open()];
  await broker.openQueue(TOPIC.queueName, 1000n);
  await broker.publish(TOPIC, BODY, { idempotencyKey: 'ключ' });
  const consumer = await other.consume(TOPIC.queueName, { name: '消费者', ackWaitMs: 60_000 });
  expect(await consumer.fetch(1, 0)).toMatchObject([{ topic: TOPIC, idempotencyKey: 'ключ' }]);
  const detail = '€😀\0'.repeat(1000);
  const told = new Promise((resolve) => void other.onNotify('тема', resolve).then(() => broker.notify('тема', detail)));
  expect(await told).toBe(detail);
  await harness.close();
  await schema.remove();
});
