import { ManualTime } from '@tidemark/kernel/testing';
import { serverTests } from '@tidemark/tools-services/testing';
import { realTime } from '../testing/real-time.ts';
import { SpecBroker, operatorOf } from '../testing/jetstream/broker.ts';
import { cutProxy } from '../testing/jetstream/proxy.ts';

const natsTest = serverTests('nats');
const TTL_MS = 500;

let spec: SpecBroker;
afterEach(() => spec?.end());

natsTest(
  'BRK-5: a process that starts after the holder died waits one full ttl before it gets the lease',
  async (nats) => {
    const clock = new ManualTime();
    spec = new SpecBroker(nats.endpoint, { clock });
    await (await spec.open()).acquireLease('intake', 'a', TTL_MS);
    clock.advance(TTL_MS * 2);
    const late = await spec.open();
    expect(await late.acquireLease('intake', 'late', TTL_MS)).toBeNull();
    clock.advance(TTL_MS - 1);
    expect(await late.acquireLease('intake', 'late', TTL_MS)).toBeNull();
    clock.advance(1);
    expect(await late.acquireLease('intake', 'late', TTL_MS)).not.toBeNull();
  },
);

natsTest('BRK-5: leases do not depend on wall clocks', async (nats) => {
  spec = new SpecBroker(nats.endpoint);
  const holder = await spec.open({ clock: { ...realTime, now: () => 0 } });
  const other = await spec.open({ clock: { ...realTime, now: () => Date.now() + 1e9 } });
  const lease = await holder.acquireLease('intake', 'a', 60_000);
  expect(await other.acquireLease('intake', 'b', 60_000)).toBeNull();
  expect(await lease!.renew()).toBe(true);
});

natsTest('BRK-5: a renewal whose answer was lost is recognised as our own', async (nats) => {
  await using proxy = await cutProxy(nats.endpoint);
  spec = new SpecBroker(proxy.endpoint);
  const broker = await spec.open();
  const lease = await broker.acquireLease('intake', 'a', 60_000);
  proxy.loseAnswers();
  expect(await lease!.renew()).toBe(true);
  expect(proxy.cuts).toBe(1);
  await lease!.release();
  expect(await lease!.renew()).toBe(false);
});

natsTest('BRK-5: of many concurrent attempts to acquire a free lease one succeeds', async (nats) => {
  spec = new SpecBroker(nats.endpoint);
  const brokers = await Promise.all(Array.from({ length: 5 }, () => spec.open()));
  for (const name of ['a', 'b', 'c']) {
    const leases = await Promise.all(brokers.map((broker, at) => broker.acquireLease(name, `owner ${at}`, 60_000)));
    expect(leases.filter((lease) => lease !== null)).toHaveLength(1);
  }
});

natsTest('BRK-5: a deleted lease stream is a fault, and its leases are not free', async (nats) => {
  spec = new SpecBroker(nats.endpoint, { patienceMs: 500 });
  const broker = await spec.open();
  const lease = await broker.acquireLease('intake', 'a', 60_000);
  await using operator = await operatorOf(nats.endpoint);
  await operator.streams.delete(`${spec.prefix}_LEASES`);
  await expect(lease!.renew()).rejects.toMatchObject({ code: 'unavailable' });
  await expect(broker.acquireLease('intake', 'b', 60_000)).rejects.toMatchObject({ code: 'misconfigured' });
});
