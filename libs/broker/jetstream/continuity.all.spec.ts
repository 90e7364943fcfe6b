import { serverTests, snapshotOf } from '@tidemark/tools-services/testing';
import { DiscardPolicy } from 'nats';
import type { Broker, QueueContinuity } from '../port.ts';
import { LONG_MS, SpecBroker, TENANT, drain, operatorOf, publish } from '../testing/jetstream/broker.ts';
import { NoResponse } from './errors.ts';
import { Trimmer } from './trim.ts';

const natsTest = serverTests('nats');

let spec: SpecBroker;
afterEach(() => spec?.end());

const stream = (): string => `${spec.prefix}_INGEST_${TENANT}`;
const continuity = async (broker: Broker) => (await broker.continuityOf([TENANT, 'unknown'])).get(TENANT)!;
const hasLost = (before: QueueContinuity, now: QueueContinuity): boolean =>
  now.checkpoints.some((one, nth) => one.hasLostSince(before.checkpoints[nth]!.value));

/** Another process finds it from the checkpoints alone. */
async function expectOneLoss(before: QueueContinuity): Promise<void> {
  const broker = await spec.open();
  const now = await continuity(broker);
  expect([hasLost(before, now), hasLost(now, await continuity(broker))]).toEqual([true, false]);
}

async function publishAll(broker: Broker, ...texts: string[]): Promise<void> {
  for (const text of texts) expect(await publish(broker, text)).toMatchObject({ kind: 'stored' });
}

for (const consumer of ['an old', 'a new', 'no'])
  natsTest(`BRK-10: a purge of waiting messages is one loss, with ${consumer} consumer`, async (nats) => {
    spec = new SpecBroker(nats.endpoint);
    const broker = await spec.open();
    await broker.openQueue(TENANT, 10_000n);
    const consume = () => broker.consume(TENANT, { name: 'worker', ackWaitMs: LONG_MS });
    if (consumer === 'an old') await consume();
    const before = await continuity(broker);
    await publishAll(broker, 'a', 'b');
    if (consumer !== 'no') await drain(await consume());
    await publishAll(broker, 'lost');
    await using operator = await operatorOf(nats.endpoint);
    await operator.streams.purge(stream());
    await expectOneLoss(before);
  });

for (const isDrained of [false, true])
  natsTest(`BRK-10: a limit is one loss if it removes a waiting message (rest drained: ${isDrained})`, async (nats) => {
    spec = new SpecBroker(nats.endpoint);
    const { broker, worker } = await spec.start();
    const before = await continuity(broker);
    await publishAll(broker, 'acked');
    await drain(worker);
    await publishAll(broker, 'lost', 'a', 'b');
    await using operator = await operatorOf(nats.endpoint);
    await operator.streams.update(stream(), { max_msgs: 3, discard: DiscardPolicy.Old });
    expect((await operator.streams.info(stream())).state.messages).toBe(3);
    expect(hasLost(before, await continuity(broker))).toBe(false);
    await operator.streams.update(stream(), { max_msgs: 2 });
    if (isDrained) expect(await drain(worker)).toEqual(['a', 'b']);
    await expectOneLoss(before);
  });

for (const consumer of ['an old', 'a new'])
  natsTest(`BRK-10: a delivery to ${consumer} consumer and a trim during a check are no loss`, async (nats) => {
    spec = new SpecBroker(nats.endpoint);
    const broker = await spec.open();
    await broker.openQueue(TENANT, 10_000n);
    const consume = () => broker.consume(TENANT, { name: 'worker', ackWaitMs: LONG_MS });
    if (consumer === 'an old') await consume();
    await publishAll(broker, 'a', 'b');
    const before = await continuity(broker);
    jest.spyOn(Trimmer.prototype, 'durables').mockImplementationOnce(async function (this: Trimmer, queueName) {
      const durables = await this.durables(queueName);
      await drain(await consume());
      await broker.overwriteRemoved!(`${TENANT}.other`);
      return durables;
    });
    expect(hasLost(before, await continuity(broker))).toBe(false);
    await using operator = await operatorOf(nats.endpoint);
    expect((await operator.streams.info(stream())).state.messages).toBe(0);
  });

natsTest('BRK-10: a consumer without a leader leaves out only its own queue', async (nats) => {
  spec = new SpecBroker(nats.endpoint);
  const broker = await spec.open();
  for (const tenant of ['a', 'b']) await broker.openQueue(tenant, 10_000n);
  jest.spyOn(Trimmer.prototype, 'durables').mockRejectedValueOnce(new NoResponse('the consumer has no leader'));
  expect([...(await broker.continuityOf(['a', 'b'])).keys()]).toEqual(['b']);
});

natsTest('BRK-10: trims, a recreated consumer, resizes and restarts of the server are no loss', async (nats) => {
  spec = new SpecBroker(nats.endpoint);
  const { broker, worker } = await spec.start();
  const earlier = [await continuity(broker)];
  const { identity } = earlier[0]!;
  const deleteConsumer = async () => {
    await using operator = await operatorOf(nats.endpoint);
    await operator.consumers.delete(stream(), 'worker');
  };
  const restart = () => nats.server.shutDown().then(() => nats.server.restart());
  for (const step of [
    async () => {},
    deleteConsumer,
    restart,
    () => broker.openQueue(TENANT, 100_000n),
    restart,
    restart,
  ]) {
    await Promise.all(Array.from({ length: 20 }, () => publishAll(broker, 'a')));
    expect(await drain(worker)).toHaveLength(20);
    await broker.overwriteRemoved!(`${TENANT}.other`);
    await step();
    const now = await continuity(broker);
    expect([now.identity ?? identity, now.losses]).toEqual([identity, 0]);
    expect(hasLost(earlier.at(-1)!, now) || hasLost(earlier[0]!, now)).toBe(false);
    earlier.push(now);
  }
});

for (const count of [0, 5])
  natsTest(`BRK-10: an older disk is one loss, after ${count} new messages`, async (nats) => {
    spec = new SpecBroker(nats.endpoint);
    const { broker } = await spec.start();
    const { identity } = await continuity(broker);
    const goBack = await snapshotOf(nats.server, 'jetstream');
    await publishAll(broker, 'lost');
    await goBack();
    await Promise.all(Array.from({ length: count }, () => publishAll(broker, 'new')));
    for (let checks = 0; checks < 2; checks++) expect(await continuity(broker)).toMatchObject({ identity, losses: 1 });
  });

natsTest(
  'BRK-10: new messages behind a consumer that is ahead are delivered, or count as a further loss',
  async (nats) => {
    spec = new SpecBroker(nats.endpoint);
    const { broker, worker } = await spec.start();
    await publishAll(broker, 'a');
    await continuity(broker);
    const goBack = await snapshotOf(nats.server, `jetstream/jetstream/$G/streams/${stream()}/msgs`);
    await publishAll(broker, 'b', 'c');
    await drain(worker);
    await goBack();
    expect((await continuity(broker)).losses).toBe(1);
    await publishAll(broker, 'd', 'e', 'f');
    const delivered = await drain(worker);
    const isSkipping = !delivered.includes('d');
    expect((await continuity(broker)).losses).toBe(isSkipping ? 2 : 1);
    // Only a server that gets a warning may skip.
    if (broker.warnings!().length === 0) expect(delivered.slice(-3)).toEqual(['d', 'e', 'f']);
  },
);

natsTest("BRK-10: an idle partition's queue is checked in turn, and at once after a publish", async (nats) => {
  spec = new SpecBroker(nats.endpoint);
  const [broker, queue] = [await spec.open(), '0.calls~1of2'];
  await broker.openQueue(queue, 10_000n);
  await broker.continuityOf([queue]);
  const look = async (): Promise<string> => {
    await broker.verifyQueues();
    const { size } = await broker.continuityOf([queue], true);
    return `${size === 1 ? 'checked' : 'skipped'} ${(await broker.statsOf([queue])).get(queue)?.messages}`;
  };
  expect(await Array.fromAsync({ length: 9 }, look)).toEqual(['checked 0', ...Array(7).fill('skipped 0'), 'checked 0']);
  expect((await broker.continuityOf([queue])).size).toBe(1);
  await broker.publish({ queueName: queue, table: 'calls' }, Buffer.from('event'));
  expect(await Array.fromAsync({ length: 2 }, look)).toEqual(['checked 1', 'checked 1']);
});
