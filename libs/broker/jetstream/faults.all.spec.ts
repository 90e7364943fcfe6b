import type { Sleeper } from '@tidemark/kernel';
import { ManualTime, until } from '@tidemark/kernel/testing';
import { serverTests } from '@tidemark/tools-services/testing';
import { realTime } from '../testing/real-time.ts';
import {
  LONG_MS,
  Publishing,
  SpecBroker,
  TENANT,
  TOPIC,
  drain,
  expectOnce,
  operatorOf,
  publish,
  storedIn,
  textsOf,
} from '../testing/jetstream/broker.ts';
import { cutProxy } from '../testing/jetstream/proxy.ts';

const natsTest = serverTests('nats');

/** The broker's pause between two attempts. */
const RETRY_DELAY_MS = 250;
/** For attempts that a test lets time out. With a manual clock they are repeated until the test advances it. */
const SHORT_TIMEOUT_MS = 500;

let spec: SpecBroker;
afterEach(() => spec?.end());

function streamOf({ prefix }: SpecBroker): string {
  return `${prefix}_INGEST_${TENANT}`;
}

natsTest('BRK-4: after kill -9 of the server under publishes every answered message is stored once', async (nats) => {
  spec = new SpecBroker(nats.endpoint);
  const { broker } = await spec.start();
  const publishing = new Publishing(broker);
  const restart = () => void nats.server.crash().then(() => nats.server.restart());
  for (const answers of [100, 500, 900]) publishing.after(answers, restart);
  await publishing.run(1200);
  expectOnce(await storedIn(nats.endpoint, streamOf(spec)), publishing.answered);
});

natsTest('BRK-2: a repeat is dropped even if its message was acked and the server killed since', async (nats) => {
  spec = new SpecBroker(nats.endpoint);
  const { broker, worker } = await spec.start();
  await publish(broker, 'a', 'key');
  await drain(worker);
  await nats.server.crash();
  await nats.server.restart();
  expect(await publish(broker, 'a', 'key')).toMatchObject({ kind: 'duplicate' });
});

natsTest('BRK-5: delivery continues after kill -9 of the server, and nothing is lost', async (nats) => {
  spec = new SpecBroker(nats.endpoint);
  // A delivery that gets lost comes again after the ack wait.
  const { broker, worker } = await spec.start({}, undefined, 1000);
  const waiting = worker.fetch(1, LONG_MS);
  await nats.server.crash();
  const restarting = nats.server.restart();
  await publish(broker, 'a');
  await restarting;
  expect(textsOf(await waiting)).toEqual(['a']);
});

natsTest('BRK-4: a server that is paused loses nothing and stores nothing twice', async (nats) => {
  let repeats = 0;
  const sleep: Sleeper['sleep'] = async (ms, signal) => {
    await realTime.sleep(ms, signal);
    if (ms === RETRY_DELAY_MS) repeats++;
  };
  spec = new SpecBroker(nats.endpoint, { timeoutMs: SHORT_TIMEOUT_MS, clock: new ManualTime(), sleeper: { sleep } });
  const { broker } = await spec.start();
  await nats.server.pause();
  repeats = 0;
  let ended = 0;
  const publishing = Array.from({ length: 20 }, (_, n) => publish(broker, `${n}`, `key ${n}`).finally(() => ended++));
  // Each is sent again, and the server gets all copies at once. It may have answered some before the signal arrived.
  await until(() => repeats + ended >= 20);
  nats.server.resume();
  const outcomes = await Promise.all(publishing);
  const answered = new Map(outcomes.map((outcome, n) => [`key ${n}`, 'seq' in outcome ? outcome.seq : 0n]));
  expectOnce(await storedIn(nats.endpoint, streamOf(spec)), answered);
});

natsTest('BRK-4: a publish that gets no answer is unavailable, not refused', async (nats) => {
  await using proxy = await cutProxy(nats.endpoint);
  const clock = new ManualTime();
  spec = new SpecBroker(proxy.endpoint, { timeoutMs: SHORT_TIMEOUT_MS, patienceMs: 3000, clock });
  const { broker } = await spec.start();
  proxy.hold();
  const publishing = publish(broker, 'a', 'key');
  clock.advance(3000);
  expect(await publishing).toMatchObject({ kind: 'unavailable' });
  proxy.release();
  expect(await publish(broker, 'a', 'key')).toMatchObject({ kind: 'duplicate' });
});

natsTest('ING-3: publishes that were lost together are stored in their order', async (nats) => {
  await using proxy = await cutProxy(nats.endpoint);
  // The first one is the last to be ready for its repeat.
  let slow = 0;
  const sleep = (ms: number, signal?: AbortSignal) =>
    realTime.sleep(ms === RETRY_DELAY_MS && slow-- > 0 ? 2 * ms : ms, signal);
  spec = new SpecBroker(proxy.endpoint, { sleeper: { sleep } });
  const { broker, worker } = await spec.start();
  await publish(broker, 'before');
  proxy.loseRequests();
  slow = 1;
  const pending: Promise<unknown>[] = [];
  for (const [at, text] of ['1', '2', '3'].entries())
    pending.push(
      broker.publish(TOPIC, Buffer.from(text), { earlier: () => Promise.all(pending.slice(0, at)).then(() => true) }),
    );
  await Promise.all(pending);
  expect(slow).toBeLessThanOrEqual(-2);
  expect(await drain(worker)).toEqual(['before', '1', '2', '3']);
});

natsTest('BRK-2: a publish whose answer was lost is sent again, and stored once', async (nats) => {
  await using proxy = await cutProxy(nats.endpoint);
  spec = new SpecBroker(proxy.endpoint);
  const { broker, worker } = await spec.start();
  const publishing = new Publishing(broker);
  for (const answers of [50, 150, 250]) publishing.after(answers, () => proxy.loseAnswers());
  await publishing.run(400);
  expectOnce(await storedIn(nats.endpoint, streamOf(spec)), publishing.answered);
  expect(proxy.cuts).toBe(3);
  // An ack whose answer is lost is sent again too.
  const deliveries = await worker.fetch(10, 0);
  proxy.loseAnswers();
  await worker.ack(deliveries);
  expect(await worker.pending()).toBe(400n - BigInt(deliveries.length));
});

natsTest('BRK-5: a waiting fetch gets new messages even if its durable consumer was deleted', async (nats) => {
  spec = new SpecBroker(nats.endpoint);
  const { broker, worker } = await spec.start();
  const waiting = worker.fetch(10, LONG_MS);
  await using operator = await operatorOf(nats.endpoint);
  await until(async () => (await operator.consumers.info(streamOf(spec), 'worker')).num_waiting > 0);
  await operator.consumers.delete(streamOf(spec), 'worker');
  await publish(broker, 'a');
  expect(textsOf(await waiting)).toEqual(['a']);
});

natsTest('BRK-5: a consumer of a deleted queue that is not created again reports not_found', async (nats) => {
  spec = new SpecBroker(nats.endpoint);
  await spec.start();
  const reader = await spec.open();
  const worker = await reader.consume(TENANT, { name: 'other', ackWaitMs: 1000 });
  await using operator = await operatorOf(nats.endpoint);
  await operator.streams.delete(streamOf(spec));
  await expect(worker.fetch(1, 0)).rejects.toMatchObject({ code: 'not_found' });
  expect(await reader.publish(TOPIC, Buffer.from('a'))).toMatchObject({ kind: 'full' });
});

natsTest('BRK-5: a fetch that is aborted while the server is down ends empty', async (nats) => {
  const clock = new ManualTime();
  let skipsSleeps = false;
  const sleep: Sleeper['sleep'] = async (ms, signal) => (skipsSleeps ? clock.advance(ms) : realTime.sleep(ms, signal));
  spec = new SpecBroker(nats.endpoint, { clock, sleeper: { sleep } });
  const { worker } = await spec.start();
  await nats.server.crash();
  await until(() => spec.hasLogged('lost the connection to the broker, reconnecting'));
  const stop = new AbortController();
  const fetching = worker.fetch(1, LONG_MS, stop.signal);
  stop.abort();
  expect(await fetching).toEqual([]);
  skipsSleeps = true;
  await expect(worker.fetch(1, 200)).rejects.toMatchObject({ code: 'unavailable' });
  skipsSleeps = false;
  await nats.server.restart();
  expect(await worker.fetch(1, 0)).toEqual([]);
  expect(await (await spec.open()).queues()).toContain(TENANT);
});
