import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import type { Broker } from '@tidemark/broker';
import { connectJetStreamBroker } from '@tidemark/broker/jetstream';
import { MemoryOpStore, readAll } from '@tidemark/op-store/testing';
import { Intake } from '@tidemark/relay';
import { routerOf } from '@tidemark/relay/testing';
import { serverTests } from '@tidemark/tools-services/testing';
import { metrics, publish, world } from './queue-order.ts';

const natsTest = serverTests('nats');
const MARKED = 'on-its-way';
const IDS = ['before', MARKED, 'after-1', 'after-2'];

const ends: (() => unknown)[] = [];
afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end();
});

/** A proxy that calls `meanwhile` when the server first delivers the marked event, before the relay has it. */
async function proxyOf(endpoint: string, meanwhile: (cut: () => void) => void) {
  const { hostname, port } = new URL(endpoint);
  const seen = Promise.withResolvers<void>();
  let isFirst = true;
  const server = createServer((client) => {
    const upstream = connect(Number(port), hostname);
    const cut = () => [client, upstream].forEach((socket) => socket.destroy());
    for (const socket of [client, upstream]) socket.on('error', cut).on('close', cut);
    client.pipe(upstream).on('data', (bytes: Buffer) => {
      if (isFirst && bytes.includes(MARKED)) {
        isFirst = false;
        meanwhile(cut);
        seen.resolve();
      }
      client.write(bytes);
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  ends.push(() => server.close());
  return { endpoint: `nats://127.0.0.1:${(server.address() as AddressInfo).port}`, seen: seen.promise };
}

/** The log after the relay that drains the queue has suffered `fault` while an event was on its way to it. */
async function logAfter(fault: 'stop' | 'cut', endpoint: string): Promise<string[]> {
  const [prefix, opStore] = [`t${randomBytes(6).toString('hex')}`, new MemoryOpStore()];
  const open = async (servers: string) => {
    const broker = await connectJetStreamBroker({ ...world, servers, prefix, reconnectWaitMs: 50 });
    ends.push(() => broker.close());
    return broker;
  };
  const start = (owner: string, broker: Broker) => {
    const [intake, stop] = [
      new Intake({ ...world, router: routerOf(opStore), metrics, opStore, broker, owner }),
      new AbortController(),
    ];
    const running = intake.run(stop.signal);
    ends.push(() => (stop.abort(), running));
    return { stop, idle: () => intake.waitUntilIdle(60_000, stop.signal) };
  };
  const broker = await open(endpoint);
  await broker.openQueue('0', 10_000_000n);
  const proxy = await proxyOf(endpoint, (cut) => (fault === 'cut' ? cut() : first.stop.abort()));
  const first = start('first', await open(proxy.endpoint));
  await publish(broker, 'before');
  await first.idle();
  const second = start('second', broker);
  await publish(broker, MARKED);
  await proxy.seen;
  for (const id of IDS.slice(2)) await publish(broker, id);
  expect(await second.idle()).toBe(0n);
  return (await readAll(opStore, '0.t', 100)).map(({ op }) => op.targetId);
}

natsTest(
  'BRK-5: an event on its way to a relay that stops is not overtaken at the next relay',
  async ({ endpoint }) => expect(await logAfter('stop', endpoint)).toEqual(IDS),
  120_000,
);

natsTest(
  'BRK-5: an event that is lost with the connection is not overtaken',
  async ({ endpoint }) => expect(await logAfter('cut', endpoint)).toEqual(IDS),
  120_000,
);
