import { serverTests } from '@tidemark/tools-services/testing';
import { SpecBroker } from '../testing/jetstream/broker.ts';
import { cutProxy } from '../testing/jetstream/proxy.ts';

const natsTest = serverTests('nats');

let spec: SpecBroker;
afterEach(() => spec?.end());

natsTest(
  'OPS-4: notifications that a server does not accept are dropped beyond a limit, and later ones arrive',
  async (nats) => {
    spec = new SpecBroker(nats.endpoint);
    await using proxy = await cutProxy(nats.endpoint);
    const [sender, receiver] = [await spec.open({ servers: proxy.endpoint }), await spec.open()];
    const received: string[] = [];
    const last = Promise.withResolvers<void>();
    await receiver.onNotify('topic', (detail) => (detail === 'last' ? last.resolve() : void received.push(detail)));
    proxy.hold();
    for (let turn = 0; turn < 40; turn++) {
      for (let n = 0; n < 10; n++) sender.notify('topic', `${turn} ${n}`.padEnd(10_000));
      await spec.pass(1);
    }
    proxy.release();
    // Its answer comes after the server has confirmed the notifications.
    await sender.ping();
    sender.notify('topic', 'last');
    await last.promise;
    // A megabyte, and no more.
    expect(received.length).toBeGreaterThanOrEqual(100);
    expect(received.length).toBeLessThanOrEqual(105);
    expect(received.slice(0, 100)).toEqual(received.slice(0, 100).sort((a, b) => order(a) - order(b)));
  },
);

function order(detail: string): number {
  const [turn, n] = detail.split(' ');
  return Number(turn) * 10 + Number(n);
}
